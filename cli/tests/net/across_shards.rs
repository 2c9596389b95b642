//! Clients of Redis and memcached use the keys of three groups as if they were on one server.

use crate::protocols::{REDIS_PY, addresses, connect, port, run_python};
use crate::sandbox::{Sandbox, args};
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::thread;

/// Together, these keys are in all groups.
const KEYS: [&str; 8] = ["a", "b", "c", "d", "e", "f", "g", "h"];
/// How often a race writes the keys.
const ROUNDS: u32 = 60;

/// A connection of Redis or memcached.
struct LineClient(BufReader<TcpStream>);

impl LineClient {
    fn redis(sandbox: &Sandbox, node: &str) -> LineClient {
        LineClient(BufReader::new(connect(&addresses(sandbox, node).redis, "")))
    }

    fn memcached(sandbox: &Sandbox, node: &str) -> LineClient {
        LineClient(BufReader::new(connect(&addresses(sandbox, node).memcached, "")))
    }

    /// Sends commands in one piece, and returns this many lines of their replies.
    fn ask(&mut self, commands: &str, lines: usize) -> Vec<String> {
        self.0.get_mut().write_all(commands.as_bytes()).unwrap();
        let replies = (&mut self.0).lines().take(lines).map(Result::unwrap);
        let is_error = |line: &str| line.starts_with('-') || line.contains("ERROR");
        replies.inspect(|line| assert!(!is_error(line), "{commands:.200}: {line}")).collect()
    }

    /// Like [`LineClient::ask`], but returns only the lines that are values of keys.
    fn numbers(&mut self, commands: &str, lines: usize) -> Vec<u32> {
        self.ask(commands, lines).iter().filter_map(|line| line.parse().ok()).collect()
    }

    fn mset(&mut self, value: u32) {
        self.ask(&format!("MSET{}\r\n", each_key(|key| format!(" {key} {value}"))), 1);
    }
}

fn each_key(text: impl Fn(&str) -> String) -> String {
    KEYS.map(text).concat()
}

/// Writes each round's number to all keys, and meanwhile checks them again and again.
fn race(sandbox: &Sandbox, write: impl FnMut(u32) + Send, mut check: impl FnMut()) {
    LineClient::redis(sandbox, "m1").mset(0);
    thread::scope(|scope| {
        let writer = scope.spawn(|| (1..=ROUNDS).for_each(write));
        while !writer.is_finished() {
            check();
        }
    });
}

#[test]
fn clients_of_redis_and_memcached_see_three_groups_as_one_server() {
    let mut sandbox = Sandbox::new("across-shards");
    let up = sandbox.start_cluster(&args("cluster up --groups 3 --replicas 1 --dir data"), "up");
    check_that_no_reader_sees_half_of_an_mset(&sandbox);
    check_that_pipelines_take_effect_in_order(&sandbox);
    check_that_contending_pipelines_lose_no_increment(&sandbox);
    check_long_requests(&sandbox);
    let redis = addresses(&sandbox, "g1-1").redis;
    run_python(&sandbox, REDIS_PY, &format!("groups {}", port(&redis)));
    assert!(sandbox.stop(up, "-TERM").success());
}

fn check_that_no_reader_sees_half_of_an_mset(sandbox: &Sandbox) {
    let mut writer = LineClient::redis(sandbox, "g1-1");
    let mut redis = LineClient::redis(sandbox, "g2-1");
    let mut memcached = LineClient::memcached(sandbox, "g3-1");
    let keys = KEYS.join(" ");
    let check = || {
        for (client, command) in [(&mut redis, "MGET"), (&mut memcached, "get")] {
            let values = client.numbers(&format!("{command} {keys}\r\n"), 1 + 2 * KEYS.len());
            assert_eq!(values, [values[0]; KEYS.len()], "{command}");
        }
    };
    race(sandbox, |round| writer.mset(round), check);
}

fn check_that_pipelines_take_effect_in_order(sandbox: &Sandbox) {
    let redis_set: fn(&str, u32) -> String = |key, round| format!("SET {key} {round}\r\n");
    let memcached_set = |key: &str, round| format!("set {key} 0 0 2\r\n{round:02}\r\n");
    let mut reader = LineClient::redis(sandbox, "g2-1");
    for (mut writer, set) in [
        (LineClient::redis(sandbox, "g1-1"), redis_set),
        (LineClient::memcached(sandbox, "g1-1"), memcached_set),
    ] {
        let write = |round| _ = writer.ask(&each_key(|key| set(key, round)), KEYS.len());
        // A key that is written later is read first, so no other key may be older.
        let check = || {
            let get = |key| reader.numbers(&format!("GET {key}\r\n"), 2);
            let values = Vec::from_iter(KEYS.iter().rev().flat_map(get));
            assert!(values.is_sorted(), "{values:?}");
        };
        race(sandbox, write, check);
    }
}

/// The pipelines lock the keys that the single commands need, so some windows are retried.
fn check_that_contending_pipelines_lose_no_increment(sandbox: &Sandbox) {
    let mut client = LineClient::redis(sandbox, "m1");
    client.mset(0);
    let incr = |key: &str| format!("INCR {key}\r\n");
    thread::scope(|scope| {
        for node in ["g1-1", "g1-1", "g2-1"] {
            let mut pipelined = LineClient::redis(sandbox, node);
            scope.spawn(move || {
                (0..10).for_each(|_| _ = pipelined.ask(&each_key(incr), KEYS.len()))
            });
            let mut single = LineClient::redis(sandbox, node);
            scope
                .spawn(move || KEYS.repeat(5).iter().for_each(|key| _ = single.ask(&incr(key), 1)));
        }
    });
    let sums = client.numbers(&format!("MGET {}\r\n", KEYS.join(" ")), 1 + 2 * KEYS.len());
    assert_eq!(sums, [3 * (10 + 5); KEYS.len()]);
}

/// These requests are longer than a window, and than a transaction.
fn check_long_requests(sandbox: &Sandbox) {
    let mut redis = LineClient::redis(sandbox, "g1-1");
    let keys = Vec::from_iter((0..5_000).map(|key| format!("k{key}")));
    let sets = String::from_iter(keys.iter().map(|key| format!("SET {key} 1\r\n")));
    redis.ask(&sets, keys.len());
    assert_eq!(redis.ask(&format!("DEL {}\r\n", keys.join(" ")), 1), [":5000"]);
    assert_eq!(redis.ask("DBSIZE\r\nFLUSHALL\r\nDBSIZE\r\n", 3), [":8", "+OK", ":0"]);
    redis.mset(1);
    let flush = format!("flush_all\r\nget {}\r\n", KEYS.join(" "));
    assert_eq!(LineClient::memcached(sandbox, "g2-1").ask(&flush, 2), ["OK", "END"]);
}
