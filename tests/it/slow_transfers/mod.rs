//! On links of 4 and 20 Mbit/s, each transfer ends, and carries little more than its data.

mod cluster;
mod ring;
mod uploads;

use crate::world::run_observed;
use bytes::Bytes;
use labrpc::sim::{
    BootFn, DiskConditions, DropReason, EventTime, NetConditions, Observed, Observer, SendOutcome,
    SimCommand, SimHandle, View,
};
use labrpc::{Env, NodeId, Time, Tuning};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

const CLIENT: u32 = 40;
/// About the largest value.
const MEGABYTE: usize = 1_000_000;

/// The bytes that the links have carried, by sender, receiver and kind.
#[derive(Default)]
struct CarriedBytes(BTreeMap<(u32, u32, &'static str), usize>);

impl Observer for CarriedBytes {
    fn observe(
        &mut self,
        _: EventTime,
        seen: &Observed<'_>,
        _: &View<'_>,
        _: &mut Vec<SimCommand>,
    ) {
        if let Observed::Sent { packet, sending } = seen
            && !matches!(sending, SendOutcome::Lost(DropReason::Overflow))
        {
            let key = (packet.from.0, packet.to.0, packet.kind.name());
            *self.0.entry(key).or_default() += packet.body.len();
        }
    }
}

/// A simulation whose links are fast until [`SlowLinks::slow_down`].
struct SlowLinks {
    lab: SimHandle,
    /// In bytes per second.
    rate: u64,
    since: Time,
    client: Env,
}

/// Runs a test at both rates. At the higher one, links also drop what exceeds a queue.
fn at_both_rates<F: Future<Output = ()>>(test: impl Fn(SlowLinks) -> F + Copy + Send + 'static) {
    for (rate, queue) in [(500_000, 128 << 20), (2_500_000, 400_000)] {
        let main = move |lab: SimHandle| async move {
            lab.tune(Tuning::new(vec![("link_queue_bytes", queue)], None));
            let client = boot(&lab, CLIENT, std::future::ready).await;
            let client = client.lock().unwrap().take().unwrap();
            test(SlowLinks { since: lab.now(), lab, rate, client }).await;
        };
        run_observed(rate, NetConditions::default(), CarriedBytes::default(), main);
    }
}

/// Adds a node. Returns the result of its latest boot.
async fn boot<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
    lab: &SimHandle,
    node: u32,
    start: impl Fn(Env) -> F + Send + Sync + 'static,
) -> Arc<Mutex<Option<T>>> {
    let (node, result) = (NodeId(node), Arc::new(Mutex::new(None)));
    let into = result.clone();
    let booter: BootFn = Arc::new(move |env| {
        let (started, into) = (start(env), into.clone());
        Box::pin(async move {
            let started = started.await;
            *into.lock().unwrap() = Some(started);
        })
    });
    lab.add_node(node, DiskConditions::default(), booter);
    lab.execute(SimCommand::Boot { node });
    lab.sleep(Duration::from_millis(100)).await;
    result
}

impl SlowLinks {
    /// Limits all links, and begins to count.
    fn slow_down(&mut self) {
        let net = NetConditions { bandwidth: Some(self.rate), ..NetConditions::default() };
        self.lab.execute(SimCommand::Net(net));
        self.lab.with_observer(|traffic: &mut CarriedBytes| traffic.0.clear());
        self.since = self.lab.now();
    }

    async fn pause(&self, seconds: u64) {
        self.lab.sleep(Duration::from_secs(seconds)).await;
    }

    /// Fails unless a transfer of `data` bytes ends at half the rate, plus some rounds of messages.
    async fn wait_until(&self, data: usize, mut is_done: impl AsyncFnMut() -> bool) {
        let limit = self.since + Duration::from_secs(8 + 2 * data as u64 / self.rate);
        while !is_done().await {
            assert!(self.lab.now() < limit, "{data} bytes take too long at {} bytes/s", self.rate);
            self.lab.sleep(Duration::from_millis(200)).await;
        }
    }

    /// Checks all messages on the selected links, including copies that are sent late.
    async fn assert_carried(&self, data: usize, selects: impl Fn(u32, u32) -> bool) {
        let (rate, took) = (self.rate, self.lab.now().since(self.since));
        self.pause(3).await;
        let mut traffic = self.lab.with_observer(|traffic: &mut CarriedBytes| traffic.0.clone());
        traffic.retain(|(from, to, _), _| selects(*from, *to));
        let ratio = traffic.values().sum::<usize>() as f64 / data as f64;
        println!("{ratio:.2} times {data} bytes in {took:.1?} at {rate} bytes/s");
        traffic.retain(|_, bytes| *bytes > data / 100);
        assert!((1.0..=1.3).contains(&ratio), "{traffic:?}");
    }
}

fn key(nth: usize) -> Bytes {
    format!("key{nth:05}").into()
}

fn value(size: usize) -> Bytes {
    vec![7; size].into()
}
