//! The rules of lab 1. A wrong output has one lesson for each cause that a run can show.

use sim::oracle::CheckInfo;

/// The checks besides those of the runner.
pub const CHECKS: &[&CheckInfo] =
    &[&JOB_OUTPUT, &JOB_FINISHES, &EARLY_EXIT, &WORKER_EXITS, &PARALLEL_TASKS, &NEEDLESS_REPEAT];

const fn wrong_output(lesson: &'static str) -> CheckInfo {
    CheckInfo::external(
        "job-output",
        "Once the job is done, the files `mr-out-N` have one line for each key, with the result of \
         reducing all its values",
        "MapReduce, §2 and §3.3",
        lesson,
    )
}

pub(super) const JOB_OUTPUT: CheckInfo = wrong_output(
    "Reduce task N must read what each map task has stored for N, call the reduce function once \
     for each key, and write the key, a space, the result and a newline to `mr-out-N`.",
);

pub(super) const REDUCE_TOO_EARLY: CheckInfo = wrong_output(
    "No reduce task may start until every map task has finished. A task that has only been handed \
     out isn't finished, and a task that two workers report must count only once.",
);

pub(super) const DONE_TOO_EARLY: CheckInfo = wrong_output(
    "The job is done only when a worker has reported each reduce task, after storing its output. \
     Count each task only once, and don't mistake a late report of a map task for that of the \
     reduce task with the same number.",
);

pub(super) const WRITTEN_IN_PLACE: CheckInfo = wrong_output(
    "A slow worker can still run a task that another worker has finished, so it must never open \
     the finished file for writing. Write to a temporary file with a unique name, and rename it \
     when it is complete.",
);

pub(super) const SHARED_TEMPORARY: CheckInfo = wrong_output(
    "Each attempt at a task needs a temporary file of its own, or two workers overwrite and rename \
     each other's contents. Put a random number into the name.",
);

pub(super) const APPENDED: CheckInfo = wrong_output(
    "A task can run more than once, so it must replace the results of an earlier attempt instead \
     of adding to them. Write to a temporary file with a unique name, and rename it when it is \
     complete.",
);

pub(super) const INPUT_REMOVED: CheckInfo = wrong_output(
    "A reduce task can run again after a worker has finished it, for example if that worker \
     crashes before it reports. Keep the intermediate files, and don't treat a file that should \
     exist as empty.",
);

pub(super) const CHANGED_INPUT: CheckInfo = wrong_output(
    "Call the map function once for each input, with the name exactly as the coordinator got it, \
     and with the whole contents of the file. The application may use both in its result.",
);

const fn unfinished_job(lesson: &'static str) -> CheckInfo {
    CheckInfo::external(
        "job-finishes",
        "While there are workers, the job makes progress, and the coordinator reports it as done \
         within the time limit",
        "MapReduce, §3.3",
        lesson,
    )
}

pub(super) const TOO_SLOW: CheckInfo = unfinished_job(
    "A worker should ask for its next task as soon as it has finished one, and wait at most a \
     second if there is none. The coordinator should give up on a worker after ten seconds.",
);

pub(super) const JOB_FINISHES: CheckInfo = unfinished_job(
    "Find out what the coordinator is waiting for, or what it wrongly takes for finished. `debug` \
     shows where each worker waits.",
);

pub(super) const EARLY_EXIT: CheckInfo = CheckInfo::external(
    "early-exit",
    "No worker exits before the output is complete",
    "the course, lab 1",
    "A worker that gets no task must wait and ask again, because the reduce tasks may not have \
     started, or another worker may crash. The coordinator may tell it to exit only when \
     all tasks have been reported as finished, not just handed out.",
);

pub(super) const WORKER_EXITS: CheckInfo = CheckInfo::external(
    "worker-exits",
    "Each worker exits when the job is done",
    "the course, lab 1",
    "A worker must exit when the coordinator tells it to. It must also exit when a call fails, \
     because the coordinator exits one second after the job is done.",
);

pub(super) const PARALLEL_TASKS: CheckInfo = CheckInfo::external(
    "parallel-tasks",
    "Workers run different tasks at the same time",
    "MapReduce, §3.1",
    "The coordinator must hand out a task whenever one is idle, without waiting for the previous \
     one to finish. A worker that gets no task should ask again within a second.",
);

pub(super) const NEEDLESS_REPEAT: CheckInfo = CheckInfo::external(
    "needless-repeat",
    "Without crashes and pauses, each map task runs once",
    "the course, lab 1",
    "Mark a task as running in the same step that chooses it. Give it to another worker only ten \
     seconds after it was handed out.",
);
