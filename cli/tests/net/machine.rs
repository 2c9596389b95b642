//! Decides which tests may use the machine at the same time. A test that waits keeps later ones
//! out.

use labrpc::lock;
use std::sync::{Condvar, Mutex};

/// The tests that may run beside a test.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Company {
    /// Most tests, whose timeouts allow for a busy machine.
    Clusters,
    /// A write to a ring fails after one second, and small rings cause little load.
    Rings,
    /// A torture test starts a dozen processes.
    Alone,
}

/// Held by the test that is next.
static ENTRANCE: Mutex<()> = Mutex::new(());
/// One element for each running test. All are equal.
static RUNNING: Mutex<Vec<Company>> = Mutex::new(Vec::new());
static HAS_LEFT: Condvar = Condvar::new();

/// A test's right to run.
pub struct MachineLock(());

/// Waits until only tests of this company run.
pub fn lock_machine(company: Company) -> MachineLock {
    let _next = lock(&ENTRANCE);
    let disturbs = |other: &Company| *other != company || company == Company::Alone;
    let running = HAS_LEFT.wait_while(lock(&RUNNING), |running| running.iter().any(disturbs));
    running.unwrap().push(company);
    MachineLock(())
}

impl Drop for MachineLock {
    fn drop(&mut self) {
        lock(&RUNNING).pop();
        HAS_LEFT.notify_all();
    }
}
