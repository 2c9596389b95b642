//! Clerks that lie about their puts. Each has a linearizable history, and must fail all the same.

use futures::future::BoxFuture;
use shardlab_labs::Submission;
use shardlab_labs::kv::{KvClerk, PutError, Version};
use sim::runner::Record;
use sim::testing::execute_plan;

const ERRORS: [PutError; 3] = [PutError::NoKey, PutError::Version, PutError::Maybe];

/// Answers each put from version `FROM` on with an error, after `READS` calls that change nothing.
struct LyingClerk<const ERROR: usize, const FROM: u64, const READS: u32>(Box<dyn KvClerk>);

impl<const ERROR: usize, const FROM: u64, const READS: u32> KvClerk
    for LyingClerk<ERROR, FROM, READS>
{
    fn get<'a>(&'a mut self, key: &'a str) -> BoxFuture<'a, Option<(String, Version)>> {
        self.0.get(key)
    }

    fn put<'a>(
        &'a mut self,
        key: &'a str,
        value: &'a str,
        version: Version,
    ) -> BoxFuture<'a, Result<(), PutError>> {
        Box::pin(async move {
            if version < FROM {
                return self.0.put(key, value, version).await;
            }
            for _ in 0..READS {
                self.0.get(key).await;
            }
            Err(ERRORS[ERROR])
        })
    }
}

fn lying<const ERROR: usize, const FROM: u64, const READS: u32>() -> Submission {
    Submission {
        single_kv_clerk: |env, server| {
            let honest = (solution::submission().single_kv_clerk)(env, server);
            Box::new(LyingClerk::<ERROR, FROM, READS>(honest))
        },
        replicated_kv_clerk: |env, servers| {
            let honest = (solution::submission().replicated_kv_clerk)(env, servers);
            Box::new(LyingClerk::<ERROR, FROM, READS>(honest))
        },
        ..solution::submission()
    }
}

#[test]
fn a_clerk_that_only_returns_errors_is_refuted() {
    let cases = [
        (lying::<0, 0, 0>(), "2-unreliable-net", "version 0 creates a key"),
        (lying::<0, 1, 0>(), "2-unreliable-net", "the key already had version 1"),
        (lying::<1, 0, 0>(), "2-unreliable-net", "no other put has replaced it"),
        (lying::<2, 0, 2>(), "2-reliable-put", "no message was lost"),
        (lying::<2, 0, 0>(), "2-unreliable-net", "has not sent it twice"),
        (lying::<2, 0, 2>(), "2-unreliable-net", "read this version afterwards"),
        (lying::<2, 0, 2>(), "4b-basic", "no other put has replaced it"),
    ];
    for (submission, name, reason) in cases {
        let suites = tester::suites(submission);
        let suite = suites.iter().find(|suite| suite.scenario(name).is_some()).unwrap();
        let plan = suite.plan(suite.scenario(name).unwrap(), 0, None);
        let report = execute_plan(&suite.system, &plan, Record::Nothing);
        let violation = report.violation().expect(reason);
        assert_eq!(violation.check, "error-justified", "{reason}");
        assert!(violation.detail.contains(reason), "{}", violation.detail);
    }
}
