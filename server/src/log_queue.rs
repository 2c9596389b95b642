//! Carries the lines of a node's log to a thread that writes them, so that a reader who stalls
//! cannot stop the node.

use std::io::Write;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, SyncSender};
use std::time::{Duration, Instant};

/// The most lines that wait for the reader. Further ones are dropped.
const CAPACITY: usize = 4_096;
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// The dropped lines of this process, for its metrics.
pub(crate) static DROPPED_LINES: AtomicU64 = AtomicU64::new(0);

/// The end of the queue that takes lines.
#[derive(Clone)]
pub struct LogQueue {
    lines: SyncSender<String>,
    unwritten: std::sync::Arc<AtomicU64>,
}

impl LogQueue {
    /// Starts the thread that writes to `output`. After lines were dropped, it writes the line that
    /// `describe_gap` returns for their number.
    pub fn start(
        mut output: impl Write + Send + 'static,
        describe_gap: impl Fn(u64) -> String + Send + 'static,
    ) -> LogQueue {
        let (lines, queued) = mpsc::sync_channel::<String>(CAPACITY);
        let queue = LogQueue { lines, unwritten: Default::default() };
        let unwritten = queue.unwritten.clone();
        std::thread::spawn(move || {
            let mut reported = 0;
            for line in queued {
                let is_written = output.write_all(line.as_bytes()).is_ok();
                let dropped = DROPPED_LINES.fetch_add(u64::from(!is_written), Ordering::Relaxed);
                // The gap is at the end of what was queued.
                if is_written && dropped > reported && unwritten.load(Ordering::Relaxed) == 1 {
                    _ = output.write_all(describe_gap(dropped - reported).as_bytes());
                    reported = dropped;
                }
                unwritten.fetch_sub(1, Ordering::Relaxed);
            }
        });
        queue
    }

    /// Queues a line, or drops it if the queue is full. Never waits.
    pub fn push(&self, line: String) {
        self.unwritten.fetch_add(1, Ordering::Relaxed);
        if self.lines.try_send(line).is_err() {
            self.unwritten.fetch_sub(1, Ordering::Relaxed);
            DROPPED_LINES.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Waits until all lines are written. Returns false if that takes longer than `timeout`.
    pub fn flush(&self, timeout: Duration) -> bool {
        let deadline = Instant::now() + timeout;
        while self.unwritten.load(Ordering::Relaxed) > 0 {
            if Instant::now() >= deadline {
                return false;
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        true
    }
}

#[test]
fn a_stalled_reader_costs_lines_but_no_time_and_learns_their_number() {
    let (reader, writer) = std::io::pipe().unwrap();
    let queue = LogQueue::start(writer, |count| format!("{count}\n"));
    let total = 3 * CAPACITY;
    (0..total).for_each(|_| queue.push("x".repeat(999) + "\n"));
    assert!(!queue.flush(Duration::ZERO));
    drop(queue);
    let text = std::io::read_to_string(reader).unwrap();
    let dropped: usize = text.lines().filter_map(|line| line.parse::<usize>().ok()).sum();
    assert!(dropped > 0);
    assert_eq!(text.lines().filter(|line| line.starts_with('x')).count() + dropped, total);
}
