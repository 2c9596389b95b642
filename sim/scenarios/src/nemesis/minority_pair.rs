//! Minority pair: a leader continues with too few followers for a majority, and the next leader
//! overwrites its entries. When the first leader leads again, it receives the old acknowledgements
//! of these followers. They are paused, so their logs still contain the old entries.
//!
//! Targets acknowledgements that are accepted in a later term than the one in which they were sent.

use super::{NOW, NemesisSteps, it, release, remove_rule, transfer_leadership};
use crate::feature::Feature;
use crate::messages::sent;
use labrpc::sim::{DurationRange, SimDuration};
use sim_model::plan::{Action, Selector, TriggerEvent};
use sim_model::system::MessageClass;

pub(super) const NEMESIS: Feature = Feature {
    name: "minority-pair",
    about: "leaders continue with a minority, lose their entries, and lead again while old acknowledgements arrive",
    needs: |it| it.knows_messages(),
    install: |builder, plan, duration| {
        transfer_leadership(builder, plan, duration);
        // If possible, the leader and these followers are fewer than a majority.
        let too_few = (plan.servers - plan.majority()).saturating_sub(1).max(1);
        // The selector picks followers in each group, because any group may elect the next leader.
        let of_group = |group| Selector::Followers.and(Selector::Group(group)).any(too_few);
        let companions =
            (1..=plan.groups).map(of_group).reduce(Selector::or).expect("there is a group");
        let companion = || Selector::bound("companion");
        let then = [
            (
                DurationRange::of(SimDuration::ZERO, SimDuration::millis(100)),
                Action::Bind { name: "companion".into(), who: companions },
            ),
            (NOW, Action::Partition(vec![it().or(companion())])),
            (NOW, sent(companion(), it()).of([MessageClass::AppendReply]).hold("acknowledged")),
            (DurationRange::millis(400, 1_500), remove_rule("acknowledged")),
            (NOW, Action::Pause(companion())),
            (NOW, Action::Heal),
            // If another server leads by now, it transfers the leadership back.
            (DurationRange::millis(200, 900), Action::Transfer { to: it() }),
            (DurationRange::millis(5, 100), release("acknowledged")),
            (DurationRange::millis(5, 300), Action::Resume(companion())),
        ];
        let rest = SimDuration::millis(builder.rng.in_range(2_500..=4_000));
        plan.whenever(TriggerEvent::Elected, rest, 900_000, then);
    },
    ..Feature::NEMESIS
};
