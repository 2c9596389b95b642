//! Chooses the one lesson that fits a failed run of a student.

use crate::evidence::Evidence;
use crate::{Timeline, story};

/// The words by which the first sentence of a lesson blames something, and those by which events
/// show that it happened. All are in lower case.
const TOPICS: [(&[&str], &[&str]); 4] = [
    (
        &["move", "frozen", "freeze", "owns a shard", "has a shard", "group has left"],
        &[
            "freeze",
            "shard:",
            "shards:",
            "shardid",
            "invokes join",
            "invokes leave",
            " joins",
            " leaves",
        ],
    ),
    (&["snapshot", "restore"], &["snapshot", "crash"]),
    (&["restart", "crash", "persist", "saved"], &["crash"]),
    (
        &["maybe", "retransmi", "attempt", "duplicate"],
        &["(lost", "(dropped", "wrongleader", "maybe", "unknown outcome"],
    ),
];

/// Replaces the lesson of the violation with what the run proves. Without such evidence, it takes
/// the first of `lessons` whose topics are among the key events, or else somewhere in the run.
pub fn choose_lesson(timeline: &mut Timeline, lessons: &[String]) {
    let shown_by = |events: &mut dyn Iterator<Item = usize>| {
        events.fold([false; TOPICS.len()], |shown, at| {
            let text = timeline.events[at].text.to_lowercase();
            std::array::from_fn(|nth| {
                shown[nth] || TOPICS[nth].1.iter().any(|it| text.contains(it))
            })
        })
    };
    let blamed_by = |lesson: &str| {
        let cause = lesson.split(". ").next().unwrap_or_default().to_lowercase();
        TOPICS.map(|(words, _)| words.iter().any(|it| cause.contains(it)))
    };
    let first_within = |shown: [bool; TOPICS.len()]| {
        let fits =
            |lesson: &&String| blamed_by(lesson).iter().zip(shown).all(|(is, shown)| shown || !is);
        lessons.iter().find(fits).cloned()
    };
    let chosen = (Evidence::of(timeline).and_then(|it| it.lesson))
        .or_else(|| first_within(shown_by(&mut story(timeline).into_iter())))
        .or_else(|| first_within(shown_by(&mut (0..timeline.events.len()))))
        .or_else(|| lessons.last().cloned());
    if let Some((violation, lesson)) = timeline.violation.as_mut().zip(chosen) {
        violation.lesson = lesson;
    }
}
