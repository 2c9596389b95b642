//! When a connection retransmits, probes an idle peer, and gives up. The defaults are those of
//! Linux, as tcp(7) describes them.

use labrpc::Time;
use std::time::Duration;

/// What a timer asks its connection to do.
pub(crate) enum TimerAction {
    Wait,
    Send,
    GiveUp,
}

/// The waits between retransmissions, which double from `first` up to `longest`.
#[derive(Clone, Copy)]
pub(crate) struct Backoff {
    pub(crate) first: Duration,
    pub(crate) longest: Duration,
    pub(crate) retries: u32,
}

impl Backoff {
    /// `tcp_syn_retries`: an attempt to connect fails after 127 seconds.
    pub(crate) const CONNECTING: Backoff =
        Backoff { first: Duration::from_secs(1), longest: LONGEST_BACKOFF, retries: 6 };
    /// `tcp_retries2`: unacknowledged data ends a connection after about 15 minutes.
    pub(crate) const ESTABLISHED: Backoff =
        Backoff { first: Duration::from_millis(200), longest: LONGEST_BACKOFF, retries: 15 };
}

pub(crate) const LONGEST_BACKOFF: Duration = Duration::from_secs(120);

/// `tcp_fin_timeout`: a closed socket still answers probes for this long, so none needs to be sent.
pub(crate) const FIN_TIMEOUT: Duration = Duration::from_secs(60);

/// A writer whose window is full probes its peer even without keep-alive. Linux doubles the wait
/// between these probes, and gives up after about the same time.
pub(crate) const WINDOW_PROBES: KeepAlive = KeepAlive {
    is_enabled: true,
    idle: Duration::from_secs(10),
    interval: Duration::from_secs(10),
    probes: 90,
};

/// The keep-alive options of a socket.
#[derive(Clone, Copy)]
pub struct KeepAlive {
    /// `SO_KEEPALIVE`.
    pub is_enabled: bool,
    /// `TCP_KEEPIDLE`: the silence before the first probe.
    pub idle: Duration,
    /// `TCP_KEEPINTVL`: the wait for the answer to a probe.
    pub interval: Duration,
    /// `TCP_KEEPCNT`: how many probes may go unanswered.
    pub probes: u32,
}

impl Default for KeepAlive {
    fn default() -> KeepAlive {
        KeepAlive {
            is_enabled: false,
            idle: Duration::from_secs(7_200),
            interval: Duration::from_secs(75),
            probes: 9,
        }
    }
}

/// Counts the tries that the peer has not answered. It starts when it is first polled.
#[derive(Default)]
pub(crate) struct RetryTimer {
    pub(crate) due: Option<Time>,
    tries: u32,
}

impl RetryTimer {
    pub(crate) fn stop(&mut self) {
        *self = RetryTimer::default();
    }

    pub(crate) fn poll_backoff(&mut self, now: Time, backoff: Backoff) -> TimerAction {
        let wait = |tries| backoff.longest.min(backoff.first * 2_u32.saturating_pow(tries));
        self.poll(now, backoff.retries, wait)
    }

    pub(crate) fn poll_keep_alive(&mut self, now: Time, options: KeepAlive) -> TimerAction {
        let wait = |tries| if tries == 0 { options.idle } else { options.interval };
        self.poll(now, options.probes, wait)
    }

    fn poll(&mut self, now: Time, limit: u32, wait: impl Fn(u32) -> Duration) -> TimerAction {
        if now < *self.due.get_or_insert_with(|| now + wait(0)) {
            return TimerAction::Wait;
        }
        if self.tries >= limit {
            return TimerAction::GiveUp;
        }
        self.tries += 1;
        self.due = Some(now + wait(self.tries));
        TimerAction::Send
    }
}
