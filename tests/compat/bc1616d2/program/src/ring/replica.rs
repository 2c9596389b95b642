//! A server. It coordinates the requests of clients, stores the keys of which it is a home, and
//! sends them to their other homes in rounds.
//!
//! A tombstone is collected after a grace period, as in Cassandra. So the ring assumes that no
//! message is delayed for longer than that period.

use super::lab::{ACKNOWLEDGES_FROM_MEMORY, COLLECTS_WITHOUT_ASKING};
use super::object::CausalObject;
use super::placement::{HashCircle, hash};
use super::rpc::{FETCH, GET, KeyUpdate, PUT, REPAIR, STORE, SYNC, call, decode, encode};
use bytes::Bytes;
use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use labrpc::persister::Saver;
use labrpc::{Env, Kind, NodeId, Request, lock};
use serde::de::DeserializeOwned;
use sim::system::ring::{KeyState, MemberState, RingSetup, RingState, RingStep};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// How long a server waits for another one.
const TIMEOUT: Duration = Duration::from_millis(400);
/// The pause between two rounds of anti-entropy.
const ROUND: Duration = Duration::from_millis(500);
/// The grace period: all homes must confirm a tombstone in this many rounds.
const GRACE_ROUNDS: u32 = 8;

#[derive(Default)]
struct KeyTable {
    objects: BTreeMap<Bytes, CausalObject>,
    /// For each tombstone, the rounds since its last change in which all homes have confirmed it.
    confirmations: BTreeMap<Bytes, u32>,
    is_dirty: bool,
}

pub struct RingReplica {
    env: Env,
    setup: RingSetup,
    circle: HashCircle,
    table: Mutex<KeyTable>,
    saver: futures::lock::Mutex<Saver>,
}

impl RingReplica {
    pub async fn boot(env: Env, setup: RingSetup) -> Result<Arc<RingReplica>, String> {
        let opened = Saver::open(env.disk(), &format!("foreign ring {}", env.id()), None).await;
        let (saver, saved) = opened.map_err(|refused| refused.to_string())?;
        let objects = if saved.state.is_empty() { BTreeMap::new() } else { decode(&saved.state) };
        let replica = Arc::new(RingReplica {
            env: env.clone(),
            circle: HashCircle::new(&setup.knobs, setup.servers),
            setup,
            table: Mutex::new(KeyTable { objects, ..KeyTable::default() }),
            saver: saver.into(),
        });
        env.spawn(replica.clone().serve());
        env.spawn(replica.clone().anti_entropy());
        Ok(replica)
    }

    fn has_bug(&self, name: &str) -> bool {
        self.setup.bug.as_deref() == Some(name)
    }

    async fn serve(self: Arc<Self>) {
        loop {
            let request = self.env.accept().await;
            self.env.spawn(self.clone().handle(request));
        }
    }

    async fn handle(self: Arc<Self>, request: Request) {
        let reply = if request.kind == GET {
            let (key, r) = decode(&request.body);
            encode(&self.read(key, r).await)
        } else if request.kind == PUT {
            let (key, object, w) = decode(&request.body);
            encode(&self.replicate(STORE, key, object, w).await)
        } else if request.kind == FETCH {
            let key: Bytes = decode(&request.body);
            encode(&lock(&self.table).objects.get(&key).cloned().unwrap_or_default())
        } else {
            decode::<Vec<KeyUpdate>>(&request.body).into_iter().for_each(|it| self.merge(it));
            if !self.has_bug(ACKNOWLEDGES_FROM_MEMORY) {
                self.save().await;
            }
            encode(&())
        };
        self.env.reply(&request, reply);
    }

    // --- as a coordinator

    /// Sends a request to all homes of a key, and returns the first `count` replies.
    async fn quorum<T: DeserializeOwned>(
        &self,
        key: &[u8],
        (kind, body): (Kind, Bytes),
        count: u32,
    ) -> Option<Vec<T>> {
        let deadline = self.env.now() + TIMEOUT;
        let ask = |home| call::<T>(&self.env, home, kind, body.clone(), deadline);
        let mut calls = FuturesUnordered::from_iter(self.circle.homes(key).into_iter().map(ask));
        let mut replies = Vec::new();
        while replies.len() < count as usize {
            replies.extend(calls.next().await?);
        }
        Some(replies)
    }

    async fn replicate(&self, kind: Kind, key: Bytes, object: CausalObject, w: u32) -> Option<()> {
        let body = encode(&vec![KeyUpdate { key: key.clone(), object, is_settled: false }]);
        self.quorum::<()>(&key, (kind, body), w).await.map(drop)
    }

    async fn read(self: &Arc<Self>, key: Bytes, r: u32) -> Option<CausalObject> {
        let copies: Vec<CausalObject> = self.quorum(&key, (FETCH, encode(&key)), r).await?;
        let mut merged = CausalObject::default();
        copies.iter().for_each(|copy| merged.merge(copy.clone()));
        if copies.iter().any(|copy| *copy != merged) {
            let (replica, object) = (self.clone(), merged.clone());
            self.env.spawn(async move { _ = replica.replicate(REPAIR, key, object, 1).await });
        }
        Some(merged)
    }

    // --- as a home

    fn merge(&self, KeyUpdate { key, object, is_settled }: KeyUpdate) {
        let mut table = lock(&self.table);
        if is_settled && !table.objects.contains_key(&key) {
            return;
        }
        let old = table.objects.get(&key).cloned().unwrap_or_default();
        let mut new = old.clone();
        new.merge(object);
        if new != old {
            let (before, after) = (old.values(), new.values());
            let step = RingStep::Changed { key: key.clone(), before, after, is_hint: false };
            (self.setup.observer)(step);
            table.confirmations.remove(&key);
            table.objects.insert(key, new);
            table.is_dirty = true;
        }
    }

    /// Returns when all changes so far are durable, also those that another task is saving.
    async fn save(&self) {
        let mut saver = self.saver.lock().await;
        let state = {
            let mut table = lock(&self.table);
            std::mem::take(&mut table.is_dirty).then(|| encode(&table.objects))
        };
        if let Some(state) = state
            && let Err(error) = saver.save(&state, None).await
        {
            self.env.halt(&error.to_string()).await;
        }
    }

    async fn anti_entropy(self: Arc<Self>) {
        loop {
            self.env.sleep(ROUND).await;
            let sent = lock(&self.table).objects.clone();
            let peers = self.circle.members.iter().filter(|peer| **peer != self.env.id());
            let silent = join_all(peers.map(|peer| self.push_to(*peer, &sent))).await;
            for (key, tombstone) in sent.iter().filter(|(_, object)| object.siblings.is_empty()) {
                let mut homes = self.circle.homes(key).into_iter();
                if homes.all(|home| !silent.contains(&Some(home)))
                    || self.has_bug(COLLECTS_WITHOUT_ASKING)
                {
                    self.confirm(key, tombstone);
                }
            }
            self.save().await;
        }
    }

    /// Sends a peer the objects of which it is a home. Returns the peer if it does not confirm.
    async fn push_to(&self, peer: NodeId, all: &BTreeMap<Bytes, CausalObject>) -> Option<NodeId> {
        let shared = all.iter().filter(|(key, _)| self.circle.homes(key).contains(&peer));
        let updates = Vec::from_iter(shared.map(|(key, object)| KeyUpdate {
            key: key.clone(),
            object: object.clone(),
            is_settled: lock(&self.table).confirmations.contains_key(key),
        }));
        if updates.is_empty() {
            return None;
        }
        let reply = call::<()>(&self.env, peer, SYNC, encode(&updates), self.env.now() + TIMEOUT);
        reply.await.is_none().then_some(peer)
    }

    fn confirm(&self, key: &Bytes, tombstone: &CausalObject) {
        let mut table = lock(&self.table);
        if table.objects.get(key) != Some(tombstone) {
            return;
        }
        let rounds = table.confirmations.entry(key.clone()).or_default();
        *rounds += 1;
        if *rounds == GRACE_ROUNDS {
            (self.setup.observer)(RingStep::Collected { key: key.clone() });
            table.confirmations.remove(key);
            table.objects.remove(key);
            table.is_dirty = true;
        }
    }

    /// The state for the final phase. A digest of all shared keys takes the place of a Merkle root.
    pub fn state(&self) -> RingState {
        let mut state = RingState::default();
        for (key, object) in &lock(&self.table).objects {
            let (digest, homes) = (hash(&encode(&(key, object))), self.circle.homes(key));
            state.keys.insert(key.clone(), KeyState { values: object.values(), digest, homes });
        }
        for member in &self.circle.members {
            let shared = state.keys.values().filter(|copy| copy.homes.contains(member));
            let merkle_root = shared.fold(0, |root, copy| root ^ copy.digest);
            let known = MemberState { is_moving: false, is_dead: false, merkle_root };
            state.members.insert(*member, known);
        }
        state
    }
}
