//! Code that knows only `Plan` can see and override the settings in a scenario's `builder.spec`.

use futures::future::BoxFuture;
use shardlab::suites;
use sim::prelude::*;
use std::collections::BTreeMap;
use std::sync::Arc;

const SMALL_PAGES: Scenario = Scenario::extended("small-pages", "Pages are small.", small_pages);

fn small_pages(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan(3);
    // The value in the plan wins, even though it is set first.
    plan.set("page_bytes", 100);
    builder.spec.set("page_bytes", 200);
    builder.spec.set("page_items", 3);
    plan
}

struct AdaptsPages(Arc<dyn SystemUnderTest>);

impl SystemUnderTest for AdaptsPages {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn boot(&self, env: Env, setup: PeerSetup) -> BoxFuture<'static, Result<Booted, String>> {
        self.0.boot(env, setup)
    }

    fn recover(&self, node: NodeId, disk: &dyn Directory) -> Result<Recovered, String> {
        self.0.recover(node, disk)
    }

    fn adapt_plan(&self, plan: &mut Plan) {
        let items = plan.settings()["page_items"];
        plan.set("page_bytes", 10 * items);
        plan.unset("page_items");
    }
}

#[test]
fn a_drawn_plan_has_its_own_settings_and_leaves_the_builder_as_it_was() {
    let mut builder = PlanBuilder::new("outer", 0, &*suites::raft().system);
    builder.spec.set("exports", 1);
    let before = builder.spec.clone();
    let plan = SMALL_PAGES.draw(&mut builder);
    assert_eq!(plan.settings(), BTreeMap::from([("page_bytes", 100), ("page_items", 3)]));
    assert_eq!(builder.spec, before);
}

#[test]
fn an_adapter_can_read_change_and_remove_settings() {
    let suite = Suite::of(Arc::new(AdaptsPages(suites::raft().system)), [SMALL_PAGES].iter());
    let plan = suite.plan(&SMALL_PAGES, 0, None);
    assert_eq!(plan.settings(), BTreeMap::from([("page_bytes", 30)]));
}
