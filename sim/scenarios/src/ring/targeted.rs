//! Short stories about one key, each written for a mistake. See [`Story`] for the numbers.

use super::story::{ALL, SLOPPY, Story};
use labrpc::sim::{DiskConditions, DurationRange};
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::{Origin, Requirement, Scenario};
use sim_model::plan::{Action, KvOp, Plan, RuleAction, Selector};
use sim_model::system::MessageClass::{
    AntiEntropy, ClientRequest, Collection, Handoff, ReadRepair, Replicate,
};
use sim_model::system::ring::{LWW_PREFIX, RingKnobs, RingQuorums};

/// Seconds after which all servers have declared a silent one dead, or have revived it.
const GOSSIP: u64 = 6;

const fn story(
    name: &'static str,
    about: &'static str,
    build: fn(&mut PlanBuilder) -> Plan,
) -> Scenario {
    Scenario::of(Origin::Targeted, name, about, build)
}

pub(crate) const SCENARIOS: &[Scenario] = &[
    // Versions.
    story(
        "ring-siblings",
        "Two writes through one server have not seen each other; both stay until a third has.",
        |builder| Story::strict(builder).put(1, "a").put(1, "b").get(2).put(2, "c").get(3).end(),
    ),
    story(
        "ring-writes-on-both-sides",
        "Both sides of a partition write a key; afterwards, all homes have the same siblings.",
        |builder| {
            Story::sloppy(builder)
                .partition(&[1, 4])
                .put(1, "a")
                .put(2, "b")
                .expect_no_failure()
                .end()
        },
    )
    .requires(&[Requirement::SloppyQuorums]),
    story(
        "ring-write-after-lost-disk",
        "A server writes a key, loses its disk, and writes the key again; both values stay.",
        |builder| {
            let story = &mut Story::strict(builder);
            // The client must not use what it has learned about the earlier boot.
            story.put(1, "a").lose(AntiEntropy, ALL).wipe(&[1]).wait(1).put(1, "b").wait(1).end()
        },
    ),
    story(
        "ring-write-after-handoff",
        "A fallback writes a key, hands it off, and writes the key again; both values stay.",
        |builder| {
            let story = &mut Story::sloppy(builder);
            story.partition(&[4, 5]).put(4, "a").heal().wait(GOSSIP);
            story.partition(&[4, 5]).put(4, "b").end()
        },
    )
    .requires(&[Requirement::SloppyQuorums]),
    story(
        "ring-write-at-a-stale-home",
        "A home has missed a write. It coordinates the next one, which replaces both older values.",
        |builder| {
            let story = &mut Story::strict(builder);
            story.put(1, "a").get(2).lose(AntiEntropy, ALL);
            story.lose(Replicate, &[3]).put(2, "b").wait(1).allow(Replicate);
            // The read waits for the silent home before it repairs, so the write comes first.
            story.partition(&[1]).get(3).put(3, "c").end()
        },
    ),
    story(
        "ring-lww-with-skewed-clocks",
        "The last writer wins. A write replaces a value from a server whose clock is ahead.",
        |builder| {
            let story = &mut Story::new(builder, 3, RingKnobs::default(), LWW_PREFIX);
            // The clocks of the servers differ, so one of the two keys is replaced by a slower one.
            story.put(1, "a").get(2).put(2, "b").other_key().put(2, "a").get(1).put(1, "b").end()
        },
    )
    .requires(&[Requirement::LastWriterWins]),
    story(
        "ring-lww-loses-an-update",
        "The last writer wins. Two clients read and write a key; one acknowledged write is lost.",
        |builder| {
            let story = &mut Story::new(builder, 5, RingKnobs::default(), LWW_PREFIX);
            story.put(1, "a").get(1).get(2).put(1, "b").put(2, "c").expect_no_failure().end()
        },
    )
    .requires(&[Requirement::LastWriterWins]),
    story(
        "ring-lww-in-a-partition",
        "Each side of a partition writes one key and misses the other; that is causal, not sequential.",
        |builder| {
            let knobs = RingKnobs { quorums: SLOPPY, ..RingKnobs::default() };
            let story = &mut Story::new(builder, 5, knobs, LWW_PREFIX);
            // Each side has a home of the key that it reads.
            let (one, other) = (format!("{LWW_PREFIX}x"), story.key.clone());
            for (client, key) in [(1, &one), (2, &other)] {
                story.call(client, KvOp::Put { key: key.clone(), value: "old".into() });
            }
            story.wait(GOSSIP).partition(&[1, 4]).wait(GOSSIP);
            story.call(1, KvOp::Put { key: one.clone(), value: "a".into() });
            story.call(2, KvOp::Put { key: other.clone(), value: "b".into() });
            story.call(1, KvOp::Get { key: other }).call(2, KvOp::Get { key: one });
            story.expect_no_failure().end()
        },
    )
    .requires(&[Requirement::LastWriterWins]),
    // Requests and quorums.
    story(
        "ring-write-through-a-proxy",
        "A client reads and replaces a value through a server that is not a home of the key.",
        |builder| Story::strict(builder).put(4, "a").get(4).put(4, "b").expect_no_failure().end(),
    ),
    story(
        "ring-duplicated-write",
        "The network duplicates the requests of a client; its write is executed once.",
        |builder| {
            let twice = RuleAction::Duplicate(DurationRange::millis(10, 300));
            Story::strict(builder).rule(ClientRequest, ALL, twice).put(1, "a").wait(1).end()
        },
    ),
    story(
        "ring-read-at-a-stale-home",
        "A home has missed a write, and coordinates a read; the read returns the write.",
        |builder| {
            let story = &mut Story::strict(builder);
            story.lose(AntiEntropy, ALL).lose(Replicate, &[3]).put(1, "a").wait(1).get(3).end()
        },
    ),
    story(
        "ring-strict-in-a-partition",
        "One home and two fallbacks are cut off; they cannot acknowledge a strict write.",
        |builder| Story::strict(builder).partition(&[1, 4, 5]).put(1, "a").get(2).end(),
    ),
    story(
        "ring-sloppy-without-homes",
        "All homes are suddenly cut off; two fallbacks serve sloppy requests at once.",
        |builder| {
            Story::sloppy(builder).partition(&[4, 5]).put(4, "a").get(5).expect_no_failure().end()
        },
    )
    .requires(&[Requirement::SloppyQuorums]),
    story(
        "ring-power-failure-after-a-write",
        "The disks are slow, and all servers lose power right after a write is acknowledged.",
        |builder| {
            let sync = DurationRange::millis(150, 250);
            let conditions = DiskConditions { sync, keep: 0, tear: 0, ..DiskConditions::default() };
            let story = &mut Story::strict(builder);
            story.act(Action::Disk { who: Selector::All, conditions });
            story.put(1, "a").expect_no_failure().power_off(ALL).end()
        },
    ),
    // Repair.
    story(
        "ring-read-repair",
        "A home has missed a write; a read repairs it, and the replaced value disappears.",
        |builder| {
            let story = &mut Story::strict(builder);
            story.put(1, "a").get(2).lose(AntiEntropy, ALL).lose(Replicate, &[3]);
            story.put(2, "b").get(1).wait(1).end()
        },
    ),
    story(
        "ring-late-read-repair",
        "A read repair reaches a home after a concurrent write; both values stay.",
        |builder| {
            let story = &mut Story::strict(builder);
            story.lose(AntiEntropy, ALL).lose(Replicate, &[3]).hold(ReadRepair, &[3]);
            story.put(1, "a").get(1).wait(1).allow(Replicate).put(3, "b").release(ReadRepair).end()
        },
    ),
    story(
        "ring-hints-wait-for-their-homes",
        "Only fallbacks have a write, and cannot reach the homes for seconds; they keep it.",
        |builder| {
            Story::sloppy(builder).partition(&[4, 5]).put(4, "a").expect_no_failure().wait(2).end()
        },
    )
    .requires(&[Requirement::SloppyQuorums]),
    story(
        "ring-handoff",
        "Two homes receive a write by handoff only; the Merkle trees of all homes agree.",
        |builder| {
            let story = &mut Story::sloppy(builder);
            story.lose(AntiEntropy, ALL).partition(&[1, 4, 5]).put(1, "a");
            story.wait(1).heal().wait(GOSSIP).end()
        },
    )
    .requires(&[Requirement::SloppyQuorums]),
    story(
        "ring-dead-server-returns",
        "A server is cut off until all others believe that it is dead; it refutes that rumor.",
        |builder| Story::sloppy(builder).partition(&[3]).wait(GOSSIP).put(1, "a").end(),
    )
    .requires(&[Requirement::FailureDetector]),
    story(
        "ring-read-during-a-join",
        "A server joins, but its keys do not arrive; reads with R = 1 still return all writes.",
        |builder| {
            let quorums = RingQuorums { r: 1, w: 3, sloppy: false };
            let knobs = RingKnobs { quorums, spares: 1, ..RingKnobs::default() };
            let story = &mut Story::new(builder, 4, knobs, "");
            story.put(1, "a").lose(AntiEntropy, &[1, 2, 3, 4]).lose(Handoff, &[4]);
            // With 1,000 virtual nodes, the server is a home of almost every key.
            story.call(4, KvOp::SetVirtualNodes { server: 4, count: 1_000, range: None });
            story.wait(2).get(4).expect_no_failure().end()
        },
    )
    .requires(&[Requirement::Moves]),
    // Deletes.
    story(
        "ring-late-delete",
        "A delete reaches a home after a concurrent write; that write stays.",
        |builder| {
            let story = &mut Story::strict(builder);
            story.put(1, "a").get(1).lose(AntiEntropy, ALL).lose(Collection, &[2]);
            story.hold(Replicate, &[2]).delete(1).wait(1).allow(Replicate);
            story.put(2, "b").release(Replicate).end()
        },
    ),
    story(
        "ring-delete-while-a-home-is-down",
        "A home is down for long while its key is deleted; the value does not return with it.",
        |builder| {
            let story = &mut Story::strict(builder);
            story.put(1, "a").wait(1).power_off(&[3]).get(1).delete(1).wait(2 * GOSSIP).end()
        },
    ),
    story(
        "ring-hint-of-a-deleted-value",
        "A fallback with a hint is cut off while the key is deleted; the value does not return.",
        |builder| {
            let story = &mut Story::sloppy(builder);
            story.partition(&[1, 4]).put(1, "a").partition(&[4]);
            story.get(1).delete(1).wait(2 * GOSSIP).end()
        },
    )
    .requires(&[Requirement::SloppyQuorums]),
    story(
        "ring-write-arrives-after-its-tombstone",
        "A message with a value arrives after its tombstone is collected; the value does not return.",
        |builder| {
            let story = &mut Story::strict(builder);
            story.hold(Replicate, &[3]).put(1, "a").wait(1).allow(Replicate);
            story.get(1).delete(1).wait(GOSSIP).release(Replicate).end()
        },
    )
    .requires(&[Requirement::SafeCollection]),
];
