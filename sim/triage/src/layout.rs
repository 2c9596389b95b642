//! Fits the text of reports into a terminal.

use std::collections::BTreeSet;
use std::fmt::Display;
use timeline::Timeline;
use timeline::text::printable;
use timeline::{key_sentence, shown_source};

/// The columns of a report. A command with a path may be longer, so that it can be pasted.
pub const WIDTH: usize = 100;

/// Breaks a text between words. The first line begins with `start`, and the others with this many
/// spaces.
pub fn wrapped(start: &str, indent: usize, text: &str) -> Vec<String> {
    wrapped_within(WIDTH, start, indent, text)
}

fn wrapped_within(width: usize, start: &str, indent: usize, text: &str) -> Vec<String> {
    let indent = " ".repeat(indent);
    let options = textwrap::Options::new(width)
        .initial_indent(start)
        .subsequent_indent(&indent)
        .word_splitter(textwrap::WordSplitter::NoHyphenation);
    textwrap::wrap(text.trim_end(), options).into_iter().map(String::from).collect()
}

/// A text after its label, in the column that all labels of a report share.
pub fn labelled(label: &str, text: &str) -> Vec<String> {
    wrapped(&command(label, ""), 12, text)
}

/// Like [`labelled`], with the backslashes that make the lines one for a shell.
pub fn continued(label: &str, text: &str) -> Vec<String> {
    let lines = wrapped_within(WIDTH - 2, &command(label, ""), 12, text);
    lines.join(" \\\n").lines().map(String::from).collect()
}

/// Like [`labelled`], on one line of any length.
pub fn command(label: &str, text: &str) -> String {
    format!("  {:10}{text}", format!("{label}:"))
}

/// Keeps the first lines, and ends the last of them with dots if there were more.
pub fn at_most(most: usize, mut lines: Vec<String>) -> Vec<String> {
    if lines.len() > most {
        lines.truncate(most);
        let last = lines.last_mut().expect("a text has room for a line");
        *last = last.chars().take(WIDTH - 4).chain(" ...".chars()).collect();
    }
    lines
}

pub fn joined(lines: impl IntoIterator<Item = String>) -> String {
    lines.into_iter().map(|line| line + "\n").collect()
}

/// Lists events with their numbers, their times in seconds and their places.
pub fn event_lines(timeline: &Timeline, events: &BTreeSet<usize>) -> Vec<String> {
    let margin = |at: usize| {
        let seconds = timeline.events[at].time as f64 / 1e9;
        (format!("e{}", timeline.number(at)), format!("{seconds:.3}"))
    };
    let Some((number, time)) = events.last().map(|at| margin(*at)) else { return Vec::new() };
    let (numbers, times) = (number.len(), time.len());
    let lines = events.iter().flat_map(|&at| {
        let ((number, time), event) = (margin(at), &timeline.events[at]);
        let start = format!("    {number:>numbers$} {time:>times$}  ");
        let sentence = printable(&key_sentence(timeline, at));
        let mut lines = at_most(3, wrapped(&start, start.len() + 4, &sentence));
        if let Some(place) = shown_source(event) {
            add_place(&mut lines, start.len() + 4, &printable(place));
        }
        lines
    });
    lines.collect()
}

/// Leaves out directories if the place then fits into the last line.
fn add_place(lines: &mut Vec<String>, indent: usize, place: &str) {
    let last = lines.last_mut().expect("a sentence has a line");
    let mut forms = std::iter::successors(Some(place), |it| Some(it.split_once('/')?.1));
    let fits = |used: usize, form: &str| used + form.chars().count() + 4 <= WIDTH;
    match forms.clone().find(|form| fits(last.chars().count(), form)) {
        Some(form) => *last += &format!("  [{form}]"),
        None => lines
            .extend(forms.find(|it| fits(indent, it)).map(|it| format!("{:indent$}[{it}]", ""))),
    }
}

/// A number of things as text, such as `1 run` and `3 runs`.
pub fn format_count<N: Display + PartialEq + From<u8>>(count: N, thing: &str) -> String {
    let ending = if count == N::from(1) { "" } else { "s" };
    format!("{count} {thing}{ending}")
}

#[test]
fn a_wrapped_text_fits_and_loses_nothing() {
    let text = format!("{} {} end", "wörd ".repeat(40).trim_end(), "x".repeat(150));
    let lines = labelled("Lesson", &text);
    assert!(lines.iter().all(|line| line.chars().count() <= WIDTH), "{lines:#?}");
    assert_eq!(lines.concat().replace(' ', ""), format!("Lesson:{}", text.replace(' ', "")));
    assert!(at_most(2, lines)[1].ends_with(" ..."));
}
