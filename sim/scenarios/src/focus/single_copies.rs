//! A server of a ring accepts writes while it is cut off, so it has their only copies. A fault then
//! strikes while it passes them on.
//!
//! Targets servers that forget an object too early. With more copies, anti-entropy hides the loss.

use super::activities::data_move;
use crate::feature::{Feature, Lab};
use labrpc::sim::SimDuration;
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::dsl::idle_client;
use sim_model::plan::{Action, Client, KvOp, Op, Selector, Step};
use sim_model::system::ring::RingQuorums;

pub(super) const FOCUS: Feature = Feature {
    name: "single-copies",
    about: "a server of a ring has the only copies of some writes, and faults strike while it passes them on",
    labs: &[Lab::Ring],
    needs: |it| it.ring_abilities.sloppy_quorums,
    weight: 7,
    install: |builder, plan, duration| {
        let (it, others) = (|| Selector::s(1), || Selector::s(1).not());
        plan.knobs.ring.quorums = RingQuorums { r: 1, w: 1, sloppy: true };
        plan.servers += 1;
        // Only writes without a context: a later write must not replace a lost one.
        let write = |nth| {
            let key = format!("single{}.{}", nth / 20, nth % 3);
            Op::Kv { after: SimDuration::millis(60), op: KvOp::Put { key, value: "v".into() } }
        };
        let ops = (0..duration.0.as_millis() / 60).map(write).collect();
        plan.clients.push(Client { ops, ..idle_client(it()) });
        for _ in 0..duration.0.as_secs() / 3 {
            plan.disconnect(it()).sleep_millis(builder.rng.in_range(300..=3_500)).connect(it());
            let span = SimDuration::millis(builder.rng.in_range(500..=1_500));
            match builder.rng.below(5) {
                0 | 1 => {
                    _ = plan
                        .act(Action::StallDisk { who: others(), span })
                        .sleep(SimDuration(span.0 * 9 / 10))
                        .power_off(others())
                }
                2 | 3 => {
                    plan.sleep(span)
                        .act(Action::Cut { from: it(), to: others() })
                        .sleep_millis(400);
                    plan.act(Action::Heal).hold_all("replies", others(), it()).sleep_millis(400);
                    plan.act(Action::Cut { from: it(), to: others() }).sleep_millis(600);
                    plan.release("replies").sleep_millis(400);
                }
                _ => plan.script.extend(data_move(builder, plan).map(Step::Do)),
            }
            plan.act(Action::Heal).restart(Selector::All).sleep_millis(500);
        }
    },
    ..Feature::FOCUS
};
