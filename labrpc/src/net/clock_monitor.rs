//! Monitors the clocks of this machine and logs anomalies. All timeouts use the monotonic clock.
//! But a paused process can explain a leader change, and a changed wall clock can explain log lines
//! that are out of order, or the winner among the writes to a ring.

use super::env::NetEnv;
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

/// How often the clocks are compared.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Smaller deviations are not logged.
const TOLERANCE: Duration = Duration::from_secs(2);

/// Compares the clocks until the boot ends.
pub(crate) async fn monitor_clocks(env: Arc<NetEnv>) {
    let read = || (Instant::now(), SystemTime::now());
    let mut before = read();
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let now = read();
        let wall = now.1.duration_since(before.1).map_err(|back| back.duration());
        for anomaly in anomalies(now.0 - before.0, wall) {
            tracing::warn!(target: "shardlab::clock", node = %env.id, "{anomaly}");
        }
        before = now;
    }
}

#[derive(PartialEq, Eq, Debug)]
enum ClockAnomaly {
    Paused(Duration),
    JumpedForward(Duration),
    SetBack(Duration),
}

impl fmt::Display for ClockAnomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let whole = |span: &Duration| Duration::from_millis(span.as_millis() as u64);
        let effects = "this affects only log timestamps, the validity of certificates, absolute \
                       expiry times, and which write wins in a ring";
        match self {
            ClockAnomaly::Paused(span) => write!(
                f,
                "this process was paused for {:?}: it was stopped, or the machine was overloaded; its peers may have elected another leader",
                whole(span)
            ),
            ClockAnomaly::JumpedForward(span) => write!(
                f,
                "the wall clock jumped forward by {:?}: it was set, or the machine was suspended; {effects}",
                whole(span)
            ),
            ClockAnomaly::SetBack(span) => {
                write!(f, "the wall clock was set back by {:?}; {effects}", whole(span))
            }
        }
    }
}

/// The anomalies between two checks. `steady` is the time that passed on the monotonic clock.
/// `wall` is the time that passed on the wall clock, or `Err` with the difference if the wall clock
/// went backwards.
fn anomalies(steady: Duration, wall: Result<Duration, Duration>) -> Vec<ClockAnomaly> {
    let late = steady.saturating_sub(CHECK_INTERVAL);
    let (ahead, back) = match wall {
        Ok(forward) => (forward.saturating_sub(steady), steady.saturating_sub(forward)),
        Err(backward) => (Duration::ZERO, steady + backward),
    };
    let all = [
        (late, ClockAnomaly::Paused(late)),
        (ahead, ClockAnomaly::JumpedForward(ahead)),
        (back, ClockAnomaly::SetBack(back)),
    ];
    all.into_iter().filter(|(span, _)| *span > TOLERANCE).map(|(_, anomaly)| anomaly).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);

    #[test]
    fn a_paused_process_and_a_changed_clock_are_distinguished() {
        let interval = CHECK_INTERVAL + Duration::from_millis(3);
        assert_eq!(anomalies(interval, Ok(interval)), []);
        assert_eq!(
            anomalies(CHECK_INTERVAL + TOLERANCE, Ok(CHECK_INTERVAL)),
            [],
            "a short delay is not an anomaly"
        );
        assert_eq!(
            anomalies(CHECK_INTERVAL + HOUR, Ok(CHECK_INTERVAL + HOUR)),
            [ClockAnomaly::Paused(HOUR)]
        );
        assert_eq!(
            anomalies(CHECK_INTERVAL, Ok(CHECK_INTERVAL + HOUR)),
            [ClockAnomaly::JumpedForward(HOUR)]
        );
        assert_eq!(
            anomalies(CHECK_INTERVAL, Err(HOUR)),
            [ClockAnomaly::SetBack(HOUR + CHECK_INTERVAL)]
        );
        assert_eq!(
            anomalies(HOUR, Ok(Duration::ZERO)),
            [ClockAnomaly::Paused(HOUR - CHECK_INTERVAL), ClockAnomaly::SetBack(HOUR)]
        );
    }

    #[test]
    fn an_anomaly_is_described_with_its_duration() {
        let said = ClockAnomaly::Paused(Duration::from_nanos(3_217_654_321)).to_string();
        assert!(said.starts_with("this process was paused for 3.217s: it was stopped"), "{said}");
        let said = ClockAnomaly::SetBack(HOUR).to_string();
        assert!(
            said.starts_with("the wall clock was set back by 3600s; this affects only"),
            "{said}"
        );
    }
}
