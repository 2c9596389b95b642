//! Lets a Go program show its goroutines after its run has ended, as it would on SIGQUIT.
//!
//! The guest waits in a call of the host. From there the host calls `runtime.throw`, with which Go
//! prints all stacks and exits. So a program needs no preparation, and no run pays for this. A
//! guest that can show its state first runs on until it has nothing else to do.

use super::GuestHost;
use super::failure::GuestStop;
use super::goroutines::{self, HeldLock};
use super::imports::parts;
use futures::future::BoxFuture;
use labrpc::sim::{is_inspected, is_paused, show_threads};
use std::future::{pending, poll_fn};
use std::pin::Pin;
use std::task::Poll;
use wasm_encoder::{ExportKind, ExportSection, Module, RawSection};
use wasmparser::{ExternalKind, KnownCustom, Name, Parser, Payload};
use wasmtime::{Caller, Extern, Result};

const THROW: &str = "runtime.throw";
/// Go keeps its stack pointer in the first global.
const STACK_POINTER: &str = "runtime.sp";
/// The kind of the frame that asks a guest for its state: see `guest.go`.
const INSPECT: u8 = b'?';
/// The stacks of further goroutines are left out.
const MAX_DUMP_BYTES: usize = 32 << 20;

#[derive(Default)]
pub(super) struct GuestInspection {
    has_asked: bool,
    /// What the guest has printed since the call of [`THROW`].
    dump: Option<Vec<u8>>,
    pub held: Vec<HeldLock>,
}

impl GuestInspection {
    pub(super) fn is_dumping(&self) -> bool {
        self.dump.is_some()
    }

    /// Takes the output of a guest whose run has ended.
    pub(super) fn write(&mut self, bytes: &[u8]) {
        if let Some(dump) = self.dump.as_mut().filter(|it| it.len() < MAX_DUMP_BYTES) {
            dump.extend(bytes);
        }
    }
}

impl GuestHost {
    fn runs_on(&self) -> bool {
        self.probes.as_ref().is_some_and(|it| it.shows_state) && !is_paused(&self.env)
    }

    /// Whether the call that has just ended must not return to the guest.
    #[inline]
    pub(super) fn is_due_for_inspection(&self) -> bool {
        is_inspected() && !self.inspection.is_dumping() && !self.runs_on()
    }

    /// The guest has nothing to do. Returns whether it has now been asked for its state.
    pub(super) fn asks_for_state(&mut self) -> bool {
        let asks = is_inspected() && !self.inspection.has_asked && self.runs_on();
        if asks {
            self.inspection.has_asked = true;
            self.streams.input.send_frame(INSPECT, &[], &[]);
        }
        asks
    }
}

/// `None` if the call waits for a run that has ended.
pub(super) fn unless_stuck<F: Future>(
    mut call: Pin<&mut F>,
) -> impl Future<Output = Option<F::Output>> {
    poll_fn(move |context| match call.as_mut().poll(context) {
        Poll::Pending if is_inspected() => Poll::Ready(None),
        outcome => outcome.map(Some),
    })
}

/// Takes the place of the result of a call, and never returns to the guest.
pub(super) fn show_goroutines<'a>(
    caller: &'a mut Caller<'_, GuestHost>,
) -> BoxFuture<'a, Result<i32>> {
    Box::pin(async move {
        if caller.data_mut().inspection.dump.get_or_insert_default().is_empty() {
            // The guest ends with an exit, or with a trap if its stacks are too many.
            _ = throw(caller).await;
        } else {
            return Err(GuestStop::Exit(2).into());
        }
        let GuestHost { inspection, probes, env, .. } = caller.data();
        let dump = String::from_utf8_lossy(inspection.dump.as_deref().unwrap_or_default());
        let path_of = |place: &str| probes.as_ref().map_or(place.into(), |it| it.path_of(place));
        show_threads(goroutines::parse(&dump, env.id(), &inspection.held, &path_of));
        pending().await
    })
}

/// An import has no frame on Go's stack, so `throw` seems to have been called in its place.
async fn throw(caller: &mut Caller<'_, GuestHost>) -> Option<i32> {
    let throw = caller.get_export(THROW).and_then(Extern::into_func)?;
    let throw = throw.typed::<i32, i32>(&*caller).ok()?;
    let stack = caller.get_export(STACK_POINTER).and_then(Extern::into_global)?;
    let stack = stack.get(&mut *caller).i32()? as u32;
    // An empty message replaces the arguments of the import, which follow the return address.
    parts(caller).0.put_words(stack + 8, [0, 0]).ok()?;
    caller.set_fuel(4 * super::FUEL).ok()?;
    throw.call_async(&mut *caller, 0).await.ok()
}

/// Returns the module with what [`throw`] needs. `None` unless it is Go's, and has its names.
pub(crate) fn with_inspection_exports(module: &[u8]) -> Option<Vec<u8>> {
    let payloads = Parser::new(0).parse_all(module).collect::<Result<Vec<_>, _>>().ok()?;
    let throw = payloads.iter().find_map(|payload| {
        let Payload::CustomSection(section) = payload else { return None };
        let KnownCustom::Name(names) = section.as_known() else { return None };
        names.flatten().find_map(|names| match names {
            Name::Function(names) => names.into_iter().flatten().find(|it| it.name == THROW),
            _ => None,
        })
    })?;
    let mut changed = Module::new();
    for payload in &payloads {
        if let Payload::ExportSection(own) = payload {
            let mut exports = ExportSection::new();
            for export in own.clone() {
                let export = export.ok()?;
                let kind = match export.kind {
                    ExternalKind::Func => ExportKind::Func,
                    ExternalKind::Memory => ExportKind::Memory,
                    _ => return None,
                };
                exports.export(export.name, kind, export.index);
            }
            exports.export(THROW, ExportKind::Func, throw.index);
            changed.section(exports.export(STACK_POINTER, ExportKind::Global, 0));
        } else if let Some((id, range)) = payload.as_section() {
            let data = module.get(range.start as usize..range.end as usize)?;
            changed.section(&RawSection { id, data });
        }
    }
    Some(changed.finish())
}
