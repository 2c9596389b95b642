//! Membership changes in the swarms of all suites: the administrator replaces servers while clients
//! use the service.
//!
//! In most of these situations, a server is cut off or down at the moment of the change.
//! Independent random faults seldom cause that.

use crate::feature::{Aspect, Feature};
use labrpc::Rng;
use labrpc::sim::SimDuration;
use sim_model::plan::{Action, Fault, Plan, Selector};

/// The file that names the owner of a disk. It is sealed, so a server refuses to start if one of
/// its bits has changed.
const IDENTITY: &str = "identity";

pub(super) const FEATURE: Feature = Feature {
    name: "replacements",
    about: "an administrator replaces servers, often while they are cut off or down",
    needs: |it| it.abilities.membership,
    percent: 20,
    changes: &[Aspect::Faults, Aspect::Members],
    excludes: &[Aspect::Members],
    install: |builder, plan, duration| add(&mut builder.rng, plan, duration),
    ..Feature::NEMESIS
};

/// Makes some servers of each group spares, and replaces servers of each group from time to time.
fn add(rng: &mut Rng, plan: &mut Plan, duration: SimDuration) {
    plan.servers += u32::from(plan.groups > 1);
    let spares = if plan.servers > 4 { rng.in_range(1..=2) as u32 } else { 1 };
    let (servers, voters) = (plan.servers, plan.servers - spares);
    plan.voters = Some(voters);
    for group in 1..=plan.groups {
        Replacements::of(group, voters, rng, plan).add_all(duration);
    }
    plan.sampled.push(format!("{voters} of {servers} servers vote at first"));
}

/// Adds the replacements in one group to a plan. Times are in microseconds from the start of the
/// run.
struct Replacements<'a> {
    rng: &'a mut Rng,
    plan: &'a mut Plan,
    /// The servers that can be members.
    servers: Selector,
    /// The initial number of voters.
    voters: u32,
    /// Whether one more member may lose its disk: the others must remain a majority, so this
    /// happens at most once in a group.
    can_lose_disk: bool,
}

impl<'a> Replacements<'a> {
    fn of(group: u32, voters: u32, rng: &'a mut Rng, plan: &'a mut Plan) -> Replacements<'a> {
        let servers = Selector::Group(group);
        Replacements { rng, plan, servers, voters, can_lose_disk: voters > 2 }
    }

    fn add_all(mut self, duration: SimDuration) {
        let end = duration.0.as_micros() as u64;
        let mut at = self.rng.in_range(500_000..=2_500_000);
        while at < end {
            let over = match self.rng.below(6) {
                0 => self.remove_leader(at),
                1 => self.add_absent_server(at),
                2 => self.change_without_majority(at),
                3 if self.can_lose_disk => self.replace_damaged_server(at),
                _ => self.replace_absent_member(at),
            };
            at = over + self.rng.in_range(200_000..=3_000_000);
        }
    }

    fn push(&mut self, at: u64, action: Action) {
        self.plan.faults.push(Fault { at: SimDuration::micros(at), action });
    }

    /// Binds a name to the servers that match at this time. Returns the selector of this name.
    fn bind(&mut self, at: u64, who: Selector) -> Selector {
        let name = format!("member {}", self.plan.faults.len());
        let bound = Selector::bound(&name);
        self.push(at, Action::Bind { name, who });
        bound
    }

    fn among(&self, who: Selector) -> Selector {
        self.servers.clone().and(who)
    }

    fn leader_or_member(&mut self) -> Selector {
        let either = [self.among(Selector::Leader), self.among(Selector::Members).any(1)];
        self.rng.pick(&either).clone()
    }

    /// Sets the desired voters: some servers of the group, but not `without`.
    ///
    /// There are at least two desired voters. The administrator removes a server only when all of
    /// them are voters. So the group has a majority even if one member is down forever.
    fn set_desired_voters(&mut self, at: u64, without: Selector) {
        let count = self.rng.in_range(u64::from(self.voters.min(3))..=self.voters.into()) as u32;
        let voters = self.among(without.not()).any(count);
        self.push(at, Action::Reconfigure { voters });
    }

    /// Cuts off or crashes servers. Returns the action that brings them back.
    fn take_away(&mut self, at: u64, who: &Selector) -> Action {
        let (leave, back) = if self.rng.chance(500_000) {
            (Action::DisconnectFromServers(who.clone()), Action::Connect(who.clone()))
        } else {
            let power = self.rng.chance(500_000);
            (Action::Crash { who: who.clone(), power }, Action::Restart(who.clone()))
        };
        self.push(at, leave);
        back
    }

    /// A leader removes itself (thesis 4.2.2).
    fn remove_leader(&mut self, at: u64) -> u64 {
        self.set_desired_voters(at, Selector::Leader);
        at
    }

    /// A member is replaced while it is cut off or down. When it returns, it does not know of its
    /// removal, and may campaign (thesis 4.2.3).
    fn replace_absent_member(&mut self, at: u64) -> u64 {
        let who = self.leader_or_member();
        let gone = self.bind(at, who);
        let back = self.take_away(at, &gone);
        self.set_desired_voters(at + 1_000, gone);
        let returns = at + self.rng.in_range(500_000..=4_000_000);
        self.push(returns, back);
        returns
    }

    /// A new server is cut off or down when it is added. It stays a learner until it has caught up
    /// (thesis 4.2.1).
    fn add_absent_server(&mut self, at: u64) -> u64 {
        let spare = self.among(Selector::Members.not()).any(1);
        let new = self.bind(at, spare);
        let back = self.take_away(at, &new);
        let voters = self.among(Selector::Members.or(new));
        self.push(at + 1_000, Action::Reconfigure { voters });
        let returns = at + self.rng.in_range(300_000..=3_000_000);
        self.push(returns, back);
        returns
    }

    /// The leader or some followers are cut off when the administrator requests a change, so the
    /// leader usually cannot reach a majority. It refuses the change, or starts one that the next
    /// leader may overwrite.
    fn change_without_majority(&mut self, at: u64) -> u64 {
        let others = self.among(Selector::Followers).any(self.voters - 1);
        let either = [self.among(Selector::Leader), others];
        let who = self.rng.pick(&either).clone();
        let away = self.bind(at, who);
        self.push(at, Action::DisconnectFromServers(away.clone()));
        let asked = at + self.rng.in_range(1_000..=1_500_000);
        self.set_desired_voters(asked, Selector::None);
        let returns = asked + self.rng.in_range(300_000..=2_000_000);
        self.push(returns, Action::Connect(away));
        returns
    }

    /// The disk of a member is damaged, and the member never starts again. A server that has lost
    /// its state must be replaced (thesis 3.8).
    fn replace_damaged_server(&mut self, at: u64) -> u64 {
        self.can_lose_disk = false;
        // The damage strikes in the middle of a change.
        self.push(at - 100_000, Action::Reconfigure { voters: self.servers.clone() });
        let who = self.leader_or_member();
        let lost = self.bind(at, who);
        self.push(at, Action::Crash { who: lost.clone(), power: true });
        let (file, offset) = (IDENTITY.into(), self.rng.below(16));
        self.push(at + 1_000, Action::Corrupt { who: lost.clone(), file, offset, safely: false });
        self.push(at + 2_000, Action::Restart(lost.clone()));
        self.servers = self.among(lost.not());
        self.set_desired_voters(at + 3_000, Selector::None);
        at + 1_000_000
    }
}
