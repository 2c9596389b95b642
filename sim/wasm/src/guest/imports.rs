//! The functions of WASI by name. All others, such as those for links, return an error.

use super::failure::GuestStop;
use super::streams::device;
use super::{GuestHost, control, machine, probes};
use labrpc::Time;
use rand::RngCore;
use sim_posix::{APPEND, CallResult, DEVICE, DirectoryEntry, Errno, GuestMemory, LongMapping};
use sim_posix::{ROOT, SOCKET, file_type, is_negative};
use wasmtime::{Caller, ExternType, InstancePre, Linker, Module, Result, Val};

pub(super) const WASI: &str = "wasi_snapshot_preview1";
/// The module of the functions that WASI lacks.
pub(super) const OWN: &str = "shardlab";
const DEVICE_STATUS: [u64; 8] = [0, 0, DEVICE, 1, 0, 0, 0, 0];
const NONBLOCK: u32 = 4;
const FIRST_CPU_CLOCK: u32 = 2;
/// The fuel for a call, so that a loop of calls ends about as soon as any other.
const CALL_FUEL: u64 = 500;

/// Connects a module to the host.
pub fn link(module: &Module) -> Result<InstancePre<GuestHost>, String> {
    let advice = "build a command for `wasip1`";
    if let Some(name) = ["_start", "memory"].iter().find(|it| module.get_export(it).is_none()) {
        return Err(format!("the module does not export `{name}`; {advice}"));
    }
    linker(module)
        .and_then(|it| it.instantiate_pre(module))
        .map_err(|why| format!("{}; {advice}", why.to_string().replace(char::is_control, " ")))
}

fn linker(module: &Module) -> Result<Linker<GuestHost>> {
    let mut linker = Linker::new(module.engine());
    linker.allow_shadowing(true);
    for import in module.imports().filter(|it| it.module() == WASI) {
        if let ExternType::Func(signature) = import.ty() {
            let what = format!("the WASI call {}", import.name());
            linker.func_new(WASI, import.name(), signature, move |mut caller, _, results| {
                let errno = GuestHost::refuse(caller.data_mut(), &what);
                results.fill(Val::from(finish(&mut caller, 0, Err(errno.into()))?));
                Ok(())
            })?;
        }
    }
    let groups = [
        process,
        transfers,
        descriptors,
        paths,
        probes::define,
        machine::define_process,
        machine::define_sockets,
        machine::define_files,
        control::define_control,
    ];
    groups.iter().try_for_each(|define| define(&mut linker))?;
    Ok(linker)
}

/// How a call fails: for the guest to handle, or with the guest's end.
pub(super) enum CallFailure {
    Errno(Errno),
    Stop(GuestStop),
}

impl From<Errno> for CallFailure {
    fn from(errno: Errno) -> CallFailure {
        CallFailure::Errno(errno)
    }
}

impl From<LongMapping> for CallFailure {
    fn from(LongMapping(file, limit): LongMapping) -> CallFailure {
        CallFailure::Stop(GuestStop::LongMapping(file, limit))
    }
}

pub(super) fn parts<'a>(
    caller: &'a mut Caller<'_, GuestHost>,
) -> (GuestMemory<'a>, &'a mut GuestHost) {
    let (bytes, host) = match caller.data().memory {
        Some(memory) => memory.data_and_store_mut(caller),
        None => (&mut [][..], caller.data_mut()),
    };
    (GuestMemory::new(bytes), host)
}

pub(super) fn finish(
    caller: &mut Caller<'_, GuestHost>,
    touched: u64,
    outcome: Result<(), CallFailure>,
) -> Result<i32> {
    caller.set_fuel(caller.get_fuel()?.saturating_sub(CALL_FUEL + touched))?;
    match outcome {
        Ok(()) => Ok(0),
        Err(CallFailure::Errno(errno)) => Ok(errno as i32),
        Err(CallFailure::Stop(stop)) => Err(stop.into()),
    }
}

/// Defines functions whose bodies may wait. A guest that has waited gets new fuel.
macro_rules! define {
    ($linker:ident, $module:ident, $host:ident, $memory:ident;
     $($name:ident($($argument:ident: $type:ty),*) $body:block)+) => {$(
        $linker.func_wrap_async(
            $module,
            stringify!($name),
            |mut caller: Caller<'_, GuestHost>, ($($argument,)*): ($($type,)*)| {
                Box::new(async move {
                    let ($memory, $host) = &mut super::imports::parts(&mut caller);
                    let before = $host.env.now();
                    let outcome = async {
                        // Only an exclusive reference to the host is `Send`.
                        let $host = &mut **$host;
                        $host.files.follow_others()?;
                        let outcome: CallResult = $body;
                        outcome.map_err(CallFailure::Errno)
                    };
                    let outcome = super::inspection::unless_stuck(std::pin::pin!(outcome)).await;
                    let Some(outcome) = outcome.filter(|_| !$host.is_due_for_inspection()) else {
                        return super::inspection::show_goroutines(&mut caller).await;
                    };
                    $host.files.stamp(|| $host.clock.wall_time());
                    let refreshed = $host.files.refresh_mappings($memory);
                    let outcome = refreshed.map_err(CallFailure::from).and(outcome);
                    let (touched, now) = ($memory.touched, $host.env.now());
                    if now > before {
                        $host.clock.resume(now);
                        let fuel = super::FUEL.max(super::FUEL_OF_BYTE * $memory.size());
                        let given = std::mem::replace(&mut $host.fuel, fuel);
                        labrpc::sim::count_instructions(given.saturating_sub(caller.get_fuel()?));
                        caller.set_fuel(fuel)?;
                    }
                    super::imports::finish(&mut caller, touched, outcome)
                })
            },
        )?;
    )+};
}
pub(super) use define;

fn process(linker: &mut Linker<GuestHost>) -> Result<()> {
    linker.func_wrap(WASI, "proc_exit", |code| Err::<(), _>(GuestStop::Exit(code).into()))?;
    // Most calls are of this function, so it does without a future.
    let read_clock = |mut caller: Caller<'_, GuestHost>, clock: u32, _: u64, out: u32| {
        let (mut memory, host) = parts(&mut caller);
        let outcome = match clock >= FIRST_CPU_CLOCK {
            true => Err(host.refuse("CPU clocks")),
            false => memory.put_words(out, [host.clock.read(clock)]),
        };
        finish(&mut caller, 0, outcome.map_err(CallFailure::Errno))
    };
    linker.func_wrap(WASI, "clock_time_get", read_clock)?;
    define! { linker, WASI, host, memory;
        args_get(list: u32, at: u32) { memory.put_strings(&host.arguments, list, at) }
        args_sizes_get(count: u32, size: u32) {
            memory.put_string_sizes(&host.arguments, count, size)
        }
        environ_get(list: u32, at: u32) { memory.put_strings(&host.environment, list, at) }
        environ_sizes_get(count: u32, size: u32) {
            memory.put_string_sizes(&host.environment, count, size)
        }
        clock_res_get(_clock: u32, out: u32) { memory.put_words(out, [1]) }
        random_get(at: u32, len: u32) {
            memory.slice(at, len).map(|bytes| host.entropy.fill_bytes(bytes))
        }
        sched_yield() { Ok(()) }
        poll_oneoff(list: u32, events: u32, count: u32, out: u32) {
            let count = host.poll(memory, (list, count), events).await?;
            memory.put_size(out, count)
        }
    }
    Ok(())
}

fn transfers(linker: &mut Linker<GuestHost>) -> Result<()> {
    define! { linker, WASI, host, memory;
        fd_read(file: u32, list: u32, count: u32, out: u32) {
            if !host.sockets.has(file) {
                host.files.write_back(memory);
            }
            let len = host.read(file, memory.buffer(list, count)?).await?;
            memory.put_size(out, len)
        }
        fd_pread(file: u32, list: u32, count: u32, offset: u64, out: u32) {
            host.check_offset(file, offset)?;
            host.files.write_back(memory);
            let len = host.files.read(file, Some(offset), memory.buffer(list, count)?)?;
            memory.put_size(out, len)
        }
        fd_write(file: u32, list: u32, count: u32, out: u32) {
            if !host.streams.has(file) {
                host.files.write_back(memory);
            }
            let bytes = memory.buffer(list, count)?;
            let mut len = bytes.len();
            if host.streams.has(file) && labrpc::sim::is_inspected() {
                host.inspection.write(bytes);
            } else if host.streams.has(file) {
                if host.machine.is_some() {
                    // This never returns if the node has crashed in this step.
                    _ = host.files.disk.len("").await;
                }
                host.streams.write(file, bytes).map_err(CallFailure::Stop)?;
            } else if host.sockets.has(file) {
                len = host.sockets.write(file, bytes)?;
            } else {
                host.files.await_turn().await?;
                len = host.files.write(file, None, bytes).await?;
            }
            memory.put_size(out, len)
        }
        fd_pwrite(file: u32, list: u32, count: u32, offset: u64, out: u32) {
            host.check_offset(file, offset)?;
            host.files.write_back(memory);
            let bytes = memory.buffer(list, count)?;
            host.files.await_turn().await?;
            let len = host.files.write(file, Some(offset), bytes).await?;
            memory.put_size(out, len)
        }
        fd_readdir(directory: u32, at: u32, room: u32, skipped: u64, out: u32) {
            let mut entries = Vec::new();
            for (entry, nth) in host.files.entries(directory, skipped)?.iter().zip(1..) {
                let DirectoryEntry { name, inode, kind } = entry;
                let head = [skipped + nth, *inode, name.len() as u64 | kind << 32];
                entries.extend(head.into_iter().flat_map(u64::to_le_bytes).chain(name.bytes()));
            }
            entries.truncate(room as usize);
            memory.put(at, &entries).and_then(|()| memory.put_size(out, entries.len()))
        }
        fd_sync(file: u32) { host.sync(memory, file).await }
        fd_datasync(file: u32) { host.sync(memory, file).await }
        fd_filestat_set_size(file: u32, size: u64) {
            host.files.write_back(memory);
            host.files.resize(file, size).await
        }
    }
    Ok(())
}

fn descriptors(linker: &mut Linker<GuestHost>) -> Result<()> {
    define! { linker, WASI, host, memory;
        fd_close(file: u32) {
            host.files.write_back(memory);
            match host.streams.has(file) {
                true => Ok(()),
                false => host.sockets.close(file).or_else(|_| host.files.close(file)),
            }
        }
        fd_seek(file: u32, distance: i64, whence: u32, out: u32) {
            host.check_offset(file, 0)?;
            memory.put_words(out, [host.files.seek(file, distance, whence)?])
        }
        fd_tell(file: u32, out: u32) { memory.put_words(out, [host.files.get(file)?.position]) }
        fd_fdstat_get(file: u32, out: u32) {
            let (kind, flags) = host.type_and_flags(file)?;
            memory.put_words(out, [kind | u64::from(flags) << 16, u64::MAX, u64::MAX])
        }
        fd_fdstat_set_flags(file: u32, flags: u32) {
            if host.streams.is_input(file) {
                host.streams.is_nonblocking = flags & NONBLOCK != 0;
            } else if !host.streams.has(file) && !host.sockets.has(file) {
                host.files.get(file)?.appends = flags & APPEND != 0;
            }
            Ok(())
        }
        fd_filestat_get(file: u32, out: u32) {
            match host.streams.has(file) {
                true => memory.put_words(out, DEVICE_STATUS),
                false => memory.put_words(out, host.files.status(host.files.name(file)?)?),
            }
        }
        fd_prestat_get(file: u32, out: u32) {
            // A directory whose name has one byte.
            if file == ROOT { memory.put_words(out, [1 << 32]) } else { Err(Errno::BadDescriptor) }
        }
        fd_prestat_dir_name(file: u32, at: u32, _len: u32) {
            if file == ROOT { memory.put(at, b"/") } else { Err(Errno::BadDescriptor) }
        }
    }
    Ok(())
}

fn paths(linker: &mut Linker<GuestHost>) -> Result<()> {
    define! { linker, WASI, host, memory;
        path_open(
            base: u32, _links: u32, at: u32, len: u32, how: u32, rights: u64, _inherited: u64,
            flags: u32, out: u32
        ) {
            host.files.write_back(memory);
            host.files.await_turn().await?;
            let path = memory.slice(at, len)?;
            let file = match device(path).filter(|_| base == ROOT) {
                Some(device) => device,
                None => host.files.open(host.files.resolve(base, path)?, how, rights, flags).await?,
            };
            memory.put_size(out, file as usize)
        }
        path_filestat_get(base: u32, _links: u32, at: u32, len: u32, out: u32) {
            if base == ROOT && device(memory.slice(at, len)?).is_some() {
                return Ok(memory.put_words(out, DEVICE_STATUS)?);
            }
            host.files.await_turn().await?;
            let name = host.files.find(&host.files.resolve(base, memory.slice(at, len)?)?)?;
            memory.put_words(out, host.files.status(&name)?)
        }
        path_filestat_set_times(
            base: u32, _links: u32, at: u32, len: u32, accessed: u64, modified: u64, which: u32
        ) {
            let name = host.files.find(&host.files.resolve(base, memory.slice(at, len)?)?)?;
            // Each time has two bits. The first selects the argument, and the second the clock.
            let now = host.clock.wall_time();
            let chosen = |time, bits: u32| [None, Some(time), Some(now), None][bits as usize % 4];
            host.files.metadata.change(host.files.metadata.number(&name), |it| {
                it.accessed = chosen(accessed, which).or(it.accessed);
                it.modified = chosen(modified, which >> 2).or(it.modified);
            });
            Ok(())
        }
        path_create_directory(base: u32, at: u32, len: u32) {
            host.files.create_directory(host.files.resolve(base, memory.slice(at, len)?)?).await
        }
        path_remove_directory(base: u32, at: u32, len: u32) {
            host.files.remove(host.files.resolve(base, memory.slice(at, len)?)?, true).await
        }
        path_unlink_file(base: u32, at: u32, len: u32) {
            host.files.write_back(memory);
            host.files.await_turn().await?;
            host.files.remove(host.files.resolve(base, memory.slice(at, len)?)?, false).await
        }
        path_rename(base: u32, at: u32, len: u32, new_base: u32, new_at: u32, new_len: u32) {
            host.files.write_back(memory);
            host.files.await_turn().await?;
            let from = host.files.resolve(base, memory.slice(at, len)?)?;
            let to = host.files.resolve(new_base, memory.slice(new_at, new_len)?)?;
            host.files.rename(from, to).await
        }
    }
    Ok(())
}

impl GuestHost {
    async fn read(&mut self, file: u32, into: &mut [u8]) -> CallResult<usize> {
        if self.sockets.has(file) {
            return self.sockets.read(file, into);
        } else if !self.streams.is_input(file) {
            return if self.streams.has(file) { Ok(0) } else { self.files.read(file, None, into) };
        }
        if self.streams.is_nonblocking && self.streams.input.backlog() == 0 {
            return Err(Errno::Again);
        }
        self.wait(Time::NEVER, |host, context| host.streams.input.is_ready(context)).await;
        Ok(self.streams.input.read(into))
    }

    async fn sync(&mut self, memory: &mut GuestMemory<'_>, file: u32) -> CallResult {
        if self.sockets.has(file) {
            return Err(Errno::Invalid);
        }
        let name = self.files.name(file)?.to_owned();
        self.files.prepare_sync(memory, &name)?;
        self.files.sync(file).await.inspect_err(|_| self.files.write_back(memory))
    }

    fn check_offset(&self, file: u32, offset: u64) -> CallResult {
        if is_negative(offset) {
            Err(Errno::Invalid)
        } else if self.sockets.has(file) {
            Err(Errno::IllegalSeek)
        } else {
            Ok(())
        }
    }

    fn type_and_flags(&mut self, file: u32) -> CallResult<(u64, u32)> {
        if self.sockets.has(file) {
            return Ok((SOCKET, NONBLOCK));
        } else if self.streams.has(file) {
            let is_nonblocking = self.streams.is_input(file) && self.streams.is_nonblocking;
            return Ok((DEVICE, NONBLOCK * u32::from(is_nonblocking)));
        }
        self.files.get(file).map(|it| (file_type(&it.name), APPEND * u32::from(it.appends)))
    }
}
