//! On systems other than Linux with glibc, no node has an operating system of its own.

use crate::machine::BootMachine;
use labrpc::lock;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Builder;
use tokio::runtime::event_loop::EventLoop;

pub(crate) enum NodeOs {}

impl NodeOs {
    pub(crate) fn new(machine: &Arc<BootMachine>) -> Option<NodeOs> {
        let service = machine.service.as_ref()?;
        let warning = "on this system, `std::time` ignores clock faults and `date`, and real files \
                       and sockets go unnoticed";
        lock(&service.counts).warnings.insert(warning.into());
        None
    }

    pub(crate) fn build_runtime(&self, _: &mut Builder) -> io::Result<EventLoop> {
        match *self {}
    }

    pub(crate) fn run_until_idle(&self, _: &mut EventLoop) -> Option<Duration> {
        match *self {}
    }

    pub(crate) fn forget_runtime(&self) {}
}

pub(crate) fn within<T>(_: Option<&NodeOs>, work: impl FnOnce() -> T) -> T {
    work()
}
