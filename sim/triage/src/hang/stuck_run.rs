//! Describes a run that was stopped: which code did not return, and what happened before.

use super::watch::{HangCause, HangLimits};
use crate::RunCommands;
use crate::brief_report::busiest_kind;
use crate::failure_report::events_text;
use crate::layout::{joined, labelled};
use labrpc::Time;
use labrpc::sim::Activity;
use sim_model::plan::Plan;
use std::time::Duration;
use timeline::text::{Screen, TraceLevel};
use timeline::{EventKind, FailedCheck, Timeline, TimelineEvent};

/// A run that has hung, or whose thread has crashed.
#[derive(Clone, Debug)]
pub struct StuckRun {
    /// The events. The last one stands for the code that did not return, and has the violation
    /// `hung` or `died`.
    pub timeline: Timeline,
    pub cause: HangCause,
    /// The limit that applies to the cause.
    pub limit: Duration,
    pub(super) is_clean: bool,
    pub heading: String,
}

impl StuckRun {
    pub(super) fn new(
        plan: &Plan,
        cause: HangCause,
        limits: HangLimits,
        activity: Option<Activity>,
        events: Option<(Timeline, Time)>,
    ) -> StuckRun {
        let (mut timeline, now) =
            events.map_or((Timeline::new(""), 0), |(it, now)| (it, now.nanos()));
        let run = format!("{} {}, seed {}", plan.suite, plan.scenario, plan.seed);
        timeline.title = plan.bug.as_ref().map_or(run.clone(), |bug| format!("{run}, bug {bug}"));
        let limit = if cause == HangCause::LongRun { limits.run } else { limits.step() };
        let is_of_node = |it: &Activity| (1..timeline.lanes.len()).contains(&it.node.slot());
        let activity = activity.filter(|it| is_of_node(it) && cause != HangCause::LongRun);
        let lane = activity.map_or(0, |it| it.node.slot());
        let code = activity
            .map_or("code outside the tasks of the nodes".into(), |it| code_text(&timeline, it));
        let what = match cause {
            HangCause::LongRun => "did not end".into(),
            _ if timeline.events.is_empty() => "did not end, and has left no events".into(),
            HangCause::BusyTasks => format!("never rests in {code}"),
            _ => format!("did not return from {code}"),
        };
        let who = if lane == 0 { "the run" } else { &timeline.lanes[lane].name };
        let check = if matches!(cause, HangCause::Abort | HangCause::StackOverflow) {
            "died"
        } else {
            "hung"
        };
        let (why, mut lesson) = explanation(cause, limit);
        if matches!(cause, HangCause::Loop | HangCause::LongRun | HangCause::Allocation) {
            let seconds = limits.raised(cause).as_secs();
            lesson += &format!(" If the work is just large, pass `--hang-after {seconds}`.");
        }
        timeline.violation = Some(FailedCheck {
            check: check.into(),
            detail: format!("{who} {what}: {why}"),
            lesson,
            event: timeline.events.len(),
            ..FailedCheck::default()
        });
        let time = timeline.events.last().map_or(now, |last| last.time.max(now));
        let word = check.to_uppercase();
        let last = TimelineEvent::new(lane, EventKind::Step, format!("{word}: {what}"));
        timeline.events.push(TimelineEvent { time, ..last });
        StuckRun { timeline, cause, limit, is_clean: true, heading: format!("{word}  {run}") }
    }

    /// The whole report, with the last events if there is a screen for them.
    pub fn report(&self, commands: &RunCommands, screen: Option<Screen>) -> String {
        format!("{}\n{}{}", self.heading, self.text(screen), StuckRun::commands_text(commands))
    }

    /// Whether the run has only used up its time. Then no code was stuck.
    pub fn was_advancing(&self) -> bool {
        self.cause == HangCause::LongRun
    }

    pub fn text(&self, screen: Option<Screen>) -> String {
        let Some(FailedCheck { detail, lesson, .. }) = &self.timeline.violation else {
            return String::new();
        };
        let events = screen.map(|screen| events_text(&self.timeline, TraceLevel::Messages, screen));
        let end = self.timeline.events.len() - 1;
        let traffic = busiest_kind(&self.timeline, end).filter(|_| self.was_advancing());
        let traffic = traffic.iter().flat_map(|text| labelled("Traffic", text));
        let advice = joined(traffic.chain(labelled("Lesson", lesson)));
        format!("  {detail}\n{advice}{}", events.unwrap_or_default())
    }

    pub fn commands_text(commands: &RunCommands) -> String {
        let [replay, view] = ["replay", "view"].map(|command| commands.of(command));
        format!(
            "\n  Replay:      {replay}\n  Full trace:  {replay} --trace\n  View:        {view}\n"
        )
    }

    /// Whether the stopped thread keeps so much memory, or such a lock, that the process must end.
    pub fn has_spoiled_process(&self) -> bool {
        !self.is_clean || self.cause == HangCause::Allocation
    }
}

fn code_text(timeline: &Timeline, activity: Activity) -> String {
    let source = activity.source.map(|at| format!("{}:{}", at.file(), at.line()));
    let message = activity.message.map(|(kind, from)| match timeline.lanes.get(from.slot()) {
        Some(sender) => format!("`{kind}` from {}", sender.name),
        None => format!("`{kind}`"),
    });
    let mut own = timeline.events.iter().rev().filter(|it| it.lane == activity.node.slot());
    let call = own.find(|it| matches!(it.kind, EventKind::Invoke | EventKind::Return));
    let call = call.filter(|it| it.kind == EventKind::Invoke);
    let call = call.map(|it| it.text.trim_start_matches("invokes "));
    match (activity.function, message, source, call) {
        (Some(name), Some(message), ..) => format!("`{name}` for {message}"),
        (Some(name), ..) => format!("`{name}`"),
        (None, Some(message), Some(source), _) => format!("the handler at {source} for {message}"),
        (None, Some(message), None, _) => format!("the handler for {message}"),
        (None, None, Some(source), _) => format!("the task spawned at {source}"),
        (None, None, None, Some(call)) => format!("its operation `{call}`"),
        (None, None, None, None) => "the task with which it starts".into(),
    }
}

/// What was observed, and what to look for.
fn explanation(cause: HangCause, limit: Duration) -> (String, String) {
    let (why, lesson) = match cause {
        HangCause::Loop => (
            format!("it was still computing after {limit:?}"),
            "Look for a loop whose condition never changes. Until this code returns or waits at an \
             `.await`, the clock stands still and no other task runs.",
        ),
        HangCause::Deadlock => (
            format!("it was still blocked after {limit:?}"),
            "Look for a lock that is taken while its guard is alive, for example in a function \
             called under the lock, or in the body of a `match` on a locked value. All tasks share \
             one thread, so nothing can release the lock.",
        ),
        HangCause::Allocation => (
            "it allocates more and more memory".into(),
            "Look for a loop that adds to a collection, sends or applies, and whose condition never \
             changes.",
        ),
        HangCause::BusyTasks => (
            format!(
                "for {limit:?}, tasks were woken again and again while hardly anything happened"
            ),
            "Look for a loop that retries immediately. Make it sleep, or wait for the change that \
             it needs.",
        ),
        HangCause::LongRun => (
            format!("it was still advancing after {limit:?}"),
            "No code was stuck. Look for work that grows with each event, or for a flood of messages.",
        ),
        HangCause::Abort => (
            "it aborted".into(),
            "Look for an allocation that is too large, a loop that allocates, or a destructor that \
             panics during a panic.",
        ),
        HangCause::StackOverflow => {
            ("it overflowed its stack".into(), "Look for functions that call each other forever.")
        }
    };
    (why, lesson.into())
}
