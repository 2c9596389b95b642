//! What a student reads about a failure, with the names of the Go labs.

use crate::labs::{Design, Lab};
use crate::lessons::{
    Advice, LAB_INTERFACE, MISUSED_TIMER, OWN_PANIC, SHARED_ARGUMENTS, UNORDERED_SAVES,
};
use crate::program::GoPart;
use crate::{mapreduce, raft, services};
use shardlab_labs::shard::key_to_shard;
use sim::oracle::Violation;
use sim::prelude::*;
use sim::system::Wording;
use sim_wasm::DATA_RACE;
use std::cmp::Reverse;
use tester::name_shard;

/// The name of a file that we replace, the first part in which it matters, and the checks whose
/// verdict a student's change of that file could turn.
const REPLACED: [(&str, &str, &[&str]); 4] = [
    ("persister.go", "3C", &["election-safety", "committed-immutable", "panic"]),
    ("persister.go", "3D", &["apply-order", "snapshot-matches-log", "disk-size"]),
    ("labrpc.go", "3A", &["message-count", "progress"]),
    ("labgob.go", "3A", &["lab-interface"]),
];

/// Our packages that call the student's code.
const DRIVERS: [&str; 4] =
    ["shardlab/server/", "shardlab/service/", "shardlab/node/", "shardlab/job/"];

impl GoPart {
    /// In the order of the table.
    fn advice_for(&self, found: &Violation) -> Vec<&'static Advice> {
        let mut table = match self.lab {
            Lab::MapReduce => Vec::from_iter(mapreduce::ADVICE),
            Lab::Raft => Vec::from_iter(raft::advice::ADVICE),
            _ => services::advice::of(self.checkout.design, self.name).collect(),
        };
        table.extend([&SHARED_ARGUMENTS, &UNORDERED_SAVES, &MISUSED_TIMER]);
        table.retain(|(checks, words, part, _)| {
            checks.contains(&&*found.check)
                && words.split('*').all(|it| found.detail.contains(it))
                && *part <= self.name
        });
        table
    }

    /// The function in which our own code has panicked, if the stack of a panic begins there.
    fn own_panic<'a>(&self, detail: &'a str) -> Option<&'a str> {
        let start = format!("  {}/", self.checkout.module);
        let innermost = detail.lines().find_map(|line| line.strip_prefix(&start))?;
        DRIVERS.iter().any(|it| innermost.starts_with(it)).then(|| innermost.rsplit(' ').next())?
    }

    /// A sentence with the replaced files that matter for a check, or nothing.
    fn replaced_files(&self, Violation { check, detail, .. }: &Violation) -> Option<String> {
        let is_of_saves =
            REPLACED.iter().any(|it| it.0 == "persister.go" && it.2.contains(&&**check));
        let has_snapshots = self.name == "3D" && is_of_saves || self.name >= "4C";
        if self.checkout.has_changed_persister && has_snapshots {
            let text = " shardlab uses the course's persister, and not yours: a save with a nil snapshot \
                        erases the saved one.";
            return (check != "data-race").then(|| text.into());
        } else if self.lab != Lab::Raft {
            return None;
        }
        // The other breaches of the interface have nothing to do with encoding.
        if check == "lab-interface" && !detail.contains(" cannot ") {
            return None;
        }
        let matters = |file: &&String| {
            let mut rows = REPLACED.iter().filter(|(name, ..)| file.ends_with(&format!("/{name}")));
            rows.any(|(_, part, checks)| *part <= self.name && checks.contains(&&**check))
        };
        let files = Vec::from_iter(self.checkout.replaced.iter().filter(matters).map(|it| &**it));
        (!files.is_empty())
            .then(|| format!(" shardlab runs its own code in place of {}.", files.join(" and ")))
    }
}

/// The laboratory's names of the methods and errors, as the skeleton has them.
fn in_go(text: &str) -> String {
    const NAMES: [[&str; 2]; 14] = [
        ["`start`", "`Start`"],
        ["`state`", "`GetState`"],
        ["`acquire`", "`Acquire`"],
        ["`release`", "`Release`"],
        ["`submit`", "`Submit`"],
        ["`query`", "`Query`"],
        ["init_config", "InitConfig"],
        ["init_controller", "InitController"],
        ["change_config_to", "ChangeConfigTo"],
        ["`NoKey`", "`ErrNoKey`"],
        ["`Version`", "`ErrVersion`"],
        ["`Maybe`", "`ErrMaybe`"],
        ["`WrongLeader`", "`ErrWrongLeader`"],
        ["`max_log_bytes`", "`maxraftstate`"],
    ];
    NAMES.iter().fold(text.into(), |text, [ours, in_go]| text.replace(ours, in_go))
}

impl Wording for GoPart {
    fn renamed_checks(&self) -> &'static [(&'static str, &'static CheckInfo)] {
        &[]
    }

    fn violation(&self, mut found: Violation) -> Violation {
        if let Some(function) = self.own_panic(&found.detail).filter(|_| found.check == "panic") {
            let message = found.detail.lines().next().unwrap_or_default();
            let detail =
                format!("shardlab's own function `{function}` fails, not yours: {message}");
            let texts = [LAB_INTERFACE.id, LAB_INTERFACE.property, LAB_INTERFACE.source, OWN_PANIC];
            [found.check, found.property, found.source, found.lesson] = texts.map(String::from);
            return Violation { detail, ..found };
        }
        if let advice @ [_, ..] = &*Vec::from_iter(self.advice_for(&found).iter().map(|it| it.3)) {
            found.lesson = advice.join(" ");
        }
        if found.check == "availability" {
            found.property = "An operation returns while the servers that it needs can work".into();
            found.source = "the course".into();
        }
        found.property = in_go(&found.property);
        found.lesson = in_go(&found.lesson) + &self.replaced_files(&found).unwrap_or_default();
        let module = &self.checkout.module;
        let ours = ["labrpc/", "labgob/", "shardlab/", "tester1/"]
            .map(|package| format!("  {module}/{package}"));
        let is_ours = |line: &str| {
            ["  reflect/", "  runtime/"].iter().any(|start| line.starts_with(start))
                || ours.iter().any(|start| line.starts_with(start))
        };
        let lines = Vec::from_iter(found.detail.lines().filter(|line| !is_ours(line)));
        found.detail = self.sentence(self.checkout.with_paths(&lines.join("\n")));
        match (self.lab, self.checkout.design) {
            (Lab::Shards, Design::Until2024) => name_shard(&mut found, services::shard_until_2024),
            (Lab::Shards, Design::Since2025) => name_shard(&mut found, key_to_shard),
            _ => {}
        }
        found
    }

    /// Advice for the very words of the message comes first, and then that of the latest part.
    fn lessons(&self, found: &Violation) -> Vec<String> {
        let mut advice = self.advice_for(found);
        advice.sort_by_key(|(_, words, part, _)| Reverse((!words.is_empty(), *part)));
        let replaced = self.replaced_files(found).unwrap_or_default();
        advice.iter().map(|it| in_go(it.3) + &replaced).collect()
    }

    /// The others need the student's formats.
    fn can_have(&self, check: &str) -> bool {
        check == DATA_RACE.id
    }

    fn sentence(&self, text: String) -> String {
        let text = in_go(&text).replace("disk: synced the directory", "saves its state");
        // A history has version 0 where a store has no versions.
        match self.lab != Lab::Raft && self.checkout.design == Design::Until2024 {
            true => text.replace("written, v0", "written").replace("\" v0", "\""),
            false => text,
        }
    }

    fn message(&self, _: &MessageSummary) -> Option<String> {
        None
    }

    /// `GetState` does not tell the vote, and a save is one step.
    fn is_familiar(&self, text: &str) -> bool {
        text != "vote" && !text.contains("persister.next")
    }
}
