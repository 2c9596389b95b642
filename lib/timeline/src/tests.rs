//! Tests on small files of events, as another system would write them.

use crate::text::{Screen, columns};
use crate::{Causality, DeliveryOutcome, Timeline, export, lines};

/// The clock of `b` is a second behind that of `a`.
const A: &str = r#"
{"time":1000000000,"node":"a","kind":"send","peer":"b","id":"ping","text":"ping"}
{"time":1000000100,"node":"a","kind":"send","peer":"b","id":"again","text":"again"}
{"time":1000000900,"node":"a","kind":"receive","peer":"b","cause":"pong","text":"pong"}
"#;
const B: &str = r#"
{"time":200,"node":"b","kind":"receive","peer":"a","cause":"ping","text":"ping","source":"b.go:1"}
{"time":400,"node":"b","kind":"drop","peer":"a","cause":"again","outcome":"cut","text":"again"}
{"time":500,"node":"b","text":"decides","source":"b.go:7","changes":[{"op":"set","field":"term","value":"T1"}]}
{"time":600,"node":"b","kind":"send","peer":"a","id":"pong","text":"pong"}
"#;

fn read(texts: &[&str]) -> Result<(Timeline, Vec<String>), String> {
    let files = Vec::from_iter(texts.iter().map(|text| ("file".to_string(), text.to_string())));
    lines::read(&files).map_err(|error| error.to_string())
}

fn example() -> Timeline {
    read(&[A, B]).unwrap().0
}

#[test]
fn a_merge_puts_causes_first_and_keeps_the_pace_of_a_slow_clock() {
    for files in [[A, B], [B, A]] {
        let (run, warnings) = read(&files).unwrap();
        let start = run.events[0].time;
        let order =
            run.events.iter().map(|it| format!("{}{}", run.lanes[it.lane].name, it.time - start));
        assert_eq!(Vec::from_iter(order), ["a0", "b0", "a100", "b200", "b300", "b400", "a900"]);
        let outcomes = [0, 2].map(|send| run.events[send].outcome.unwrap());
        assert_eq!(outcomes, [DeliveryOutcome::Delivered, DeliveryOutcome::Cut]);
        assert_eq!(warnings, [""; 0]);
    }
}

#[test]
fn a_dropped_message_causes_nothing() {
    let run = example();
    let causality = Causality::of(&run);
    assert_eq!(Vec::from_iter(causality.chain(6)), [6, 5, 1, 0]);
    let past = causality.past(5);
    assert!(past.contains(0) && !past.contains(2) && !past.contains(6));
    assert_eq!([5, 6].map(|other| causality.distance(1, other)), [Some(0), Some(1)]);
    assert_eq!(causality.handled_at(0), Some("b.go:7"));
}

#[test]
fn bad_files_are_refused_with_the_reason() {
    let cycle = r#"{"time":1,"node":"a","id":"x","cause":"x","text":""}"#;
    let violation = r#"{"format":"shardlab-events/1","violation":{"event":"nowhere"}}"#;
    for (files, reason) in [
        (&[""][..], "there are no events"),
        (&[A, A], "line 2: an earlier event has the id `ping`"),
        (&[cycle], "cycle"),
        (&[r#"{"f":"get","process":1}"#], "check-history"),
        (&[violation, A], "`nowhere`"),
        (&[r#"{"time":1,"txet":""}"#], "line 1: unknown field `txet`"),
        (&[r#"{"time":-1,"text":""}"#], "line 1: invalid value"),
        (&[r#"{"format":"shardlab-events/2"}"#], "this version reads"),
    ] {
        let error = read(files).unwrap_err();
        assert!(error.contains(reason), "{error}");
    }
}

#[test]
fn a_line_that_a_killed_node_left_is_skipped_with_a_warning() {
    let last = B.trim_end().rfind('\n').unwrap() + 1;
    for end in last + 1..B.trim_end().len() {
        let (run, warnings) = read(&[A, &B[..end]]).unwrap();
        assert_eq!(run.events.len(), 6);
        assert!(warnings[0].contains("line 5") && warnings[1].contains("`pong`"), "{warnings:?}");
    }
}

#[test]
fn the_example_of_the_reference_can_be_read() {
    let page = include_str!("../../../docs/reference/event-format.md");
    let example = page.split("```").find_map(|block| block.strip_prefix("json\n")).unwrap();
    assert_eq!(read(&[example]).unwrap().1, [""; 0]);
}

#[test]
fn shiviz_gets_vector_clocks() {
    let log = export::shiviz(&example());
    let clocks = Vec::from_iter(log.lines().skip(2).step_by(2));
    assert_eq!(clocks[5..], [r#"b {"a":1,"b":4}"#, r#"a {"a":3,"b":4}"#]);
}

/// Perfetto's own Python package encodes the same packet to these bytes.
#[test]
fn perfetto_gets_a_flow_for_a_message() {
    let send = r#"{"time":0,"node":"a","kind":"send","peer":"b","text":"x"}"#;
    let trace = export::perfetto(&read(&[send]).unwrap().0);
    let packet = b"\n)@\0P\x01Z#H\x03X\x02\xba\x01\x12e1 a sends to b: x\xf9\x02\x01\0\0\0\0\0\0\0";
    assert!(trace.ends_with(packet), "{}", trace.escape_ascii());
}

#[test]
fn columns_fit_the_width_and_lose_no_text() {
    let mut run = example();
    run.events[4].text = format!("\u{1b}[2J{}", "z".repeat(200));
    let all = Vec::from_iter(0..run.events.len());
    for width in [40, 80, 100, 200] {
        let text = columns(&run, &all, Screen { width, has_colours: false });
        assert!(text.lines().all(|line| line.len() <= width), "{text}");
        assert!(text.matches('z').count() == 200 && !text.contains('\u{1b}'), "{text}");
    }
    // The event that set the term is not shown.
    let text = columns(&run, &[5], Screen { width: 100, has_colours: true });
    assert!(text.contains("\u{1b}[33m-> a pong\u{1b}[0m"), "{text:?}");
}

/// 1.6 and 2.4 microseconds are both printed as 2.
#[test]
fn a_time_is_printed_once() {
    let mut run = example();
    run.events.iter_mut().zip([1_600, 2_400, 2_600]).for_each(|(event, time)| event.time = time);
    let text = columns(&run, &[0, 1, 2], Screen::PLAIN);
    let times = Vec::from_iter(text.lines().skip(1).map(|line| line[10..20].trim()));
    assert_eq!(times, ["0.000002", "", "0.000003"]);
}

#[test]
fn the_code_of_the_page_is_within_its_budget() {
    let size = crate::page::RunPage::of(&Timeline::new("")).to_html().len();
    assert!(size <= 60_000, "{size} bytes");
}
