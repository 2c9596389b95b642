//! Lease race: a leader is cut off right after its followers have answered, so that its lease has
//! just been extended. The others elect the next leader as soon as they may, and at this moment the
//! plan reads at the old leader. The leader has the slowest clock that leases must tolerate, and
//! the others have the fastest. In some plans, the voters also restart before the election, or a
//! TimeoutNow request arrives after the leader has given up the transfer.
//!
//! Targets leases that last longer than the promises of the followers (thesis 6.4.1). In contrast
//! to the nemesis `lease-skew`, no reply is late: otherwise the followers would have answered later
//! heartbeats too, and their promises would outlast such a lease.

use super::{BEFORE_TIMEOUT, NOW, NemesisSteps, TWO_ROUND_TRIPS, crash, it, release, remove_rule};
use crate::feature::{Aspect, Feature, STORES};
use crate::messages::sent;
use labrpc::sim::{DurationRange, SimDuration};
use sim_model::plan::{Action, LEASE_RATES, ReadMode, Selector, TriggerEvent};
use sim_model::system::MessageClass;

const SLOWEST: u32 = *LEASE_RATES.start();
const FASTEST: u32 = *LEASE_RATES.end();

/// On the default network, all replies to a heartbeat usually arrive within this time after the
/// first one.
const ALL_REPLIES: DurationRange = DurationRange::millis(2, 4);

pub(super) const NEMESIS: Feature = Feature {
    name: "lease-race",
    about: "leaders with slow clocks are cut off with a fresh lease, and receive reads when the next leader is elected",
    labs: STORES,
    needs: |it| it.knows_messages(),
    excludes: &[Aspect::ClockJumps],
    install: |builder, plan, _| {
        plan.knobs.reads = ReadMode::Lease;
        // Without an entry of the current term, a leader cannot serve reads under a lease.
        plan.knobs.noop = builder.abilities.noop;
        // After a pre-vote that comes too early, the server waits for a whole election timeout. A
        // candidate repeats its requests for votes much sooner.
        plan.knobs.pre_vote &= builder.rng.chance(300_000);
        plan.knobs.retransmit_votes = true;
        let least = builder.rng.in_range(300..=800);
        let part = |percent| SimDuration::millis(least * percent / 100);
        plan.knobs.election = DurationRange::of(part(100), part(builder.rng.in_range(105..=120)));
        plan.knobs.heartbeat = part(12);
        plan.knobs.attempt_timeout = SimDuration::millis(200);

        plan.clocks = plan.all_servers().into_iter().map(|node| (node, FASTEST)).collect();
        let read = || Action::Read { from: it().not() };
        let slow_down = Action::ClockRate { who: it(), ppm: SLOWEST };
        let then = [(NOW, slow_down), (NOW, read()), (TWO_ROUND_TRIPS, read())];
        plan.whenever(TriggerEvent::Elected, SimDuration::ZERO, 1_000_000, then);
        // An old leader keeps its slow clock until it steps down.
        let speed_up = Action::ClockRate { who: it(), ppm: FASTEST };
        plan.whenever(TriggerEvent::Deposed, SimDuration::ZERO, 1_000_000, [(NOW, speed_up)]);

        // The selectors of variants 1 and 2 do not distinguish groups.
        let variant = if plan.groups == 1 { builder.rng.below(3) } else { 0 };
        let mut then = match variant {
            0 => vec![(ALL_REPLIES, Action::DisconnectFromServers(it()))],
            1 => restarted_voters(part(70)),
            _ => late_timeout_now(DurationRange::of(part(140), part(200))),
        };
        then.push((DurationRange::of(part(150), part(300)), Action::Heal));
        plan.whenever(
            TriggerEvent::Delivered(MessageClass::AppendReply),
            // The cooldown leaves clients enough time to find the next leader.
            SimDuration::millis(1_000 + least * 5),
            20_000,
            then,
        );
    },
    ..Feature::NEMESIS
};

/// One follower loses contact with the leader. The other followers still answer the leader, and
/// restart shortly before the first follower campaigns. They must not vote yet.
fn restarted_voters(silence: SimDuration) -> Vec<(DurationRange, Action)> {
    let candidate = || Selector::bound("candidate");
    let voters = || it().or(candidate()).not();
    vec![
        (NOW, Action::Bind { name: "candidate".into(), who: Selector::Followers.any(1) }),
        (NOW, Action::Cut { from: it(), to: candidate() }),
        (NOW, Action::Cut { from: candidate(), to: it() }),
        (DurationRange::exactly(silence), Action::DisconnectFromServers(it())),
        (NOW, crash(voters(), false)),
        (BEFORE_TIMEOUT, Action::Restart(voters())),
    ]
}

/// The TimeoutNow request reaches the successor only after the leader has given up the transfer.
/// The others vote for the successor without waiting.
fn late_timeout_now(delay: DurationRange) -> Vec<(DurationRange, Action)> {
    let successor = || Selector::bound("successor");
    let hold = sent(it(), successor()).hold("order");
    vec![
        (NOW, Action::Bind { name: "successor".into(), who: Selector::Followers.any(1) }),
        (NOW, hold),
        (NOW, Action::Transfer { to: successor() }),
        (TWO_ROUND_TRIPS, remove_rule("order")),
        (delay, Action::Cut { from: it().not(), to: it() }),
        (NOW, release("order")),
    ]
}
