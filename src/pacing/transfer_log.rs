//! Tells an operator when a transfer starts, how far it is, and how it ends.

use labrpc::{Env, Time};
use std::fmt::{self, Display};
use std::time::Duration;

/// The shortest time between two lines on the progress of a transfer.
const INTERVAL: Duration = Duration::from_secs(5);

/// The lines of one transfer. `S` names it, as in "sending shard 3 to group 2".
#[derive(Debug)]
pub struct TransferLog<S> {
    pub subject: S,
    started: Time,
    logged: Time,
    bytes: u64,
}

impl<S: Display> TransferLog<S> {
    pub fn start(env: &Env, subject: S) -> Self {
        env.log_transfer(format_args!("{subject}: started"));
        let now = env.now();
        TransferLog { subject, started: now, logged: now, bytes: 0 }
    }

    /// For a transfer that is known only when its first piece has arrived.
    pub fn since(self, started: Time) -> Self {
        TransferLog { started, ..self }
    }

    /// This many bytes have arrived in total.
    pub fn advance(&mut self, env: &Env, bytes: u64) {
        self.bytes = bytes;
        let now = env.now();
        if now.since(self.logged) >= INTERVAL {
            self.logged = now;
            self.write(env, "running");
        }
    }

    pub fn finish(self, env: &Env) {
        self.write(env, "done");
    }

    pub fn abandon(self, env: &Env) {
        self.write(env, "abandoned");
    }

    fn write(&self, env: &Env, state: &str) {
        let subject = &self.subject;
        let seconds = env.now().since(self.started).as_secs_f64();
        let size = Size(self.bytes as f64);
        let rate = Size(self.bytes as f64 / seconds.max(1e-3));
        env.log_transfer(format_args!("{subject}: {state}, {size} in {seconds:.1} s ({rate}/s)"));
    }
}

struct Size(f64);

impl Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (size, unit) = if self.0 < 1e6 { (self.0 / 1e3, "kB") } else { (self.0 / 1e6, "MB") };
        write!(f, "{size:.1} {unit}")
    }
}
