//! The story of a MapReduce job: the files, inputs and keys that a violation names, and the workers
//! that were interrupted.

use crate::{EventKind, FailedCheck, Timeline, TimelineEvent};

/// The checks that judge the whole job. The others are about the last steps of one worker.
pub(crate) const OF_JOBS: [&str; 4] =
    ["job-output", "job-finishes", "needless-repeat", "parallel-tasks"];

/// Lists of candidates, as for any story. `None` if the violation is not one of a job.
pub(super) fn threads(timeline: &Timeline, violation: &FailedCheck) -> Option<Vec<Vec<usize>>> {
    if violation.check == "panic" {
        return origin_of_last_file(timeline, violation);
    }
    OF_JOBS.contains(&&*violation.check).then_some(())?;
    let events = &timeline.events[..violation.event];
    let latest = |count, is: &dyn Fn(&TimelineEvent) -> bool| -> Vec<usize> {
        (0..events.len()).rev().filter(|at| is(&events[*at])).take(count).collect()
    };
    let steps = |count, words: &str| {
        latest(count, &|it| it.kind == EventKind::Step && it.text.contains(words))
    };
    let mut threads = Vec::from_iter(subjects(&violation.detail).iter().map(|it| steps(3, it)));
    let fault_after = |step: &usize| {
        let is_own = |it: &TimelineEvent| it.lane == events[*step].lane;
        (*step..events.len())
            .find(|at| events[*at].kind == EventKind::Fault && is_own(&events[*at]))
    };
    // The faults that have interrupted these steps come before the others.
    let mut faults = Vec::from_iter(threads.iter().flatten().filter_map(fault_after));
    faults.sort();
    faults.dedup();
    faults.extend(latest(3, &|it| it.kind == EventKind::Fault));
    let resumptions = latest(2, &|it| it.text == "RESUMED");
    // The first answer after a pause follows the late report.
    let answer_after = |start: &usize| {
        (*start..events.len()).find(|at| {
            let event = &events[*at];
            let is_answer = event.kind == EventKind::Receive && event.text.contains(" reply, ");
            event.lane == events[*start].lane && (is_answer || event.text.starts_with("calls "))
        })
    };
    threads.push(resumptions.iter().filter_map(answer_after).collect());
    threads.push(faults);
    threads.push(resumptions);
    threads.push(steps(1, "` again"));
    threads.push(match &*violation.check {
        "parallel-tasks" => steps(4, "begins to "),
        "job-finishes" => {
            [steps(1, "calls "), latest(1, &|it| it.text.contains(" reply, "))].concat()
        }
        _ => steps(1, "the job is done"),
    });
    Some(threads)
}

/// If a worker has panicked right after a read: that read, and how the file came to be.
fn origin_of_last_file(timeline: &Timeline, violation: &FailedCheck) -> Option<Vec<Vec<usize>>> {
    let events = &timeline.events[..=violation.event];
    let steps_before = |end: usize| (0..end).rev().filter(|at| events[*at].kind == EventKind::Step);
    let is_of_panic = |at: &usize| {
        violation.detail.starts_with(&format!("{} panicked", timeline.lanes[events[*at].lane].name))
    };
    let file_of = |at: usize| {
        let text = &events[at].text;
        Some((at, text.strip_prefix("reads `").or(text.strip_prefix("fails to open `"))?))
    };
    // Deferred calls can remove files between the panic and its report.
    let is_cleanup = |at: &usize| events[*at].text.starts_with("removes ");
    let (read, file) =
        file_of(steps_before(events.len()).filter(is_of_panic).find(|it| !is_cleanup(it))?)?;
    let about = |name: &str, end| {
        let quoted = format!("`{name}");
        Vec::from_iter(steps_before(end).filter(|at| events[*at].text.contains(&quoted)).take(3))
    };
    let changes = about(file, read);
    let temporary = changes.iter().find_map(|at| {
        let (old_name, _) = events[*at].text.strip_prefix("renames `")?.split_once(' ')?;
        Some(about(old_name, *at))
    });
    let faults = (0..read).rev().filter(|at| events[*at].kind == EventKind::Fault).take(2);
    Some(vec![vec![read], changes, temporary.unwrap_or_default(), faults.collect()])
}

/// The names between backticks and the first key, each as an event would quote it.
fn subjects(detail: &str) -> Vec<String> {
    let mut names =
        Vec::from_iter(detail.split('`').skip(1).step_by(2).map(|it| format!("`{it}`")));
    names.dedup();
    names.truncate(3);
    let key = detail.split('"').nth(1).and_then(|line| line.split(' ').next());
    names.extend(key.map(|key| format!("reduce \"{key}\"")));
    names
}
