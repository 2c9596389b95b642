//! Derives the size of a transfer's pieces, and the time to wait for each, from its round trips.

use std::time::Duration;

/// The size of the first piece, in bytes. It occupies a link of 4 Mbit/s for 33 ms.
pub const SMALLEST_PIECE: u64 = 16 << 10;
/// Beyond this size, a larger piece saves nothing.
const LARGEST_PIECE: u64 = labgob::LIMIT;

/// What a sender has measured of the way to one peer.
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    piece: u64,
    /// The part of a round trip that smaller pieces do not shorten: distance and disks.
    latency: Duration,
    /// The smoothed round trip and its mean deviation (RFC 6298).
    round_trip: Option<(Duration, Duration)>,
}

impl Default for Pace {
    fn default() -> Pace {
        Pace { piece: SMALLEST_PIECE, latency: Duration::ZERO, round_trip: None }
    }
}

impl Pace {
    /// The size of the next piece, in bytes.
    pub fn piece(&self) -> u64 {
        self.piece
    }

    /// After this time without a reply, a piece is probably lost. Zero before the first reply.
    pub fn timeout(&self) -> Duration {
        self.round_trip.map_or(Duration::ZERO, |(mean, deviation)| mean + mean.max(4 * deviation))
    }

    /// A piece of this size was acknowledged after `elapsed`. Pieces grow or shrink until they
    /// delay other messages by about `delay`.
    pub fn measure(&mut self, bytes: u64, elapsed: Duration, delay: Duration) {
        self.round_trip = Some(match self.round_trip {
            None => (elapsed, elapsed / 2),
            Some((mean, deviation)) => {
                ((7 * mean + elapsed) / 8, (3 * deviation + mean.abs_diff(elapsed)) / 4)
            }
        });
        self.latency = if bytes <= SMALLEST_PIECE {
            elapsed
        } else if self.piece == SMALLEST_PIECE {
            // The sender cannot split its items, so no smaller one will show the latency.
            elapsed.min(3 * delay)
        } else {
            self.latency.min(elapsed)
        };
        let allowed = self.latency + delay;
        let fitting = u128::from(bytes) * allowed.as_nanos() / elapsed.as_nanos().max(1);
        let fitting = u64::try_from(fitting).unwrap_or(u64::MAX);
        let piece = if elapsed > allowed {
            fitting.clamp(self.piece / 2, self.piece)
        } else {
            fitting.min(2 * bytes).clamp(self.piece, 2 * self.piece)
        };
        self.piece = piece.clamp(SMALLEST_PIECE, LARGEST_PIECE);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DELAY: Duration = Duration::from_millis(100);

    /// Sends 30 pieces, one at a time. Returns the last round trip.
    fn send(pace: &mut Pace, bytes_per_second: u64, latency_millis: u64) -> Duration {
        let mut elapsed = Duration::ZERO;
        for _ in 0..30 {
            let bytes = pace.piece().min(1 << 20);
            elapsed = Duration::from_millis(latency_millis + bytes * 1_000 / bytes_per_second);
            pace.measure(bytes, elapsed, DELAY);
        }
        elapsed
    }

    #[test]
    fn pieces_follow_the_rate_of_the_link() {
        let mut pace = Pace::default();
        for rate in [2_500_000, 500_000, 5_000_000] {
            let elapsed = send(&mut pace, rate, 1);
            assert!((DELAY..2 * DELAY).contains(&elapsed), "{elapsed:?} at {rate} bytes/s");
            assert!((elapsed..4 * elapsed).contains(&pace.timeout()), "{pace:?}");
        }
    }

    #[test]
    fn items_that_exceed_a_piece_let_it_grow_on_a_distant_link_but_not_on_a_narrow_one() {
        for (bytes, millis, grows) in [(70_000, 120, true), (1_000_000, 2_000, false)] {
            let mut pace = Pace::default();
            (0..10).for_each(|_| pace.measure(bytes, Duration::from_millis(millis), DELAY));
            assert_eq!(pace.piece() >= bytes, grows, "{pace:?}");
        }
    }

    #[test]
    fn a_disk_that_becomes_slow_does_not_keep_the_pieces_small() {
        let mut pace = Pace::default();
        for latency in [1, 300] {
            send(&mut pace, 100_000_000, latency);
        }
        assert!(pace.piece() >= 1 << 20, "{pace:?}");
    }
}
