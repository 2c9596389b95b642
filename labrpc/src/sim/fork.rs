//! Forks: a run with the same past as another run, and a different future.
//!
//! The tasks of a run cannot be copied. So a fork repeats the run up to an event, and changes the
//! seeds there. Earlier draws keep their effects: a message in transit arrives at the same time,
//! and a timer that is set keeps its deadline.

use super::limits::Ending;
use super::observe::{SendOutcome, SimCommand};
use super::world::World;
use crate::rng::Reseed;
use crate::time::Time;

/// Where a run leaves the run with the same setup, and how. The default changes nothing.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Fork {
    /// The number of events that both runs share.
    pub after: u64,
    /// Selects the later outcomes of messages and disk operations, and the later random numbers of
    /// the nodes. With 0, they stay the same.
    pub draws: u64,
    /// Selects the later order of tasks. With 0, it stays the same.
    pub schedule: u8,
    /// Reverses the next event, if it is a fault or the sending of a message. The fault does not
    /// happen. The message is lost or, if the original run loses it, is on its way.
    pub reverses_next: bool,
}

/// Decides at the event of a fork which fork of that event follows. `None` ends the run.
pub type ForkChoice = Box<dyn FnOnce() -> Option<Fork> + Send>;

/// The fork of a run, and its progress.
#[derive(Default)]
pub(crate) struct ForkState {
    fork: Fork,
    choice: Option<ForkChoice>,
    /// `None` in a run without a fork.
    pub reseed: Option<Reseed>,
    /// The time of the omitted cut. A partition consists of several cuts at one instant.
    omitted_cut: Option<u64>,
}

impl World {
    pub fn set_fork(&mut self, fork: Fork, choice: Option<ForkChoice>) -> Reseed {
        let reseed = Reseed::default();
        self.fork = ForkState { fork, choice, reseed: Some(reseed.clone()), omitted_cut: None };
        self.fork_if_due();
        reseed
    }

    /// Changes the seeds if the last event was the last shared one.
    #[inline]
    pub fn fork_if_due(&mut self) {
        if self.fork.fork.after == self.counters.events {
            self.change_seeds();
        }
    }

    #[cold]
    fn change_seeds(&mut self) {
        if let Some(choose) = self.fork.choice.take() {
            let Some(fork) = choose() else { return self.end(Ending::Observer) };
            self.fork.fork = fork;
        }
        if let ForkState { fork, reseed: Some(reseed), .. } = &self.fork {
            self.outcome_seed ^= fork.draws.wrapping_mul(0x9e37_79b9_7f4a_7c15);
            reseed.set(fork.draws);
            // madsim has no way to change its seed, so skip draws. It rejects some draws, so after
            // a short skip it would soon be in step with the original run again.
            (0..u32::from(fork.schedule) * 211).for_each(|_| _ = madsim::rand::random::<u64>());
        }
    }

    /// Whether the fork reverses the event that is about to happen. True at most once.
    pub fn take_reversal(&mut self) -> bool {
        let fork = &mut self.fork.fork;
        fork.after == self.counters.events && std::mem::take(&mut fork.reverses_next)
    }

    /// The outcome of a message that arrives although the original run loses it.
    pub fn rescued(&self) -> SendOutcome {
        let arrives = Time::from_nanos(self.now + self.net.conditions.delay.max.nanos());
        SendOutcome::OnItsWay { arrives, copy: None }
    }

    /// Whether the fork omits this command.
    pub fn omits(&mut self, command: &SimCommand) -> bool {
        let view = super::View(self);
        let causes_event = match *command {
            SimCommand::Crash { node, power } => power || view.is_up(node),
            SimCommand::Pause { node } => view.is_up(node) && !view.is_paused(node),
            _ => !command.has_own_events(),
        };
        let is_omitted = causes_event && self.take_reversal();
        if !matches!(command, SimCommand::Cut { .. }) {
            return is_omitted;
        }
        if is_omitted {
            self.fork.omitted_cut = Some(self.now);
        }
        self.fork.omitted_cut == Some(self.now)
    }
}
