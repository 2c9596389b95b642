//! The modules of a checkout. Each is built when a command first needs it.

use crate::build::CheckoutBuild;
use crate::checkout::{CheckoutSources, GoCheckout};
use crate::labs::Lab;
use crate::overlay;
use labrpc::lock;
use serde::{Deserialize, Serialize};
use sim::LockPlace;
use sim::prelude::{Kind, MessageClass};
use sim_wasm::GuestModule;
use std::collections::BTreeMap;
use std::sync::{Mutex, OnceLock};

pub(crate) const GUEST: &str = "go-labs";

/// The kind of a call whose handler the source does not show.
const OTHER: Kind = Kind::new("call");

#[derive(Clone, Serialize, Deserialize)]
struct ModuleFacts {
    hash: String,
    /// `None` if the module has no probes.
    locks: Option<Vec<LockPlace>>,
}

/// A checkout with its modules. It lasts as long as the process, because kinds and bugs need static
/// names.
pub(crate) struct GoProgram {
    pub(crate) checkout: &'static GoCheckout,
    /// A worker has none. It must test the code of its parent, even if the user has edited it.
    sources: Option<CheckoutSources>,
    facts: Mutex<BTreeMap<Lab, ModuleFacts>>,
    /// Of the labs that do not build.
    errors: Mutex<BTreeMap<Lab, String>>,
    modules: [OnceLock<(GuestModule, ModuleFacts)>; Lab::Shards as usize + 1],
    /// Raft's calls for votes, snapshots and entries. A wrong guess only misdirects a fault.
    kinds: [Vec<Kind>; 3],
}

/// One part of a lab, such as 3A.
#[derive(Clone, Copy)]
pub(crate) struct GoPart {
    pub(crate) name: &'static str,
    pub(crate) lab: Lab,
    pub(crate) program: &'static GoProgram,
    pub(crate) checkout: &'static GoCheckout,
}

impl GoPart {
    pub(crate) fn module(&self) -> Option<&'static GuestModule> {
        self.program.module(self.lab)
    }
}

impl GoProgram {
    pub(crate) fn new(
        checkout: GoCheckout,
        sources: Option<CheckoutSources>,
    ) -> &'static GoProgram {
        let checkout: &GoCheckout = Box::leak(checkout.into());
        let mut kinds = [vec![], vec![], vec![]];
        for name in checkout.handlers.keys().filter(|name| !name.contains('.')) {
            let words = [["vote", "elect"], ["snap", "install"]];
            let class =
                words.iter().position(|it| it.iter().any(|it| name.to_lowercase().contains(it)));
            kinds[class.unwrap_or(2)].push(Kind::new(name));
        }
        let (facts, errors, modules) = Default::default();
        Box::leak(GoProgram { checkout, sources, facts, errors, modules, kinds }.into())
    }

    /// What a worker needs for [`of_parent`](Self::of_parent).
    pub(crate) fn handover(&self) -> String {
        serde_json::json!([self.checkout, *lock(&self.facts)]).to_string()
    }

    pub(crate) fn of_parent(handover: &str) -> Result<&'static GoProgram, String> {
        let (checkout, all): (_, BTreeMap<Lab, ModuleFacts>) =
            serde_json::from_str(handover).expect("`handover` wrote it");
        let program = GoProgram::new(checkout, None);
        for (lab, facts) in all {
            _ = program.modules[lab as usize].set((GuestModule::of_parent(&facts.hash)?, facts));
        }
        Ok(program)
    }

    pub(crate) fn build(&self, lab: Lab) -> Result<(), String> {
        // A second thread waits here for the module of the first.
        let mut all = lock(&self.facts);
        let Some(sources) = self.sources.as_ref().filter(|_| !all.contains_key(&lab)) else {
            return Ok(());
        };
        let mut errors = lock(&self.errors);
        errors.get(&lab).cloned().map_or(Ok(()), Err)?;
        let built = overlay::build_of(lab, self.checkout, sources).and_then(CheckoutBuild::run);
        let (module, locks) = built.inspect_err(|why| _ = errors.insert(lab, why.clone()))?;
        let module = GuestModule::compile(&module)?;
        let facts = ModuleFacts { hash: module.hash().into(), locks };
        _ = self.modules[lab as usize].set((module, facts.clone()));
        all.insert(lab, facts);
        drop(all);
        sim::replace_handover(GUEST, &self.handover());
        Ok(())
    }

    /// `None` until it is built.
    pub(crate) fn module(&self, lab: Lab) -> Option<&GuestModule> {
        self.modules[lab as usize].get().map(|(module, _)| module)
    }

    /// `None` if the module has no probes.
    pub(crate) fn locks(&self, lab: Lab) -> Option<&[LockPlace]> {
        self.modules[lab as usize].get()?.1.locks.as_deref()
    }

    pub(crate) fn kinds(&self, class: MessageClass) -> &[Kind] {
        match class {
            MessageClass::VoteRequest | MessageClass::VoteReply => &self.kinds[0],
            MessageClass::Install | MessageClass::InstallReply => &self.kinds[1],
            MessageClass::Append | MessageClass::AppendReply => &self.kinds[2],
            _ => &[],
        }
    }

    /// The kind of a request to a server whose service, if it has one, is in this package.
    pub(crate) fn kind_of(&self, request: &[u8], package: Option<&str>) -> Kind {
        let name = String::from_utf8_lossy(split_request(request).0);
        let (receiver, method) = name.rsplit_once('.').unwrap_or_default();
        let of_service = package.filter(|_| receiver != "Raft").map(|it| format!("{it}.{method}"));
        let known = self.checkout.handlers.get_key_value(of_service.as_deref().unwrap_or(method));
        known.map_or(OTHER, |(name, _)| Kind::new(name))
    }
}

/// A request is a line with its method, and its arguments.
pub(crate) fn split_request(request: &[u8]) -> (&[u8], &[u8]) {
    let mut parts = request.splitn(2, |byte| *byte == b'\n');
    (parts.next().unwrap_or_default(), parts.next().unwrap_or_default())
}
