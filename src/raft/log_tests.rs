//! Unit tests of the log.

use super::*;
use crate::raft::types::Payload;

fn entry(index: u64, term: u64) -> Entry {
    Entry { id: EntryId::new(Term(term), Index(index)), payload: Payload::Noop }
}

/// A log whose entries have these terms, starting with entry 1.
fn log(terms: &[u64]) -> Log {
    let entries = terms.iter().zip(1..).map(|(&term, index)| entry(index, term)).collect();
    Log::restore(EntryId::ZERO, entries)
}

fn terms(log: &Log) -> Vec<u64> {
    log.entries.iter().map(|entry| entry.id.term.0).collect()
}

#[test]
fn a_log_read_from_the_disk_is_durable_and_needs_no_write() {
    let mut log = log(&[1, 1, 2]);
    assert_eq!((log.last(), log.durable()), (EntryId::new(Term(2), Index(3)), Index(3)));
    assert_eq!(log.take_write(), None);
}

#[test]
fn a_write_makes_only_its_own_entries_durable() {
    let mut log = log(&[1]);
    log.append(entry(2, 1));
    let write = log.take_write().unwrap();
    assert_eq!((write.after, write.entries.len()), (Index(1), 1));
    log.append(entry(3, 1));
    log.mark_durable(EntryId::new(Term(1), Index(2)));
    assert_eq!(log.durable(), Index(2));
}

#[test]
fn a_write_of_truncated_entries_makes_nothing_durable() {
    let mut log = log(&[1]);
    log.append(entry(2, 1));
    log.append(entry(3, 1));
    log.take_write();
    log.truncate(Index(2));
    log.append(entry(2, 2));
    log.append(entry(3, 2));
    log.mark_durable(EntryId::new(Term(1), Index(3)));
    assert_eq!(log.durable(), Index(1), "the durable entry 3 is no longer in the log");
    assert_eq!(log.take_write().unwrap().after, Index(1));
    log.mark_durable(EntryId::new(Term(1), Index(3)));
    assert_eq!(log.durable(), Index(1), "the write of the new entry 3 has only started");
    log.mark_durable(EntryId::new(Term(2), Index(3)));
    assert_eq!(log.durable(), Index(3));
    log.mark_durable(EntryId::new(Term(1), Index(1)));
    assert_eq!(log.durable(), Index(3), "durable entries stay durable");
}

#[test]
fn an_entry_that_was_truncated_and_appended_again_must_be_written_again() {
    let mut log = log(&[1]);
    log.append(entry(2, 1));
    log.take_write();
    log.truncate(Index(2));
    log.append(entry(2, 1));
    log.mark_durable(EntryId::new(Term(1), Index(2)));
    assert_eq!(log.durable(), Index(1), "the next write replaces the entry on the disk");
    log.take_write();
    log.mark_durable(EntryId::new(Term(1), Index(2)));
    assert_eq!(log.durable(), Index(2));
}

#[test]
fn a_truncation_without_new_entries_is_written() {
    let mut log = log(&[1, 1]);
    log.truncate(Index(2));
    let write = log.take_write().unwrap();
    assert_eq!((write.after, write.entries), (Index(1), vec![]));
    assert_eq!(log.take_write(), None);
}

#[test]
fn a_compacted_log_remembers_the_term_of_its_last_compacted_entry() {
    let mut log = log(&[1, 2, 3]);
    log.compact(EntryId::new(Term(2), Index(2)));
    assert_eq!((log.term_at(Index(2)), log.term_at(Index(1))), (Some(Term(2)), None));
    assert_eq!((terms(&log), log.durable()), (vec![3], Index(3)));
    log.compact(EntryId::new(Term(3), Index(3)));
    assert_eq!(log.last(), EntryId::new(Term(3), Index(3)), "an empty log still has a last entry");
}

#[test]
fn after_a_reset_only_the_part_that_agrees_with_the_snapshot_is_durable() {
    let mut log = log(&[1, 1, 1, 1]);
    log.reset(EntryId::new(Term(5), Index(9)), Index(2));
    assert_eq!((log.last().index, log.durable()), (Index(9), Index(2)));
    log.mark_snapshot_durable(Index(9));
    assert_eq!(log.durable(), Index(9));
    log.append(entry(10, 5));
    assert_eq!(log.take_write().unwrap().after, Index(9));
}

#[test]
fn the_first_and_last_entry_of_a_term_are_found() {
    let log = log(&[1, 2, 2, 2, 4]);
    assert_eq!(log.first_of_term_at(Index(4)), Index(2));
    assert_eq!(log.first_of_term_at(Index(1)), Index(1));
    assert_eq!(log.last_of_term_at_most(Term(3), Index(5)), EntryId::new(Term(2), Index(4)));
    assert_eq!(log.last_of_term_at_most(Term(2), Index(5)), EntryId::new(Term(2), Index(4)));
    assert_eq!(log.last_of_term_at_most(Term(0), Index(5)), EntryId::ZERO);
}

#[test]
fn the_first_entry_of_a_term_is_never_a_compacted_one() {
    let mut log = log(&[1, 1, 1, 1]);
    log.compact(entry(2, 1).id);
    assert_eq!(log.first_of_term_at(Index(4)), Index(3));
}

#[test]
fn a_compaction_of_compacted_entries_changes_nothing() {
    let mut log = log(&[1, 2, 3]);
    for to in [entry(2, 2), entry(2, 2), entry(1, 1)] {
        log.compact(to.id);
        assert_eq!((log.last_compacted(), terms(&log)), (entry(2, 2).id, vec![3]));
    }
}

#[test]
fn a_slice_respects_its_limits_but_its_first_entry_may_be_larger() {
    let mut log = log(&[]);
    for index in 1..=5 {
        let payload = Payload::Command(vec![0; 10].into());
        log.append(Entry { payload, ..entry(index, 1) });
    }
    assert_eq!(log.slice(Index(2), 2, 1_000).len(), 2);
    assert_eq!(log.slice(Index(1), 10, 25).len(), 2);
    assert_eq!(log.slice(Index(1), 10, 30).len(), 3);
    assert_eq!(log.slice(Index(1), 10, 1).len(), 1);
    assert_eq!(log.slice(Index(6), 10, 1_000).len(), 0);
}

#[test]
#[should_panic(expected = "leaves a gap")]
fn an_append_with_a_gap_panics() {
    log(&[1]).append(entry(3, 1));
}

#[test]
fn the_memory_of_entries_stays_correct_through_all_changes() {
    let entry = |index: u64| {
        let payload = Payload::Command(vec![0; 1_000 * index as usize].into());
        Entry { id: EntryId::new(Term(1), Index(index)), payload }
    };
    let kilobytes = |log: &Log| [0, 2, 3, 9].map(|index| log.bytes_after(Index(index)) / 1_000);
    let mut log = Log::restore(EntryId::ZERO, vec![entry(1), entry(2), entry(3)]);
    log.append(entry(4));
    assert_eq!(kilobytes(&log), [10, 7, 4, 0]);
    let before = [0, 4_500, 7_500, u64::MAX].map(|bytes| log.before_last_bytes(bytes).0);
    assert_eq!(before, [4, 3, 2, 0]);
    log.compact(entry(1).id);
    log.truncate(Index(4));
    assert_eq!(kilobytes(&log), [5, 3, 0, 0]);
    log.reset(entry(5).id, Index(1));
    log.append(entry(6));
    assert_eq!(kilobytes(&log), [6, 6, 6, 0]);
}
