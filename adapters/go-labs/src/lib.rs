//! Runs a checkout of the Go labs of MIT 6.5840 in the laboratory, and changes no file of it.
//!
//! The compiler sees our packages in `go/` in place of the course's. Each server is an instance of
//! the resulting module. `docs/how-to/debug-the-go-labs.md` is the guide.
//!
//! * `checkout` builds the module; `system` and `plans` make the suites; `lessons` has their words;
//! * `server` is one boot of a server, with its `calls` and its `persister`; `gob` shows messages.

mod calls;
mod checkout;
mod gob;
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
/// # Errors
/// A message for the user.
pub fn select(directory: &Path) -> Result<Vec<Suite>, String> {
    let (checkout, build) = GoCheckout::read(directory)?;
    let module = GuestModule::compile(&checkout::build_module(build)?)?;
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
