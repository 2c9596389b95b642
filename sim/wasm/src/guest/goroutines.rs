//! Reads the stacks that Go prints when it crashes.

use labrpc::NodeId;
use labrpc::inspection::{Blockage, Frame, Thread};
use std::time::Duration;

/// The directories of the code that the laboratory adds to a program.
const HARNESS: [&str; 6] =
    ["labgob", "labrpc", "shardlab", "shardlabdriver", "shardlabprobe", "tester1"];

/// A lock that the probes have seen a goroutine take.
pub(super) struct HeldLock {
    pub address: u32,
    /// The number of that goroutine.
    pub holder: u64,
    pub place: String,
}

/// A function with its arguments, and its place as Go prints it.
type Call<'a> = (&'a str, &'a str);

/// The goroutines that are in the program's own code. `path_of` turns a place in its module into
/// one that leads to the file.
pub(super) fn parse(
    dump: &str,
    node: NodeId,
    held: &[HeldLock],
    path_of: &dyn Fn(&str) -> String,
) -> Vec<Thread> {
    let is_own = |(function, place): &Call<'_>| {
        // Only the standard library and a main module have paths that do not begin with a host.
        let has_host = place.split_once('/').is_some_and(|(first, _)| first.contains('.'));
        (has_host || function.starts_with("main.") || path_of(place) != *place)
            && !place.split('/').any(|directory| HARNESS.contains(&directory))
    };
    // The patched runtime counts milliseconds. A module from elsewhere counts only whole minutes.
    let has_times = dump.contains(" ms]");
    let goroutine = |text: &str| {
        let (heading, rest) = text.trim_start().strip_prefix("goroutine ")?.split_once('\n')?;
        let number: u64 = heading.split(' ').next()?.parse().ok()?;
        let state = heading.split_once('[')?.1.split([',', ']']).next()?;
        let waited = heading.split_once(" ms").and_then(|it| it.0.rsplit(' ').next()?.parse().ok());
        let mut calls = calls(rest);
        // The compiler adds a function for the arguments of a `go` or `defer` statement.
        calls.retain(|it| !it.0.contains(".gowrap") && !it.0.contains(".deferwrap"));
        let creator = calls.pop_if(|it| it.0.starts_with("created by "));
        let creator = creator.map(|(name, place)| (name.trim_start_matches("created by "), place));
        let library = &calls[..calls.iter().position(is_own)?];
        let (blockage, activity) = activity(state, library);
        let wanted = held.iter().filter(|_| blockage == Blockage::Lock).find(|lock| {
            let address = format!("{:#x}", lock.address);
            let mut words =
                library.iter().flat_map(|it| it.0.split(|c: char| !c.is_alphanumeric()));
            words.any(|word| word == address)
        });
        let frame = |(function, place): &Call<'_>| Frame {
            function: short_name(function),
            place: Some(path_of(place)),
        };
        let thread = Thread {
            node,
            noun: "goroutine",
            number: Some(number),
            holder: wanted.map(|it| it.holder),
            blockage,
            activity,
            stack: calls.iter().filter(|it| is_own(it)).map(frame).collect(),
            origin: creator.filter(is_own).map(|it| path_of(it.1)),
            idle: has_times.then(|| Duration::from_millis(waited.unwrap_or(0))),
            wanted_lock: wanted.map(|it| it.place.clone()),
            held_lock: None,
        };
        Some((number, wanted.map(|it| it.address), thread))
    };
    let all = Vec::from_iter(dump.split("\n\n").filter_map(goroutine));
    let is_wanted = |lock: &&HeldLock| all.iter().any(|it| it.1 == Some(lock.address));
    let wanted = Vec::from_iter(held.iter().filter(is_wanted));
    let with_lock = |(number, _, thread): (u64, _, Thread)| {
        let held_lock = wanted.iter().find(|it| it.holder == number).map(|it| it.place.clone());
        Thread { held_lock, ..thread }
    };
    all.into_iter().map(with_lock).collect()
}

/// The line of a place begins with a tab, follows that of its function, and ends with addresses.
fn calls(stack: &str) -> Vec<Call<'_>> {
    let pairs = stack.lines().zip(stack.lines().skip(1));
    let calls = pairs.filter_map(|(function, place)| {
        let place = place.strip_prefix('\t')?.split(" +0x").next()?;
        Some((function, place.split(" fp=").next()?))
    });
    calls.collect()
}

/// `library` has the calls inside the innermost one of the program.
fn activity(state: &str, library: &[Call<'_>]) -> (Blockage, String) {
    let is_in = |name: &str| library.iter().any(|it| it.0.contains(name));
    let (blockage, text) = match state {
        "running" => (Blockage::Running, "is running"),
        "runnable" => (Blockage::Outside, "is ready to run"),
        _ if is_in("(*ClientEnd).Call(") || is_in("net/rpc.(*Client).Call(") => {
            (Blockage::Reply, "waits for a reply")
        }
        _ if is_in("probe.delay(") || is_in("syscall.ShardlabDelay(") => {
            (Blockage::Outside, "is delayed before a lock")
        }
        "sleep" => (Blockage::Outside, "sleeps"),
        "IO wait" => (Blockage::Outside, "waits for the network or the disk"),
        "sync.Cond.Wait" => (Blockage::Thread, "waits on a condition variable"),
        "chan send" => (Blockage::Send, "waits to send on a channel"),
        "chan send (nil chan)" => (Blockage::Send, "waits to send on a nil channel"),
        "chan receive" => (Blockage::Thread, "waits to receive from a channel"),
        "chan receive (nil chan)" => (Blockage::Thread, "waits to receive from a nil channel"),
        "select" => (Blockage::Thread, "waits in a select"),
        _ if is_in("sync.(*WaitGroup).Wait(") => (Blockage::Thread, "waits for a WaitGroup"),
        _ if state.contains("Mutex.") => (Blockage::Lock, "waits for a lock"),
        _ => return (Blockage::Outside, format!("waits ({state})")),
    };
    (blockage, text.into())
}

/// `6.5840/raft.(*Raft).apply(0x1)` becomes `Raft.apply`.
fn short_name(call: &str) -> String {
    let name = call.rsplit_once('(').map_or(call, |it| it.0);
    let name = name.rsplit('/').next().unwrap_or(name);
    name.split_once('.').map_or(name, |it| it.1).replace(['(', '*', ')'], "")
}

#[test]
fn a_goroutine_that_waits_for_a_lock_is_linked_to_its_holder() {
    let dump = "fatal error: \n\n\
        goroutine 2 gp=0x1 m=nil [force gc (idle)]:\nruntime.gopark()\n\truntime/proc.go:4 +0x2\n\n\
        goroutine 7 gp=0x2 m=nil [sync.Mutex.Lock, 2500 ms]:\n\
        sync.(*Mutex).Lock(0x4a0?)\n\tsync/mutex.go:46 +0x4 fp=0x1 sp=0x2 pc=0x3\n\
        store/kv.(*Server).Get(0x4a0)\n\tstore/kv/kv.go:9 fp=0x1 sp=0x2 pc=0x3\n\
        created by net/http.(*Server).Serve in goroutine 1\n\tnet/http/server.go:3 +0x5\n\n\
        goroutine 8 [chan send]:\nstore/kv.apply(...)\n\tstore/kv/kv.go:21\n\
        created by main.main in goroutine 1\n\tstore/main.go:5 +0x5\n";
    let lock = |address, place: &str| HeldLock { address, holder: 8, place: place.into() };
    let held = [lock(0x4a, "./kv/kv.go:19"), lock(0x4a0, "./kv/kv.go:20")];
    let threads = parse(dump, NodeId(1), &held, &|it| it.replacen("store/", "./", 1));
    let [get, apply] = &threads[..] else { panic!("{threads:#?}") };
    let place = Some("./kv/kv.go:9".into());
    assert_eq!(get.stack, [Frame { function: "Server.Get".into(), place }]);
    assert_eq!((get.blockage, apply.blockage), (Blockage::Lock, Blockage::Send));
    assert_eq!([&get.origin, &get.held_lock, &apply.wanted_lock], [&None; 3]);
    assert_eq!([&get.wanted_lock, &apply.held_lock], [&Some("./kv/kv.go:20".into()); 2]);
    assert_eq!([get.idle, apply.idle], [2500, 0].map(|it| Some(Duration::from_millis(it))));
    assert_eq!(apply.origin.as_deref(), Some("./main.go:5"));
}
