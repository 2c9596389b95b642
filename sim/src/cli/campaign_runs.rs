//! Creates the runs of a campaign one by one.

use super::Usage;
use crate::campaign::{Job, Partition};
use std::ops::Range;

/// The maximum number of runs in a campaign. More would take thousands of years.
const MOST: u64 = 1_000_000_000_000_000;

/// The runs of a campaign: all scenarios for the first seed, then all scenarios for the next. So a
/// campaign that is cut short has usually run every scenario.
pub struct CampaignRuns {
    /// The suite and the name of each scenario.
    chosen: Vec<(&'static str, &'static str)>,
    /// The runs of one round, each with its position in `chosen`, and with the number of seeds that
    /// its scenario has in a round and its own place among them.
    round: Vec<(usize, u64, u64)>,
    first_seed: u64,
    /// The runs that follow the last common seed, each with its position in `chosen` and its seed.
    further: Vec<(usize, u64)>,
    /// The number of runs in all partitions.
    all: u64,
    partition: Partition,
    bug: Option<String>,
    disabled_checks: Vec<String>,
}

impl CampaignRuns {
    /// With a pace of *n*, a scenario runs *n* seeds for each of the `seeds`.
    pub fn of(
        chosen: Vec<(&'static str, &'static str)>,
        paces: &[u64],
        seeds: Range<u64>,
        partition: Option<Partition>,
        bug: Option<String>,
        disabled_checks: Vec<String>,
    ) -> Result<CampaignRuns, Usage> {
        let runs = |(position, &pace)| (0..pace).map(move |place| (position, pace, place));
        let round = Vec::from_iter(paces.iter().enumerate().flat_map(runs));
        let all =
            (seeds.end - seeds.start).checked_mul(round.len() as u64).filter(|all| *all <= MOST);
        let Some(all) = all else {
            return Err(Usage(format!("the campaign has more than {MOST} runs; use fewer seeds")));
        };
        let partition = partition.unwrap_or_default();
        let (first_seed, further) = (seeds.start, Vec::new());
        Ok(CampaignRuns {
            chosen,
            round,
            first_seed,
            further,
            all,
            partition,
            bug,
            disabled_checks,
        })
    }

    /// Adds seeds for the chosen scenario at this position.
    pub fn add_seeds(&mut self, position: usize, seeds: Range<u64>) {
        self.all += seeds.end.saturating_sub(seeds.start);
        self.further.extend(seeds.map(|seed| (position, seed)));
    }

    /// The number of runs after which each scenario has had its next seed.
    pub fn runs_in_round(&self) -> u64 {
        self.round.len() as u64
    }

    /// The number of runs in this partition.
    pub fn count(&self) -> u64 {
        self.partition.count(self.all)
    }

    pub fn iter(&self) -> impl Iterator<Item = Job> {
        (0..self.count()).map(|nth| self.job(self.partition.nth(nth)))
    }

    fn job(&self, nth: u64) -> Job {
        let count = self.runs_in_round();
        let (position, seed) = match nth.checked_sub(self.all - self.further.len() as u64) {
            Some(nth) => self.further[nth as usize],
            None => {
                let (position, pace, place) = self.round[(nth % count) as usize];
                (position, self.first_seed + nth / count * pace + place)
            }
        };
        let (suite, scenario) = self.chosen[position];
        Job {
            suite: suite.into(),
            scenario: scenario.into(),
            seed,
            bug: self.bug.clone(),
            disabled_checks: self.disabled_checks.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn jobs(partition: Partition) -> CampaignRuns {
        let chosen = vec![("raft", "one"), ("raft", "two"), ("other", "three")];
        let seeds = u64::MAX - 4..u64::MAX;
        CampaignRuns::of(chosen, &[1; 3], seeds, Some(partition), None, Vec::new()).ok().unwrap()
    }

    fn listed(jobs: &CampaignRuns) -> Vec<(u64, String)> {
        jobs.iter().map(|job| (job.seed, job.scenario)).collect()
    }

    #[test]
    fn the_partitions_together_contain_each_run_once() {
        let whole = listed(&jobs(Partition::default()));
        for of in [1, 5, 12, 40] {
            let parts: Vec<CampaignRuns> = (1..=of)
                .map(|index| jobs(Partition::new(index, of).expect("it is a partition")))
                .collect();
            let mut union: Vec<_> = parts.iter().flat_map(listed).collect();
            union.sort();
            let mut all = whole.clone();
            all.sort();
            assert_eq!(union, all, "{of} partitions");
            assert_eq!(parts.iter().map(CampaignRuns::count).sum::<u64>(), 12, "{of} partitions");
        }
    }

    #[test]
    fn each_scenario_goes_through_its_seeds_at_its_own_pace() {
        let chosen = vec![("raft", "a"), ("other", "b")];
        let runs = CampaignRuns::of(chosen, &[2, 1], 0..2, None, None, Vec::new()).ok().unwrap();
        let listed = Vec::from_iter(runs.iter().map(|it| format!("{}{}", it.scenario, it.seed)));
        assert_eq!(listed, ["a0", "a1", "b0", "a2", "a3", "b1"]);
    }

    #[test]
    fn all_scenarios_run_for_a_seed_before_the_next_seed() {
        let listed = listed(&jobs(Partition::default()));
        let expected = [
            (u64::MAX - 4, "one"),
            (u64::MAX - 4, "two"),
            (u64::MAX - 4, "three"),
            (u64::MAX - 3, "one"),
        ];
        assert_eq!(listed[..4], expected.map(|(seed, scenario)| (seed, scenario.to_string())));
        assert_eq!(listed.last(), Some(&(u64::MAX - 1, "three".to_string())));
    }
}
