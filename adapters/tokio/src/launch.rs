//! The ways to run a service.

use crate::service::TokioService;
use crate::testing::ServiceTest;
use sim_model::kit::Suite;
use sim_streams::{APPEND, GET, PUT, STORE_CALLS};

impl<C: Clone + Send + 'static> TokioService<C> {
    /// The scenarios, for `sim::cli::main`.
    ///
    /// # Panics
    /// If the operations leave nothing to check.
    pub fn suite(self) -> Suite {
        self.into_test().into_suite()
    }

    fn into_test(self) -> ServiceTest {
        let TokioService { name, workload, .. } = &self;
        let has = |name: &str| workload.operations.contains_key(name);
        let is_store = workload.operations.is_empty() || STORE_CALLS.into_iter().any(has);
        assert!(
            !is_store || (has(GET) && (has(PUT) || has(APPEND))),
            "no result of `{name}` would be checked; it needs `get`, and `put` or `append`"
        );
        let (quorum, servers) = (workload.quorum(), workload.nodes);
        assert!(quorum <= servers, "`quorum` is {quorum}, but `servers` is {servers}");
        workload.check_targets().unwrap_or_else(|why| panic!("{why}"));
        ServiceTest::of(self)
    }

    /// Runs the service without faults, and then under mixed faults and with failing disks for this
    /// many seeds. `SHARDLAB_SEEDS` selects other seeds. A pass prints how many operations and
    /// faults the runs had.
    ///
    /// # Panics
    /// With the report of the first run that fails. Its plan, a shrunk plan and a page are then in
    /// the directory `failures`. It also panics if two runs of the first seed differ, or if almost
    /// no operation succeeds in most runs.
    #[track_caller]
    pub fn test(self, seeds: u64) {
        self.into_test().pass(seeds);
    }

    /// Like [`test`](Self::test) with a planted bug. Returns the report of the failure.
    ///
    /// # Panics
    /// If no run fails, if the run also fails without the bug, or if there is no such bug.
    #[track_caller]
    pub fn detect(self, bug: &str, seeds: u64) -> String {
        assert!(self.bugs.iter().any(|it| it.name == bug), "declare `{bug}` with `bug` first");
        self.into_test().detect(bug, seeds)
    }

    /// Runs a saved plan, given as JSON.
    ///
    /// # Panics
    /// With a report if the run fails, or if the plan does not fit the service.
    #[track_caller]
    pub fn replay(self, plan: &str) {
        self.into_test().replay(plan);
    }
}
