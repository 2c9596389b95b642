//! What an ordinary server needs beyond WASI: sockets, names, locks, mappings, and a sync for which
//! only one goroutine waits. The Go files in `posix` import these functions.

use super::imports::{CallFailure, OWN, WASI, define};
use super::{GuestHost, OutputReader, ProcessControl};
use labrpc::{NodeId, Time};
use sim_posix::{CallResult, DiskSharing, Errno, FileMetadata, GuestMemory, Pollable};
use sim_streams::{Ipv4Addr, SocketAddrV4, StreamHost};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;
use wasmtime::{Caller, Linker, Result};

/// The machine of a guest that is a server or its client.
#[derive(Clone)]
pub struct GuestMachine {
    /// Its network.
    pub streams: StreamHost,
    /// The names that it can resolve, in lower case.
    pub hosts: Vec<(String, NodeId)>,
    /// The paths and contents of files that exist at each start. A directory ends with `/`.
    pub files: Vec<(String, String)>,
    /// Whether each page of a write reaches the disk by itself.
    pub has_typical_disk: bool,
    /// The last reading of its wall clock in any boot. A restart does not set that clock back.
    pub last_wall_time: Arc<AtomicU64>,
    /// How often the program has run before in this boot.
    pub earlier_starts: u32,
    /// The times and modes of its files, which outlive each boot.
    pub metadata: FileMetadata,
    /// `None` if no other process uses its disk.
    pub sharing: Option<DiskSharing>,
    /// Follows the output of the program.
    pub reader: Arc<dyn OutputReader>,
    /// `None` if the run has neither signals nor failpoints.
    pub control: Option<ProcessControl>,
}

/// The guest reports each 32nd visit of a lock. After this many reports in one instant, the lock
/// seems to be in a busy loop.
const REPORTS_OF_LOOP: u32 = 128;
/// From then on, a report this soon after the last one belongs to that loop.
const TURN_OF_LOOP: Duration = Duration::from_millis(20);

/// The trace names at most this many calls that are not simulated.
const MAX_REFUSALS: usize = 100;

pub(super) struct LockVisits {
    last_report: Time,
    reports: u32,
}

impl GuestHost {
    fn is_spinning(&mut self, site: u32) -> bool {
        let now = self.env.now();
        let visits =
            self.lock_visits.entry(site).or_insert(LockVisits { last_report: now, reports: 0 });
        let pause = now.since(std::mem::replace(&mut visits.last_report, now));
        let goes_on =
            pause.is_zero() || (visits.reports >= REPORTS_OF_LOOP && pause < TURN_OF_LOOP);
        visits.reports = if goes_on { visits.reports + 1 } else { 0 };
        visits.reports >= REPORTS_OF_LOOP
    }

    fn machine(&self) -> CallResult<&GuestMachine> {
        self.machine.as_ref().ok_or(Errno::NotImplemented)
    }

    /// Says in the trace that something is not simulated, once for each start of the program.
    pub(super) fn refuse(&mut self, what: &str) -> Errno {
        if self.unsupported.len() < MAX_REFUSALS && self.unsupported.insert(what.into()) {
            labrpc::sim::print(format_args!("shardlab does not simulate {what}\n"));
        }
        Errno::NotImplemented
    }

    /// No two processes of a run have the same id.
    fn process_id(&self) -> u32 {
        let starts = self.machine.as_ref().map_or(0, |it| it.earlier_starts);
        100_000 * starts + 100 * self.env.boot().0 + self.env.id().0
    }

    fn resolve_name(&self, name: &[u8]) -> CallResult<Ipv4Addr> {
        let is = |known: &str| name.eq_ignore_ascii_case(known.as_bytes());
        let machine = self.machine()?;
        let node = match machine.hosts.iter().find(|it| is(&it.0)) {
            Some((_, node)) => *node,
            None if is("localhost") => return Ok(Ipv4Addr::LOCALHOST),
            None if is(&self.name) => self.env.id(),
            None => return Err(Errno::NotFound),
        };
        machine.streams.look_up(node).ok_or(Errno::Again)
    }

    /// Returns a descriptor that is ready when the sync has ended.
    fn begin_sync(&mut self, memory: &mut GuestMemory<'_>, name: String) -> CallResult<usize> {
        let sync = match self.files.prepare_sync(memory, &name) {
            Ok(()) => Pollable::Pending(Box::pin(self.files.sync_name(Ok(name)))),
            failed => Pollable::Finished(failed),
        };
        self.sockets.add(sync)
    }
}

fn address(ip: u32, port: u32) -> SocketAddrV4 {
    SocketAddrV4::new(ip.into(), port as u16)
}

/// An address as the Go files read it: the IP address, and then the port, in 32 bits each.
fn address_word(address: SocketAddrV4) -> u64 {
    u64::from(address.ip().to_bits()) | u64::from(address.port()) << 32
}

pub(super) fn define_process(linker: &mut Linker<GuestHost>) -> Result<()> {
    linker.func_wrap(OWN, "process_id", |it: Caller<'_, GuestHost>| it.data().process_id())?;
    linker.func_wrap(OWN, "is_spinning", |mut it: Caller<'_, GuestHost>, site: u32| {
        u32::from(it.data_mut().is_spinning(site))
    })?;
    define! { linker, OWN, host, memory;
        unsupported(at: u32, len: u32) {
            Err(host.refuse(&String::from_utf8_lossy(memory.slice(at, len.min(100))?)))
        }
    }
    Ok(())
}

pub(super) fn define_sockets(linker: &mut Linker<GuestHost>) -> Result<()> {
    define! { linker, OWN, host, memory;
        host_name(at: u32, room: u32, out: u32) {
            let name = host.name.to_lowercase();
            let name = name.as_bytes().get(..room as usize).unwrap_or(name.as_bytes());
            memory.put(at, name).and_then(|()| memory.put_size(out, name.len()))
        }
        resolve(at: u32, len: u32, out: u32) {
            let ip = host.resolve_name(memory.slice(at, len)?)?;
            memory.put(out, &ip.octets())
        }
        unix_address(at: u32, len: u32, listens: u32, out: u32) {
            let network = host.machine()?.streams.clone();
            let address = host.files.unix_address(&network, memory.slice(at, len)?, listens != 0);
            address.await.and_then(|it| memory.put_words(out, [address_word(it)]))
        }
        socket(out: u32) {
            memory.put_size(out, host.sockets.add(Pollable::Unbound(Default::default()))?)
        }
        datagram_socket(out: u32) {
            memory.put_size(out, host.sockets.add(Pollable::UnboundDatagrams(Default::default()))?)
        }
        listen(socket: u32, ip: u32, port: u32) {
            let network = host.machine()?.streams.clone();
            host.sockets.start(socket, &network, address(ip, port), None)
        }
        connect(socket: u32, own_ip: u32, own_port: u32, ip: u32, port: u32) {
            let network = host.machine()?.streams.clone();
            let own = address(own_ip, own_port);
            host.sockets.start(socket, &network, own, Some(address(ip, port)))
        }
        addresses(socket: u32, out: u32) {
            memory.put_words(out, host.sockets.addresses(socket)?.map(address_word))
        }
        send_to(socket: u32, at: u32, len: u32, ip: u32, port: u32) {
            host.files.write_back(memory);
            host.sockets.send_to(socket, Some(address(ip, port)), memory.slice(at, len)?)
        }
        receive_from(socket: u32, at: u32, len: u32, out: u32) {
            let (source, len) = host.sockets.receive_from(socket, memory.slice(at, len)?)?;
            memory.put_words(out, [address_word(source), len as u64])
        }
        set_socket_option(socket: u32, level: u32, name: u32, value: u32) {
            if host.files.name(socket).is_ok() {
                return Err(Errno::NotSocket.into());
            }
            let outcome = host.sockets.set_option(socket, (level, name), value);
            if outcome == Err(Errno::NoSuchOption) {
                host.refuse(&format!("socket option {name} at level {level}"));
            }
            outcome
        }
        outcome(pending: u32) {
            let outcome = host.sockets.outcome(pending).await;
            // The mappings must show what a failed sync has lost before the program reacts.
            if outcome == Err(Errno::Io) {
                host.files.write_back(memory);
            }
            outcome
        }
    }
    define! { linker, WASI, host, memory;
        sock_accept(listener: u32, _flags: u32, out: u32) {
            host.machine()?;
            memory.put_size(out, host.sockets.accept(listener)?)
        }
        sock_shutdown(socket: u32, directions: u32) {
            host.machine()?;
            host.sockets.shut_down(socket, directions)
        }
    }
    Ok(())
}

pub(super) fn define_files(linker: &mut Linker<GuestHost>) -> Result<()> {
    linker.func_wrap(OWN, "file_mode", |it: Caller<'_, GuestHost>, inode: u64, usual: u32| {
        it.data().files.metadata.get(inode).mode.unwrap_or(usual)
    })?;
    define! { linker, OWN, host, memory;
        set_file_mode(inode: u64, mode: u32, replaces: u32) {
            host.files.metadata.change(inode, |it| {
                it.mode = it.mode.filter(|_| replaces == 0).or(Some(mode));
            });
            Ok(())
        }
        begin_sync(file: u32, out: u32) {
            host.machine()?;
            let pending = host.begin_sync(memory, host.files.name(file)?.into())?;
            memory.put_size(out, pending)
        }
        begin_mapping_sync(address: u32, out: u32) {
            let pending = host.begin_sync(memory, host.files.name_to_sync(address)?)?;
            memory.put_size(out, pending)
        }
        disk_space(out: u32) { memory.put_words(out, host.files.space()?) }
        lock_file(file: u32, mode: u32) {
            if host.files.sharer.is_some() {
                return Err(host.refuse("file locks between processes").into());
            }
            host.files.lock(file, mode)
        }
        map_file(file: u32, offset: u64, at: u32, len: u32, asked: u64, writes: u32) {
            host.files.write_back(memory);
            let part = offset..offset.saturating_add(asked);
            host.files.map(memory, file, part, (at, len), writes != 0)
        }
        remap_file(old_at: u32, at: u32, len: u32) {
            host.files.write_back(memory);
            host.files.remap(memory, old_at, (at, len))
        }
        unmap_file(at: u32) {
            host.files.write_back(memory);
            host.files.unmap(at).map(drop)
        }
    }
    Ok(())
}
