//! Bits flip in the log, the snapshot or the engine of a server of any role. The server may be
//! sending or receiving a snapshot, or repairing earlier damage, and some of its peers lag.
//!
//! Each round damages one server, and ends when the whole group works again. So the group always
//! has an intact copy.
//!
//! Targets damage that spreads, and repairs that use a wrong source, forget a promise or never end.

use super::lost_data::{ahead, behind, divide_group, victim};
use super::rounds;
use crate::feature::Feature;
use crate::nemesis::{NemesisSteps, crash, frequent_snapshots, it};
use labrpc::Rng;
use labrpc::settings;
use labrpc::sim::{DurationRange, SimDuration};
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::dsl::idle_client;
use sim_model::plan::{Action, Engines, KvOp, Plan, Selector, Step, TriggerEvent};

pub(super) const FOCUS: Feature = Feature {
    name: "damage",
    about: "files of any server are damaged, also during transfers and repairs, while peers lag",
    needs: |it| {
        it.supports(settings::FAILED_SYNC_KEEPS_CACHE.name)
            && (it.abilities.log_repair || it.ring.is_some())
    },
    weight: 3,
    install,
    ..Feature::FOCUS
};

/// The time for a repair. A download waits 15 s for a source that has failed.
const REPAIR: SimDuration = SimDuration::secs(30);
/// The size of a page of an engine, in bytes. The first two pages hold the copies of its header.
const PAGE: u64 = 4 << 10;
/// Every header has at least this many bytes. No checksum covers the zeros that follow it.
const SHORTEST_HEADER: u64 = 16;
/// The number and the size in bytes of values that no client reads. They fill several pages.
const COLD_KEYS: u64 = 16;
const COLD_VALUE: usize = 2_200;

fn install(builder: &mut PlanBuilder, plan: &mut Plan, length: SimDuration) {
    let mut rng = builder.separate_rng("kinds of damage");
    let has_files = builder.abilities.engines || builder.ring.is_some();
    for setting in [settings::DAMAGE_IS_UNREADABLE, settings::DAMAGE_WHILE_SERVING] {
        if has_files && builder.supports(setting.name) && rng.chance(500_000) {
            plan.set(setting.name, 1);
        }
    }
    if builder.ring.is_some() {
        if !super::only_loss::lose_only_one(builder, plan) {
            damage_ring(&mut builder.rng, plan);
        }
        return;
    }
    if builder.abilities.engines {
        return damage_service(builder, plan, rounds(length));
    }
    if builder.abilities.snapshots {
        frequent_snapshots(builder, plan);
    }
    (0..rounds(length)).for_each(|_| damage_for_a_while(&mut builder.rng, plan));
}

fn flip(file: &str, offset: u64, safely: bool) -> Action {
    Action::Corrupt { who: victim(), file: file.into(), offset, safely }
}

/// An offset in the seal of a file. Damage there never looks like a torn write.
fn in_seal(rng: &mut Rng) -> u64 {
    rng.below(40)
}

/// The victim or a minority misses entries, and may have begun to catch up. Returns the group.
fn let_servers_lag(rng: &mut Rng, plan: &mut Plan) -> Selector {
    let role = rng.pick(&[Selector::Leader, Selector::Followers]).clone();
    let group = divide_group(rng, plan, role);
    let lagging = rng.pick(&[behind(), behind(), behind(), victim()]).clone();
    plan.disconnect(lagging.clone()).sleep_millis(rng.below(1_000));
    let rest = group.clone().and(lagging.clone().not());
    let within = SimDuration::secs(20);
    plan.then(Step::Agree { count: 12, size: 400, via: rest.clone(), on: rest, within });
    if lagging == victim() || rng.chance(250_000) {
        plan.connect(lagging).sleep_millis(rng.below(500));
    }
    group
}

/// A Raft without a service cannot repair a file. Its server must stay away until the bit flips
/// back.
fn damage_for_a_while(rng: &mut Rng, plan: &mut Plan) {
    let_servers_lag(rng, plan);
    let file = *rng.pick(&["log-", "log-", "snap-", "snap-", "identity"]);
    let damage = flip(file, in_seal(rng), false);
    plan.act(crash(victim(), rng.chance(500_000))).act(damage.clone()).restart(victim());
    plan.disconnect(ahead()).connect(behind()).sleep_millis(rng.in_range(500..=2_500));
    // If the file was obsolete, the server runs, and the runner skips this flip.
    plan.act(damage).restart(victim()).act(Action::Heal).sleep_millis(rng.below(1_000));
}

/// A server of a ring refuses its damaged log, and an operator empties the disk. Meanwhile, another
/// server catches up. The second round may interrupt the repair of the first.
fn damage_ring(rng: &mut Rng, plan: &mut Plan) {
    plan.bind("victim", Selector::All.any(1)).sleep_millis(rng.in_range(500..=4_000));
    for _ in 0..*rng.pick(&[1, 1, 2]) {
        plan.disconnect(Selector::All.any(1)).sleep_millis(rng.below(4_000));
        if rng.chance(500_000) {
            plan.act(Action::Heal).sleep_millis(rng.below(1_000));
        }
        let offset = if rng.chance(500_000) { in_seal(rng) } else { rng.below(1_000) };
        plan.power_off(victim()).act(flip("log-", offset, false)).restart(victim());
        plan.sleep_millis(rng.in_range(100..=1_000));
        plan.act(Action::Wipe { who: victim(), safely: false }).restart(victim());
        plan.sleep_millis(rng.below(1_000)).act(Action::Heal);
    }
    plan.sleep_millis(5_000);
}

/// The other copy of the header is intact, so the server needs no help.
fn damage_one_header(rng: &mut Rng, plan: &mut Plan) {
    let offset = PAGE * rng.below(2) + in_seal(rng);
    plan.bind("victim", Selector::All.any(1)).power_off(victim());
    plan.act(flip("state-", offset, false)).restart(victim()).sleep_millis(1_000);
}

fn damage_service(builder: &mut PlanBuilder, plan: &mut Plan, rounds: u64) {
    use Engines::{Alternating, Disk, Memory};
    let mut own_rng = builder.separate_rng("one header");
    let is_ours = builder.supports(settings::DAMAGE_IS_UNREADABLE.name);
    let rng = &mut builder.rng;
    let knobs = &mut plan.knobs;
    knobs.engines = *rng.pick(&[Disk, Disk, Disk, Disk, Alternating, Memory]);
    (knobs.snapshot_bytes, knobs.buffer_bytes) = (Some(4_000), 16_000);
    // Otherwise a server that returns deposes the leader, whatever role the victim was to have.
    knobs.pre_vote |= builder.abilities.pre_vote && rng.chance(800_000);
    // A transfer takes about half a second, and several commits.
    (knobs.chunk, knobs.transfer_rate) = (*rng.pick(&[1 << 10, 4 << 10]), Some(60_000));
    // A server stops when it meets damage, and repairs its files at the next start.
    let restart = [(DurationRange::millis(300, 600), Action::Restart(it()))];
    plan.whenever(TriggerEvent::Crashed, SimDuration::ZERO, 1_000_000, restart);
    if builder.is_store {
        plan.clients.push(idle_client(Selector::All));
        (0..COLD_KEYS).for_each(|nth| set_cold_key(plan, nth, true));
    }
    for _ in 0..rounds {
        let group = let_servers_lag(rng, plan);
        if builder.is_store && rng.chance(200_000) {
            interrupt_transfers(rng, plan);
        }
        if plan.knobs.engines != Memory && rng.chance(700_000) {
            damage_pages(rng, plan);
            await_repair(plan, &group);
        }
        damage_visibly(rng, plan, 0);
        // At first, the victim may reach only servers that lag.
        if rng.chance(700_000) {
            plan.disconnect(ahead()).connect(behind()).sleep_millis(rng.below(2_500));
        }
        plan.act(Action::Heal).sleep_millis(rng.below(600));
        match rng.below(3) {
            0 => damage_visibly(rng, plan, 1),
            1 => _ = plan.power_off(group.clone().any(1)),
            _ => {}
        }
        await_repair(plan, &group);
    }
    if is_ours {
        damage_one_header(&mut own_rng, plan);
    }
}

fn set_cold_key(plan: &mut Plan, nth: u64, exists: bool) {
    let key = format!("cold{nth:02}");
    let value = format!("{nth:COLD_VALUE$}");
    let op = if exists { KvOp::Put { key, value } } else { KvOp::Delete { key } };
    plan.invoke(plan.clients.len() as u32, op);
}

/// The servers that are catching up are away for so long that they then need another snapshot.
fn interrupt_transfers(rng: &mut Rng, plan: &mut Plan) {
    plan.act(Action::Heal).sleep_millis(rng.in_range(300..=900)).disconnect(behind());
    set_cold_key(plan, rng.below(4), false);
    (COLD_KEYS - 3..COLD_KEYS).for_each(|nth| set_cold_key(plan, nth, true));
    plan.sleep_millis(3_000);
}

fn await_repair(plan: &mut Plan, group: &Selector) {
    let via = group.clone();
    let on = group.clone();
    plan.act(Action::Heal).then(Step::Agree { count: 1, size: 16, via, on, within: REPAIR });
}

/// Damage that shows only when a page is read. The victim then leads, and serves those that lag.
fn damage_pages(rng: &mut Rng, plan: &mut Plan) {
    if !plan.settings.contains_key(settings::DAMAGE_WHILE_SERVING.name) {
        plan.power_off(victim());
    }
    for _ in 0..rng.in_range(1..=3) {
        plan.act(flip("state-", rng.in_range(2 * PAGE..=40 * PAGE), false));
    }
    // If the start finds the damage, the victim must repair its state before it can vote.
    let of = ahead().or(victim()).or(behind());
    plan.restart(victim()).then(Step::WaitLeader { of, within: REPAIR }).sleep_millis(200);
    plan.act(Action::Transfer { to: victim() }).sleep_millis(100);
}

/// Damage that the next start notices. `nth` keeps a second flip from undoing the first.
fn damage_visibly(rng: &mut Rng, plan: &mut Plan, nth: u64) {
    let offset = in_seal(rng) / 2 * 2 + nth;
    plan.power_off(victim());
    let damages_log = rng.chance(400_000);
    if damages_log {
        // The last acknowledgements arrive. The trigger may restart the victim meanwhile.
        plan.sleep_millis(20).power_off(victim()).act(flip("log-", offset, true));
    }
    // This also ends the damage to pages, which could otherwise stop a server in a later round.
    for file in ["state-", "state.incoming"] {
        let offset = offset % SHORTEST_HEADER;
        plan.act(flip(file, offset, false)).act(flip(file, PAGE + offset, false));
    }
    if !damages_log {
        plan.act(flip("snap-", offset, false));
    }
    plan.restart(victim());
}
