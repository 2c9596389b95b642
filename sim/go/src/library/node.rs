//! The compiled node, and what a run does with it.

use bytes::Bytes;
use sim::UserProgram;
use sim::prelude::*;
use sim_wasm::{DATA_RACE, ProgramProbes};
use sim_wasm::{GUEST_CHECKS, GuestChannel, GuestInput, GuestModule, GuestSetup};

/// An adapter's Go program, with one version of the library.
#[derive(Clone)]
pub struct LibraryNode {
    pub(crate) module: GuestModule,
    pub(crate) probes: Option<ProgramProbes>,
    pub(crate) tags: Vec<String>,
}

impl LibraryNode {
    /// Whether this version has one of the library's `tags`.
    pub fn has(&self, tag: &str) -> bool {
        self.tags.iter().any(|it| it == tag)
    }

    /// The hash of the module.
    pub fn hash(&self) -> &str {
        self.module.hash()
    }

    /// The probes, if the user has asked for them.
    pub fn program(&self) -> Option<&dyn UserProgram> {
        Some(self.probes.as_ref()?)
    }

    /// Lists the checks that the host makes.
    pub fn checker(&self) -> Box<dyn RunChecker> {
        Box::new(HostChecks { has_probes: self.probes.is_some() })
    }

    /// Runs the program for one boot, with these variables. If it ends, the run fails.
    pub fn spawn(
        self,
        (env, setup): (&Env, &PeerSetup),
        environment: Vec<String>,
        input: GuestInput,
        receive: impl Fn(Bytes) + Send + 'static,
    ) {
        let (name, channel) = (env.id().to_string(), GuestChannel::Frames);
        let guest = GuestSetup { name, environment, channel, input, ..GuestSetup::default() };
        let receive = move |message| {
            receive(message);
            Ok(())
        };
        let (node, observer) = (env.clone(), setup.observer.clone());
        env.spawn(async move {
            let failure = match self.probes.map(|it| it.of_boot(observer.clone())) {
                Some(probes) => self.module.run_with_probes(node, (guest, probes), receive).await,
                None => self.module.run(node, guest, receive).await,
            };
            observer.violate(failure.check, failure.detail);
        });
    }
}

struct HostChecks {
    has_probes: bool,
}

impl RunChecker for HostChecks {
    fn checks(&self) -> Vec<&'static CheckInfo> {
        GUEST_CHECKS.into_iter().chain(self.has_probes.then_some(DATA_RACE)).collect()
    }

    fn observe(&mut self, _: Time, _: &Observed<'_>, _: &View<'_>, _: &mut CheckFailures) {}
}
