//! The name of a run.

use serde::{Deserialize, Serialize};
use sim_model::kit::{Scenario, Suite};
use sim_model::plan::Plan;

/// A run to execute.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Job {
    /// The name of the suite.
    pub suite: String,
    /// The name of the scenario.
    pub scenario: String,
    /// The seed.
    pub seed: u64,
    /// The name of the bug to plant.
    #[serde(default)]
    pub bug: Option<String>,
    /// The names of the checks to disable.
    #[serde(default)]
    pub disabled_checks: Vec<String>,
}

impl Job {
    /// The job with the name and the options of a plan.
    pub fn of(plan: &Plan) -> Job {
        Job {
            suite: plan.suite.clone(),
            scenario: plan.scenario.clone(),
            seed: plan.seed,
            bug: plan.bug.clone(),
            disabled_checks: plan.disabled_checks.clone(),
        }
    }

    /// The suite and the scenario of the job. `None` if `suites` lacks either.
    pub fn find<'a>(&self, suites: &'a [Suite]) -> Option<(&'a Suite, &'a Scenario)> {
        let suite = suites.iter().find(|suite| suite.name == self.suite)?;
        Some((suite, suite.scenario(&self.scenario)?))
    }

    /// The plan of the run.
    ///
    /// # Panics
    /// If the suites have no such scenario.
    pub fn plan(&self, suites: &[Suite]) -> Plan {
        let (suite, scenario) = self.find(suites).expect("the suites have the scenario of the job");
        let mut plan = suite.plan(scenario, self.seed, self.bug.as_deref());
        plan.disabled_checks = self.disabled_checks.clone();
        plan
    }
}
