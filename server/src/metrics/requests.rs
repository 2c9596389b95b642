//! Counts the requests of programs by interface, command and outcome.
//!
//! Many tasks count at the same time, and a request can take less than 0.1 ms. So no lock is taken.

use labrpc::net::{Durations, Histogram};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The requests so far.
#[derive(Debug, Default)]
pub(super) struct Requests {
    /// By interface, command and outcome.
    counts: NameTable<3, AtomicU64>,
    /// By interface and command.
    durations: NameTable<2, Histogram>,
}

impl Requests {
    pub fn record(&self, names: [&'static str; 3], count: u64, elapsed: Duration) {
        let [interface, command, _] = names;
        self.counts.value(names).fetch_add(count, Ordering::Relaxed);
        let durations = self.durations.value([interface, command]);
        (0..count).for_each(|_| durations.record(elapsed));
    }

    /// The number of requests for each interface, command and outcome that has occurred.
    pub fn counts(&self) -> impl Iterator<Item = ([&'static str; 3], u64)> {
        self.counts.iter().map(|(names, count)| (names, count.load(Ordering::Relaxed)))
    }

    /// How long the requests of each interface and command took.
    pub fn durations(&self) -> impl Iterator<Item = ([&'static str; 2], Durations)> {
        self.durations.iter().map(|(names, histogram)| (names, histogram.read()))
    }
}

/// A table to which threads only add, as a linked list. All names are constants of the program, so
/// the list stays short.
#[derive(Debug, Default)]
struct NameTable<const N: usize, V> {
    first: NextRow<N, V>,
}

type NextRow<const N: usize, V> = OnceLock<Box<Row<N, V>>>;

#[derive(Debug)]
struct Row<const N: usize, V> {
    names: [&'static str; N],
    value: V,
    next: NextRow<N, V>,
}

impl<const N: usize, V: Default> NameTable<N, V> {
    /// The value for these names, which is new if they have not occurred before.
    fn value(&self, names: [&'static str; N]) -> &V {
        let mut link = &self.first;
        loop {
            let new = || Box::new(Row { names, value: V::default(), next: OnceLock::new() });
            let row = link.get_or_init(new);
            if row.names == names {
                return &row.value;
            }
            link = &row.next;
        }
    }

    fn iter(&self) -> impl Iterator<Item = ([&'static str; N], &V)> {
        let rows = std::iter::successors(self.first.get(), |row| row.next.get());
        rows.map(|row| (row.names, &row.value))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_from_several_threads_are_all_counted() {
        let requests = Requests::default();
        let commands = ["get", "put", "append", "delete"];
        std::thread::scope(|scope| {
            for thread in 0..commands.len() {
                let requests = &requests;
                scope.spawn(move || {
                    for nth in 0..1_000_usize {
                        let outcome = if nth.is_multiple_of(10) { "unknown" } else { "ok" };
                        let command = commands[(thread + nth) % commands.len()];
                        requests.record(["http", command, outcome], 1, Duration::from_millis(1));
                    }
                });
            }
        });
        let mut counts: Vec<_> = requests.counts().collect();
        counts.sort_unstable();
        assert_eq!(counts.len(), 8, "{counts:?}");
        assert_eq!(counts[0], (["http", "append", "ok"], 900));
        assert_eq!(counts[1], (["http", "append", "unknown"], 100));
        let mut durations: Vec<_> = requests.durations().collect();
        durations.sort_unstable_by_key(|(names, _)| *names);
        assert_eq!(durations.len(), 4, "{durations:?}");
        let (names, gets) = durations[2];
        assert_eq!((names, gets.count()), (["http", "get"], 1_000));
        assert_eq!(gets.sum, Duration::from_secs(1));
    }
}
