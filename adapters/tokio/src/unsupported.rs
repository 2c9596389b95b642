//! Takes the place of the tests on a system where they cannot run. The user's code still compiles.

use crate::TokioService;
use sim_model::kit::Suite;

pub(crate) enum ServiceTest {}

impl ServiceTest {
    pub(crate) fn of<C>(_: TokioService<C>) -> ServiceTest {
        panic!(
            "a `TokioService` needs Linux with glibc on x86-64 or AArch64; on other systems, run \
             the test in a container"
        )
    }

    pub(crate) fn into_suite(self) -> Suite {
        match self {}
    }

    pub(crate) fn pass(&self, _: u64) {
        match *self {}
    }

    pub(crate) fn detect(&self, _: &str, _: u64) -> String {
        match *self {}
    }

    pub(crate) fn replay(&self, _: &str) {
        match *self {}
    }
}
