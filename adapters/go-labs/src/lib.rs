//! Runs a checkout of the Go labs of MIT 6.5840 in the laboratory, and changes no file of it.
//!
//! The compiler sees our packages in `go/` in place of the course's. Each server is an instance of
//! the resulting module. `docs/how-to/debug-the-go-labs.md` is the guide.
//!
//! * `checkout` and `imports` learn from the `files` how to build the module, and `build` does so;
//! * `system` and `plans` make the suites, and `lessons` has their words;
//! * `server` is one boot of a server, with its `calls` and its `persister`; `gob` shows messages.

mod build;
mod calls;
mod checkout;
mod files;
mod gob;
mod imports;
mod lessons;
mod persister;
mod plans;
mod program;
mod server;
mod system;

use checkout::GoCheckout;
use sim::scenario::Suite;
use sim_wasm::GuestModule;
use std::path::Path;

const GUEST: &str = "go-labs";

/// Builds the checkout, and returns the suites 3A to 3D for it. Workers and printed commands of
/// this process then use the same checkout.
///
/// Their plans delay no goroutine at a lock, because a `Plan` cannot hold such a fault.
///
/// # Errors
/// A message for the user.
pub fn select(directory: &Path) -> Result<Vec<Suite>, String> {
    select_suites(directory, false)
}

/// For the packages of shardlab. These items may change in any release.
#[doc(hidden)]
pub mod internal {
    /// Like [`select`](crate::select), with the delays at locks that the command has.
    ///
    /// # Errors
    /// A message for the user.
    pub fn select_with_delays(directory: &std::path::Path) -> Result<Vec<crate::Suite>, String> {
        crate::select_suites(directory, true)
    }
}

fn select_suites(directory: &Path, has_delays: bool) -> Result<Vec<Suite>, String> {
    let (mut checkout, build) = GoCheckout::read(directory)?;
    let (module, locks) = build.run()?;
    checkout.has_probes = locks.is_some();
    checkout.locks = locks.filter(|_| has_delays).unwrap_or_default();
    let module = GuestModule::compile(&module)?;
    let options = format!("--go {}", userio::path::quoted(directory));
    let handover = serde_json::json!([module.hash(), checkout]).to_string();
    sim::campaign::select_guest(GUEST, &options, &handover);
    Ok(system::suites(checkout, &module))
}

/// The suites, if this process is a worker of a parent that has called [`select`].
pub fn suites_of_worker() -> Option<Result<Vec<Suite>, String>> {
    let handover = sim::campaign::guest_of_worker(GUEST)?;
    let (hash, checkout): (String, _) = serde_json::from_str(&handover).expect("`select` wrote it");
    Some(GuestModule::of_parent(&hash).map(|module| system::suites(checkout, &module)))
}
