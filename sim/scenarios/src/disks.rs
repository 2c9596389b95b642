//! The runs in which clients fill the disks of a store, and other programs take space too.
//!
//! Meanwhile servers crash and fall behind. Then all restart, and a steady client reads, deletes
//! most keys and writes again. At last it deletes everything, and the files must shrink.

mod ring;

use crate::feature::{Aspect, Feature, Lab};
use crate::kv::load::Mix;
use crate::kv::{get, put};
use crate::shard::AdministratorSteps;
use crate::shard::transactions::add_transactions_across_shards;
use crate::shard::two_groups::{G2, G3, READER, WRITER, key_of, two_groups};
use crate::stage::command;
use labrpc::sim::{DiskConditions, SimDuration};
use labrpc::{Rng, settings};
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::builder::{PlanBuilder, size_between};
use sim_model::kit::dsl::idle_client;
use sim_model::plan::{Action, Engines, KvOp, Plan, Selector, Step};
use sim_model::{ClusterProcedure, Operator, OperatorCommand};

/// For a key/value store that minds the room on its disks.
pub(crate) const OF_STORE: Feature = Feature {
    name: "full-disks",
    about: "clients and other programs fill the disks, and deletes free up space",
    labs: &[Lab::Store],
    needs: |it| it.has_extended_ops,
    weight: 3,
    excludes: &[
        Aspect::Cluster,
        Aspect::Limits,
        Aspect::RareDecisions,
        Aspect::FreeSpace,
        Aspect::Operators,
    ],
    install: |builder, plan, _| *plan = fill_store(builder),
    ..Feature::FOCUS
};
pub(crate) const OF_SHARDS: Feature = Feature {
    name: "full-group",
    about: "the disks of a group fill, while shards move to it or away from it",
    labs: &[Lab::Shards],
    weight: 2,
    install: |builder, plan, _| *plan = fill_group(builder),
    ..OF_STORE
};
pub(crate) const OF_RING: Feature = Feature {
    name: "full-ring",
    about: "the disks of a ring fill, and deletes or a new server free up space",
    labs: &[Lab::Ring],
    needs: |it| it.supports(settings::RING_ENGINES.name),
    weight: 6,
    install: |builder, plan, _| *plan = ring::fill_ring(builder),
    ..OF_STORE
};

/// In bytes. The margin and the largest value are in the same ratio as on a real node.
const MARGIN: u64 = 16 << 10;
const LARGEST_VALUE: u64 = MARGIN / 4;
/// What the files of an empty store may take, in bytes: headers, sessions and a short log.
const EMPTY_STORE: u64 = 3 * MARGIN;
/// The time in which a store notices that it can shrink, and does so.
const QUIET_MILLIS: u64 = 8_000;
/// How long a client may take for all that it has been asked to do.
const PATIENCE_MILLIS: u64 = 600_000;
/// About the time that it takes to fill the disks and to restart the servers.
const FILLING: SimDuration = SimDuration::secs(15);

/// One run: the servers whose disks fill, and the keys that fill them.
struct Filling {
    rng: Rng,
    servers: Selector,
    capacity: u64,
    keys: Vec<String>,
    /// A client of a ring deletes only what it has read.
    reads_before_deletes: bool,
}

fn fill_store(builder: &mut PlanBuilder) -> Plan {
    let servers = *builder.rng.pick(&[1, 3, 3, 3]);
    let mut plan = builder.plan(servers);
    plan.clients = vec![idle_client(Selector::All); 3];
    plan.check_one_leader();
    let mut filling = Filling::new(builder, &mut plan, Selector::All);
    // The changes for watchers contain values, and deletes do not shrink them. A real node keeps a
    // quarter of the margin for each shard, and needs three times that besides two margins.
    plan.knobs.change_log_bytes = *builder.rng.pick(&[0, MARGIN / 4, 2 * MARGIN]) as u32;
    if filling.rng.chance(400_000) {
        filling.churn(&mut plan);
    }
    filling.fill(&mut plan, "");
    filling.make_room(&mut plan);
    filling.empty(&mut plan);
    plan
}

fn fill_group(builder: &mut PlanBuilder) -> Plan {
    let mut plan = two_groups(builder, 3);
    let mut filling = Filling::new(builder, &mut plan, Selector::Group(G2));
    plan.knobs.change_log_bytes = *builder.rng.pick(&[0, MARGIN / 4]) as u32;
    if builder.rng.chance(600_000) {
        // A scan would list the large values of the other clients, again and again.
        add_transactions_across_shards(builder, &mut plan, FILLING, Mix { scan: 0, ..Mix::ALL });
    }
    filling.fill(&mut plan, &format!("{{{}}}", key_of(0)));
    let after = filling.rng.in_range(3_000..=12_000);
    let backup = command(after, ClusterProcedure::Backup { partial: false });
    plan.operators.push(Operator { commands: vec![OperatorCommand { retries: 2, ..backup }] });
    match filling.rng.below(4) {
        0 => filling.make_room(&mut plan),
        3 => {
            let operator = filling.offer_a_shard(&mut plan);
            plan.operators.push(operator);
        }
        1 => {
            plan.assign(0, G3).sleep_millis(2 * QUIET_MILLIS);
            plan.invoke(READER, put(&key_of(1), "again"));
        }
        _ => {
            // The full group must not take this shard before it has room.
            let prefix = format!("{{{}}}", key_of(2));
            let value = "v".repeat(LARGEST_VALUE as usize);
            (0..6).for_each(|nth| {
                plan.invoke(READER, put(&format!("{prefix}{nth}"), &value));
            });
            plan.expect_done(READER, PATIENCE_MILLIS);
            plan.assign(2, G2).sleep_millis(2_000);
            filling.delete(&mut plan, filling.keys.len());
            plan.invoke(READER, get(&format!("{prefix}0")));
        }
    }
    plan.expect_done(READER, PATIENCE_MILLIS);
    plan
}

impl Filling {
    fn new(builder: &mut PlanBuilder, plan: &mut Plan, servers: Selector) -> Filling {
        let mut rng = builder.separate_rng("filling");
        let is_on_disk = rng.chance(500_000);
        if builder.ring.is_some() {
            plan.set(settings::RING_ENGINES.name, is_on_disk.into());
            let buffer_bytes = size_between(&mut rng, 8_000, 200_000);
            plan.set(settings::RING_BUFFER_BYTES.name, buffer_bytes);
        } else {
            let knobs = &mut plan.knobs;
            knobs.engines = if is_on_disk { Engines::Disk } else { Engines::Memory };
            // As on a real node, the log may be allowed to outgrow the disk.
            let most = *rng.pick(&[8_000, 8_000, 1 << 20]);
            knobs.snapshot_bytes = Some(size_between(&mut rng, most / 4, most) as u32);
            knobs.buffer_bytes = size_between(&mut rng, 8_000, 200_000) as u32;
            (knobs.snapshot_every, knobs.pre_vote, knobs.change_log_bytes) = (None, true, 0);
            knobs.operation_timeout = SimDuration::secs(8);
        }
        let segment_bytes = size_between(&mut rng, 256, MARGIN / 16);
        plan.set(settings::ENGINE_SEGMENT_BYTES.name, segment_bytes);
        plan.set(settings::ENGINE_NODE_BYTES.name, size_between(&mut rng, 64, 400));
        plan.set(settings::ROOM_MARGIN_BYTES.name, MARGIN);
        plan.set(settings::DISK_ROOM_LEFT.name, rng.in_range(MARGIN / 2..=2 * MARGIN));
        plan.set(settings::STEADY_CLIENT.name, READER.into());
        plan.set(settings::REPAIR_NEEDS_DAMAGE.name, 1);
        plan.set(settings::EXPECT_REST.name, 1);
        if rng.chance(500_000) {
            plan.set(settings::ROOM_RACES.name, rng.in_range(5_000..=50_000));
        }
        let capacity = rng.in_range(8 * MARGIN..=14 * MARGIN);
        plan.sampled.push(format!("disks of {capacity} bytes"));
        Filling {
            rng,
            servers,
            capacity,
            keys: Vec::new(),
            reads_before_deletes: builder.ring.is_some(),
        }
    }

    fn resize(&self, plan: &mut Plan, who: Selector, capacity: u64) {
        let conditions = DiskConditions { capacity: Some(capacity), ..plan.disk.clone() };
        plan.act(Action::Disk { who, conditions });
    }

    /// Offers about as many bytes as a disk has, in several rounds with one fault each.
    fn fill(&mut self, plan: &mut Plan, prefix: &str) {
        const ROUNDS: u64 = 5;
        self.resize(plan, self.servers.clone(), self.capacity);
        let largest = size_between(&mut self.rng, 1_500, LARGEST_VALUE);
        let overwrites = *self.rng.pick(&[0, 0, 300_000]);
        for _ in 0..ROUNDS {
            self.disturb(plan);
            let mut bytes = 0;
            while bytes < self.capacity / ROUNDS {
                let size = self.rng.in_range(20..=largest);
                let key = match self.keys.is_empty() || !self.rng.chance(overwrites) {
                    true => self.new_key(prefix),
                    false => self.rng.pick(&self.keys).clone(),
                };
                plan.invoke(WRITER, put(&key, &"v".repeat(size as usize)));
                bytes += size;
            }
            plan.sleep_millis(self.rng.below(2_500));
            plan.act(Action::Heal).restart(self.servers.clone());
            self.resize(plan, self.servers.clone(), self.capacity);
            plan.expect_done(WRITER, PATIENCE_MILLIS);
        }
        plan.power_off(self.servers.clone()).restart(self.servers.clone()).sleep_millis(3_000);
    }

    /// Clients write and delete a few keys, while other programs take the room for checkpoints
    /// again and again. Servers then start from files that such times have left.
    fn churn(&mut self, plan: &mut Plan) {
        plan.sampled.push("other programs take room and return it many times".into());
        plan.disk.sync.max = SimDuration::millis(*self.rng.pick(&[1, 10]));
        for _ in 0..6 {
            let key = self.new_key("");
            plan.invoke(WRITER, put(&key, &"v".repeat(LARGEST_VALUE as usize)));
        }
        plan.expect_done(WRITER, PATIENCE_MILLIS);
        let keys = [(); 4].map(|()| self.new_key(""));
        for _ in 0..8 {
            for capacity in [self.capacity, 0] {
                for (key, client) in keys.iter().zip([1, WRITER].into_iter().cycle()) {
                    let value = "v".repeat(self.rng.in_range(20..=1_500) as usize);
                    let delete = KvOp::Delete { key: key.clone() };
                    plan.invoke(client, get(key));
                    plan.invoke(client, if capacity == 0 { delete } else { put(key, &value) });
                }
                self.resize(plan, self.servers.clone(), capacity);
                plan.sleep_millis(self.rng.in_range(5..=700));
                if self.rng.chance(500_000) {
                    plan.power_off(self.servers.clone().any(1)).restart(self.servers.clone());
                }
            }
        }
        self.resize(plan, self.servers.clone(), self.capacity);
        plan.expect_done(1, PATIENCE_MILLIS);
    }

    /// The keys are in no order, so that deletes hit all parts of a file.
    fn new_key(&mut self, prefix: &str) -> String {
        let key = format!("{prefix}{:02}.{}", self.rng.below(100), self.keys.len());
        self.keys.push(key.clone());
        key
    }

    fn disturb(&mut self, plan: &mut Plan) {
        let one = self.servers.clone().any(1);
        match self.rng.below(7) {
            0 => _ = plan.disconnect(one),
            1 => _ = plan.power_off(one),
            2 => self.resize(plan, one, 0),
            3 => self.resize(plan, self.servers.clone(), 0),
            _ => {}
        }
    }

    /// Reads and deletes the first keys.
    fn delete(&mut self, plan: &mut Plan, count: usize) {
        for (nth, key) in Vec::from_iter(self.keys.drain(..count)).into_iter().enumerate() {
            if self.reads_before_deletes || nth < 3 {
                plan.invoke(READER, get(&key));
            }
            plan.invoke(READER, KvOp::Delete { key });
        }
        plan.expect_done(READER, PATIENCE_MILLIS);
        plan.sleep_millis(QUIET_MILLIS);
    }

    /// An operator moves a shard to the group, which may or may not have room for it. Whatever the
    /// command decides, the shard must be available afterwards.
    fn offer_a_shard(&mut self, plan: &mut Plan) -> Operator {
        // The clients have finished by then.
        const AT: SimDuration = SimDuration::secs(45);
        let deleted = self.rng.below(self.keys.len() as u64 / 2);
        self.delete(plan, deleted as usize);
        let prefix = format!("{{{}}}", key_of(2));
        let value = "v".repeat(LARGEST_VALUE as usize);
        for nth in 0..self.rng.in_range(1..=10) {
            plan.invoke(READER, put(&format!("{prefix}{nth}"), &value));
        }
        plan.sleep(AT);
        plan.invoke(READER, get(&format!("{prefix}0")));
        let run = ClusterProcedure::Move { shard: 2, group: G2, force: false };
        Operator { commands: vec![OperatorCommand::new(AT, run.into())] }
    }

    /// Deletes every second key, or the first ones. The store has accepted mostly those.
    fn make_room(&mut self, plan: &mut Plan) {
        let key = self.keys.last().cloned().unwrap_or_default();
        let mut count = self.keys.len() * 4 / 5;
        // The disk engine needs a third of its file to be unused. Beside many changes for watchers,
        // half of the keys are less than that.
        let has_few_changes = u64::from(plan.knobs.change_log_bytes) <= MARGIN / 4;
        if self.rng.chance(500_000) && has_few_changes {
            let with_parity = |first| self.keys.iter().skip(first).step_by(2).cloned();
            self.keys = with_parity(0).chain(with_parity(1)).collect();
            count = self.keys.len().div_ceil(2);
        }
        self.delete(plan, count);
        plan.invoke(READER, put(&key, "again"));
    }

    fn empty(&mut self, plan: &mut Plan) {
        self.delete(plan, self.keys.len());
        let on = self.servers.clone();
        let within = SimDuration::secs(20);
        let at_most = EMPTY_STORE + 2 * u64::from(plan.knobs.change_log_bytes);
        plan.then(Step::ExpectDiskUsage { on, at_most, within });
    }
}
