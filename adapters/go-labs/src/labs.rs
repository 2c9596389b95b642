//! Where each lab lies in a checkout, and which parts it has, in both designs of the course.

use crate::go_text::compact;
use serde::{Deserialize, Serialize};

/// Raft has hardly changed over the years, but the services have.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Design {
    /// Clerks put and append. Groups move shards among themselves.
    Until2024,
    /// Puts have versions, services run on `rsm`, and a controller moves the shards.
    Since2025,
}

/// The code of one module. An error in a later lab must not keep an earlier one from running.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Lab {
    MapReduce,
    Single,
    Raft,
    Rsm,
    Store,
    Controller,
    Shards,
}

/// A package of the student.
pub(crate) struct Package {
    /// As in messages and traces.
    pub(crate) name: &'static str,
    /// It is the first of these that exists.
    pub(crate) directories: &'static [&'static str],
    /// What the course's tester calls.
    pub(crate) functions: &'static [&'static str],
}

const fn package(
    name: &'static str,
    directories: &'static [&'static str],
    functions: &'static [&'static str],
) -> Package {
    Package { name, directories, functions }
}

pub(crate) const RAFT: Package = package("raft", &["raft1", "raft"], &["Make"]);
pub(crate) const MR: Package = package("mr", &["mr"], &[]);
/// An early skeleton of 2025 gives the function a result.
const RECOVERY: &[&str] = &["InitController(){", "InitController()rpc.Err{"];
const OF_STORE: &[&str] = &["StartKVServer", "MakeClerk"];
const OF_SHARDS: &[&str] = &["StartServer", "MakeClerk"];

pub(crate) struct Part {
    pub(crate) name: &'static str,
    pub(crate) lab: Lab,
    /// A package that has one of these texts once the part is begun. The texts have no spaces.
    pub(crate) signs: (&'static str, &'static [&'static str]),
}

const fn part(
    name: &'static str,
    lab: Lab,
    package: &'static str,
    signs: &'static [&'static str],
) -> Part {
    Part { name, lab, signs: (package, signs) }
}

/// The part with the optional exercises of the sharded store.
pub(crate) const CHALLENGES: &str = "challenges";

const FIRST_PARTS: &[Part] = &[
    part("1", Lab::MapReduce, "mr", &["mapf(", "reducef(", "Mutex", ".Key)"]),
    part("2", Lab::Single, "kvsrv", &[".Call("]),
    part("3A", Lab::Raft, "raft", &["VoteGranted", "gofunc(", "AppendEntries"]),
    part("3B", Lab::Raft, "raft", &["ApplyMsg{", ".CommandValid"]),
    part("3C", Lab::Raft, "raft", &[".Save"]),
    part("3D", Lab::Raft, "raft", &["SnapshotValid:", ".SnapshotValid", "InstallSnapshotArgs"]),
];

impl Design {
    pub(crate) fn packages(self) -> &'static [Package] {
        const UNTIL_2024: &[Package] = &[
            MR,
            RAFT,
            package("kvsrv", &["kvsrv"], OF_STORE),
            package("kvraft", &["kvraft"], OF_STORE),
            package("shardctrler", &["shardctrler", "shardmaster"], OF_SHARDS),
            package("shardkv", &["shardkv"], OF_SHARDS),
        ];
        const SINCE_2025: &[Package] = &[
            MR,
            RAFT,
            package("kvsrv", &["kvsrv1"], OF_STORE),
            package("lock", &["kvsrv1/lock"], &["MakeLock"]),
            package("rsm", &["kvraft1/rsm"], &["MakeRSM"]),
            package("kvraft", &["kvraft1"], OF_STORE),
            package("shardctrler", &["shardkv1/shardctrler"], &["MakeShardCtrler"]),
            package("shardgrp", &["shardkv1/shardgrp"], &["StartServerShardGrp"]),
            package("shardkv", &["shardkv1"], &["MakeClerk"]),
        ];
        if self == Design::Until2024 { UNTIL_2024 } else { SINCE_2025 }
    }

    /// In the order of the course.
    pub(crate) fn parts(self) -> impl DoubleEndedIterator<Item = &'static Part> {
        const UNTIL_2024: &[Part] = &[
            part("4B", Lab::Store, "kvraft", &[".Start(", ".Submit("]),
            part("4C", Lab::Store, "kvraft", &["Snapshot"]),
            part("5A", Lab::Controller, "shardctrler", &[".Start("]),
            part("5B", Lab::Shards, "shardkv", &[".Start("]),
            part(CHALLENGES, Lab::Shards, "shardkv", &[]),
        ];
        const SINCE_2025: &[Part] = &[
            part("4A", Lab::Rsm, "rsm", &[".Start("]),
            part("4B", Lab::Store, "kvraft", &[".Submit("]),
            part("4C", Lab::Store, "rsm", &[".Snapshot("]),
            part("5A", Lab::Shards, "shardgrp", &[".Submit("]),
            part("5B", Lab::Shards, "shardctrler", RECOVERY),
            part("5C", Lab::Shards, "shardctrler", RECOVERY),
        ];
        FIRST_PARTS.iter().chain(if self == Design::Until2024 { UNTIL_2024 } else { SINCE_2025 })
    }

    /// The packages whose functions the tests of a lab call, without that of the configurations.
    pub(crate) fn packages_of(self, lab: Lab) -> &'static [&'static str] {
        match (lab, self) {
            (Lab::MapReduce, _) => &["mr"],
            (Lab::Single, Design::Until2024) => &["kvsrv"],
            (Lab::Single, Design::Since2025) => &["kvsrv", "lock"],
            (Lab::Raft, _) => &["raft"],
            (Lab::Rsm, _) => &["raft", "rsm"],
            (Lab::Store, Design::Until2024) => &["raft", "kvraft"],
            (Lab::Store, Design::Since2025) => &["raft", "rsm", "kvraft"],
            (Lab::Controller, _) => &["raft", "shardctrler"],
            (Lab::Shards, Design::Until2024) => &["raft", "shardctrler", "shardkv"],
            (Lab::Shards, Design::Since2025) => &["raft", "shardctrler", "shardgrp", "shardkv"],
        }
    }

    /// The gid of group 2, which is the first with shards.
    pub(crate) fn first_gid(self) -> u32 {
        if self == Design::Until2024 { 102 } else { 1 }
    }
}

impl Part {
    /// Whether the code of the package shows work on this part. An empty function shows none.
    pub(crate) fn is_begun_in(&self, code: &str) -> bool {
        let stub = |result| format!("()rpc.Err{{returnrpc.{result}}}");
        let stubs = ["OK", "ErrNoKey", "ErrVersion", "ErrMaybe"].map(stub);
        let code =
            stubs.iter().fold(compact(code).replace("(){}", ""), |it, stub| it.replace(stub, ""));
        self.signs.1.iter().any(|sign| code.contains(sign))
    }
}

#[test]
fn a_comment_and_an_empty_function_are_no_work() {
    let part = |name| Design::Since2025.parts().find(|it| it.name == name).unwrap();
    assert!(!part("2").is_begun_in("// ok := ck.clnt.Call(ck.server)"));
    assert!(!part("2").is_begun_in("/*\nok := ck.clnt.Call(ck.server)\n*/"));
    assert!(part("2").is_begun_in("ok := ck.clnt.Call(ck.server) // here"));
    assert!(!part("5B").is_begun_in("func (s *S) InitController() {\r\n\t// Your code\r\n}"));
    assert!(part("5B").is_begun_in("func (s *S) InitController() {\n\ts.finish()\n}"));
    assert!(
        !part("5B").is_begun_in("func (s *S) InitController() rpc.Err {\n\treturn rpc.ErrNoKey\n}")
    );
    assert!(part("5B").is_begun_in("func (s *S) InitController() rpc.Err {\n\treturn s.f()\n}"));
}
