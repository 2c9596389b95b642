//! Whether the shards had moved when a command said so.

use labrpc::{Event, ShardChange};
use sim_model::ClusterProcedure;
use std::collections::BTreeMap;

/// For each shard, the latest configuration in which it has reached a new owner.
type ShardArrivals = BTreeMap<u32, u64>;

#[derive(Default)]
pub(super) struct Handovers {
    /// The owners in each configuration that a group has adopted.
    owners: BTreeMap<u64, Vec<Option<u64>>>,
    arrivals: ShardArrivals,
    /// The successes whose configurations no group has adopted yet, with the arrivals by then.
    claims: Vec<(ClusterProcedure, u64, ShardArrivals)>,
}

impl Handovers {
    pub(super) fn event(&mut self, event: &Event) -> Result<(), String> {
        match event {
            Event::ConfigAdopted { config, owners, .. } => {
                self.owners.insert(*config, owners.clone());
            }
            Event::Shard {
                shard,
                config,
                change: ShardChange::Created | ShardChange::Installed { .. },
                ..
            } => _ = self.arrivals.insert(*shard, *config),
            _ => {}
        }
        self.judge_claims()
    }

    pub(super) fn claim(&mut self, procedure: ClusterProcedure, config: u64) -> Result<(), String> {
        self.claims.push((procedure, config, self.arrivals.clone()));
        self.judge_claims()
    }

    fn judge_claims(&mut self) -> Result<(), String> {
        for (procedure, config, arrivals) in std::mem::take(&mut self.claims) {
            let Some(owners) = self.owners.get(&config) else {
                self.claims.push((procedure, config, arrivals));
                continue;
            };
            for shard in 0..owners.len() as u32 {
                let needed = self.needed_arrival(&procedure, config, shard);
                if needed.is_some() && arrivals.get(&shard) < needed.as_ref() {
                    return Err(format!(
                        "`{procedure}` has reported success for configuration {config} before shard \
                         {shard} reached its owner"
                    ));
                }
            }
        }
        Ok(())
    }

    /// The shard must have reached an owner in this configuration or a later one.
    fn needed_arrival(&self, procedure: &ClusterProcedure, config: u64, shard: u32) -> Option<u64> {
        let history = || self.owners.range(..=config).rev();
        let owns =
            |group: u32, owners: &[Option<u64>]| owners[shard as usize] == Some(group.into());
        let since = |group| history().take_while(|(_, it)| owns(group, it)).last().map(|it| *it.0);
        match *procedure {
            ClusterProcedure::Join { group, .. } => since(group),
            ClusterProcedure::Move { shard: moved, group, .. } if moved == shard => since(group),
            ClusterProcedure::Leave { group, .. } => {
                history().find(|(_, it)| owns(group, it)).map(|(last, _)| last + 1)
            }
            _ => None,
        }
    }
}
