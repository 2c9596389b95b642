//! The host's end of the Go package `probe`: races, delays at locks, and changes of fields.

use super::GuestHost;
use super::goroutines::HeldLock;
use super::imports::{OWN, parts};
use labrpc::inspection::{Field, StateMark, StateOrigin};
use labrpc::lock;
use sim_model::checks::CheckInfo;
use sim_model::system::ServiceObserver;
use sim_model::{CodeAct, CodeEvent, CodeRemark, LockPlace};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use wasmtime::{Caller, Linker, Result};

/// Two goroutines have used a variable without an order between them.
pub const DATA_RACE: &CheckInfo = &CheckInfo::external(
    "data-race",
    "If two goroutines use a variable and one of them writes it, a lock, a channel or another \
     synchronization orders the two accesses",
    "The Go Memory Model",
    "Both lines must hold the same lock, and `RLock` is not enough for a write. To see the other \
     failures first, add `--disable data-race`.",
);

/// A place in the code, and what stands there.
struct Site {
    line: Arc<str>,
    /// Empty for a call of an encoder or a decoder.
    variable: Arc<str>,
    lock: Option<LockPlace>,
}

/// Connects the probes of one boot to its run. A clone refers to the same boot.
#[derive(Clone)]
pub struct GuestProbes {
    observer: ServiceObserver,
    /// Turns a place as Go prints it into one that leads to the file.
    to_path: Arc<dyn Fn(&str) -> String + Send + Sync>,
    sites: Arc<Mutex<BTreeMap<u32, Arc<Site>>>>,
    pub(super) shows_state: bool,
}

impl GuestProbes {
    /// `to_path` turns a place as Go prints it into one that leads to the file.
    pub fn new(
        observer: ServiceObserver,
        to_path: impl Fn(&str) -> String + Send + Sync + 'static,
    ) -> GuestProbes {
        GuestProbes {
            observer,
            to_path: Arc::new(to_path),
            sites: Arc::default(),
            shows_state: false,
        }
    }

    /// For a guest that serves frames, and has made `probe.Inspect` its `guest.OnInspect`.
    pub fn showing_state(self) -> GuestProbes {
        GuestProbes { shows_state: true, ..self }
    }

    pub(super) fn path_of(&self, place: &str) -> String {
        (self.to_path)(place)
    }

    /// The same boot, for events on another node that runs a part of its code.
    pub fn with_observer(&self, observer: ServiceObserver) -> GuestProbes {
        GuestProbes { observer, ..self.clone() }
    }

    /// Says that the site with this number causes the next event of a kind.
    pub fn locate(&self, act: CodeAct, site: u64) {
        if let Some((code, site)) = self.observer.code().zip(self.site(site as u32)) {
            code.locate(act, site.line.clone());
        }
    }

    fn site(&self, number: u32) -> Option<Arc<Site>> {
        lock(&self.sites).get(&number).cloned()
    }

    /// The parts of the text are the line, the variable or function, and the number of a lock.
    fn define(&self, number: u32, text: &str) {
        let mut parts = text.split('\t');
        let (line, name) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
        let nth = parts.next().and_then(|it| it.parse().ok());
        let site = Site {
            line: (self.to_path)(line).into(),
            variable: name.into(),
            lock: nth.map(|nth| LockPlace { function: name.into(), nth }),
        };
        lock(&self.sites).insert(number, site.into());
    }

    fn remark(&self, site: u32, what: CodeEvent) -> bool {
        let line = self.site(site).map(|it| it.line.clone());
        self.observer.code().is_some_and(|code| code.remark(CodeRemark { line, what }))
    }

    fn race(
        &self,
        name: &str,
        (number, writes): (u32, bool),
        (earlier, has_written): (u32, bool),
        is_earlier_suspect: bool,
    ) {
        let Some((site, earlier)) = self.site(number).zip(self.site(earlier)) else { return };
        let access = |site: &Site, verbs: [&str; 4], writes: bool| match &*site.variable {
            "" => verbs[2 + usize::from(writes)].to_owned(),
            variable => format!("{} `{variable}`", verbs[usize::from(writes)]),
        };
        let now = access(&site, ["reads", "writes", "encodes a value", "decodes a reply"], writes);
        let before = ["read", "written", "encoded that memory", "decoded a reply into that memory"];
        let mut both = [
            format!("{now} ({})", site.line),
            format!("has {} ({})", access(&earlier, before, has_written), earlier.line),
        ];
        // A report points at the first place, which should be the one that lacks the lock.
        if is_earlier_suspect {
            both = [both[1].clone(), format!("{} with a lock held", both[0])];
        }
        let [first, second] = both;
        let detail =
            format!("{name} has a data race\n  a goroutine {first}\n  another one {second}");
        if self.remark(number, CodeEvent::Race(format!("a goroutine {now} in a data race"))) {
            self.observer.violate(DATA_RACE, detail);
        }
    }

    fn delay(&self, site: u32) -> Option<Duration> {
        Some(self.observer.code()?.delay_before(self.site(site)?.lock.as_ref()?))
    }
}

/// Calls `tell` with a text in the guest's memory, if the run follows the probes.
fn with_text(
    mut caller: Caller<'_, GuestHost>,
    (at, len): (u32, u32),
    tell: impl FnOnce(&GuestProbes, &str),
) {
    let (mut memory, host) = parts(&mut caller);
    if let Some((probes, text)) = host.probes.as_ref().zip(memory.slice(at, len).ok()) {
        tell(probes, &String::from_utf8_lossy(text));
    }
}

pub(super) fn define(linker: &mut Linker<GuestHost>) -> Result<()> {
    type Guest<'a> = Caller<'a, GuestHost>;
    linker.func_wrap(OWN, "site", |guest: Guest<'_>, site: u32, at: u32, len: u32| {
        with_text(guest, (at, len), |probes, text| probes.define(site, text));
    })?;
    linker.func_wrap(OWN, "field", |guest: Guest<'_>, site: u32, at: u32, len: u32| {
        with_text(guest, (at, len), |probes, text| {
            let (name, value) = text.split_once('\t').unwrap_or_default();
            probes.remark(site, CodeEvent::Field { name: name.into(), value: value.into() });
        });
    })?;
    linker.func_wrap(OWN, "state", |guest: Guest<'_>, site: u32, at: u32, len: u32| {
        let node = guest.data().env.id();
        with_text(guest, (at, len), |probes, text| {
            let (name, value) = text.split_once('\t').unwrap_or_default();
            let place = probes.site(site).map(|it| it.line.to_string());
            labrpc::sim::show_field(Field { node, name: name.into(), value: value.into(), place });
        });
    })?;
    linker.func_wrap(OWN, "mark", |guest: Guest<'_>, index: u64, origin: u32| {
        let env = &guest.data().env;
        let origins = [StateOrigin::Log, StateOrigin::Snapshot, StateOrigin::Gap];
        let mark = |&origin| StateMark { node: env.id(), index, origin, digest: None };
        u32::from(env.mark_state(|| origins.get(origin as usize).map(mark)))
    })?;
    linker.func_wrap(
        OWN,
        "holder",
        |mut guest: Guest<'_>, site: u32, holder: u64, lock: u32| {
            let GuestHost { probes, inspection, .. } = guest.data_mut();
            let place = probes.as_ref().and_then(|it| it.site(site)).map(|it| it.line.to_string());
            inspection.held.extend(place.map(|place| HeldLock { address: lock, holder, place }));
        },
    )?;
    let race =
        |guest: Guest<'_>, site: u32, writes: u32, earlier: u32, has_written: u32, order: u32| {
            let GuestHost { probes, name, .. } = guest.data();
            probes.iter().for_each(|it| {
                it.race(name, (site, writes == 1), (earlier, has_written == 1), order == 1)
            });
        };
    linker.func_wrap(OWN, "race", race)?;
    linker.func_wrap(OWN, "delay", |guest: Guest<'_>, lock: u32| {
        let delay = guest.data().probes.as_ref().and_then(|it| it.delay(lock));
        delay.unwrap_or_default().as_nanos() as u64
    })?;
    linker.func_wrap(OWN, "delayed", |guest: Guest<'_>, lock: u32, write: u32, nanos: u64| {
        let Some(probes) = &guest.data().probes else { return };
        let overwritten = probes.site(write).map(|it| (it.variable.clone(), it.line.clone()));
        probes.remark(lock, CodeEvent::Delayed { span: Duration::from_nanos(nanos), overwritten });
    })?;
    Ok(())
}
