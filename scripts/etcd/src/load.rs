//! The load: clients in a closed loop, with the same operations for both clusters.

use crate::grpc::GrpcConnection;
use crate::http::{Api, Connection, Reply};
use bytes::Bytes;
use etcd_client::KvClient;
use hdrhistogram::Histogram;
use labrpc::Rng;
use server::client::Client;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The kind of an operation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// Set the value of a key.
    Write,
    /// Read the value of a key.
    Read,
    /// Either, with the same probability. Key numbers follow Zipf's law with the exponent 1.
    Mixed,
}

/// The cluster under load.
pub enum Store {
    /// etcd, with these connections to its leader.
    Etcd(Vec<KvClient>),
    /// shardlab, whose client finds the leader itself.
    Shardlab(Arc<Client>),
    /// shardlab, with these connections to the leader of its group.
    Grpc(Vec<GrpcConnection>),
    /// The HTTP server at this address. Each client has its own connection.
    Http(Api, String),
}

/// The parameters of the load.
#[derive(Clone, Copy, Debug)]
pub struct Load {
    /// The number of clients. Each executes one operation at a time.
    pub clients: u64,
    /// The number of keys.
    pub keys: u64,
    /// Size of a value in bytes.
    pub value_size: usize,
    /// Time at the start during which operations are not measured.
    pub warm_up: Duration,
    /// Time during which operations are measured.
    pub span: Duration,
}

/// The results of a measurement.
pub struct Measurements {
    /// Latency in microseconds of the successful operations that completed during the measurement.
    pub latency: Histogram<u64>,
    /// The number of successful operations, warm-up included.
    pub done: u64,
    /// The number of failed operations, and one of the error messages.
    pub failed: (u64, String),
}

impl Default for Measurements {
    fn default() -> Measurements {
        Measurements { latency: microseconds(), done: 0, failed: (0, String::new()) }
    }
}

/// A histogram for latencies of up to a minute. It has a fixed size, because a histogram does not
/// resize in `saturating_record`.
pub fn microseconds() -> Histogram<u64> {
    Histogram::new_with_bounds(1, 60_000_000, 3).expect("the bounds are valid")
}

impl Measurements {
    /// Adds the results of another client.
    pub fn add(&mut self, other: &Measurements) {
        self.latency.add(&other.latency).expect("both histograms have the same bounds");
        self.done += other.done;
        self.failed.0 += other.failed.0;
        if self.failed.1.is_empty() {
            self.failed.1.clone_from(&other.failed.1);
        }
    }
}

/// A single client.
enum LoadClient {
    Etcd(Box<KvClient>),
    Shardlab(Arc<Client>),
    Grpc(Box<GrpcConnection>),
    Http(Api, Connection),
}

impl LoadClient {
    async fn perform(&mut self, kind: Kind, number: u64, value: &Bytes) -> Reply<()> {
        match kind {
            Kind::Write => self.put(key(number), value).await,
            Kind::Read if self.length(key(number)).await? == Some(value.len()) => Ok(()),
            Kind::Mixed => unreachable!("`choose` decides"),
            Kind::Read => Err(format!("key {number} does not have the written value").into()),
        }
    }

    async fn put(&mut self, key: String, value: &Bytes) -> Reply<()> {
        match self {
            LoadClient::Etcd(etcd) => _ = etcd.put(key, value.to_vec(), None).await?,
            LoadClient::Shardlab(ours) => _ = ours.put(key, value.clone()).await?,
            LoadClient::Grpc(ours) => _ = ours.put(key, value.clone()).await?,
            LoadClient::Http(api, connection) => connection.put(*api, &key, value).await?,
        }
        Ok(())
    }

    /// Reads a key, and returns the length of its value.
    async fn length(&mut self, key: String) -> Reply<Option<usize>> {
        Ok(match self {
            LoadClient::Etcd(etcd) => {
                etcd.get(key, None).await?.kvs().first().map(|pair| pair.value().len())
            }
            LoadClient::Shardlab(ours) => ours.get(key).await?.map(|value| value.len()),
            LoadClient::Grpc(ours) => ours.get(key).await?.value.map(|value| value.len()),
            LoadClient::Http(api, connection) => Some(connection.get(*api, &key).await?.len()),
        })
    }
}

impl Store {
    /// Creates this many clients, each with its number.
    async fn clients(&self, count: u64) -> Reply<Vec<(u64, LoadClient)>> {
        let mut clients = Vec::new();
        for number in 0..count {
            let client = match self {
                Store::Etcd(all) => {
                    LoadClient::Etcd(all[number as usize % all.len()].clone().into())
                }
                Store::Shardlab(client) => LoadClient::Shardlab(client.clone()),
                Store::Grpc(all) => {
                    LoadClient::Grpc(all[number as usize % all.len()].clone().into())
                }
                Store::Http(api, address) => {
                    LoadClient::Http(*api, Connection::open(address).await?)
                }
            };
            clients.push((number, client));
        }
        Ok(clients)
    }

    /// Writes each key once.
    pub async fn fill(&self, load: Load) -> Reply<()> {
        let value = Bytes::from(vec![b'.'; load.value_size]);
        let share = |(number, mut one): (u64, LoadClient)| {
            let value = value.clone();
            tokio::spawn(async move {
                for nth in (number..load.keys).step_by(load.clients as usize) {
                    one.perform(Kind::Write, nth, &value).await?;
                }
                Reply::Ok(())
            })
        };
        let clients: Vec<_> = self.clients(load.clients).await?.into_iter().map(share).collect();
        for client in clients {
            client.await??;
        }
        Ok(())
    }

    /// Runs all clients until the time is up. Also returns the results of `look` at the start and
    /// at the end of the measurement.
    pub async fn measure<T>(
        &self,
        kind: Kind,
        load: Load,
        seed: u64,
        look: impl Fn() -> T,
    ) -> Reply<(Measurements, T, T)> {
        let from = Instant::now() + load.warm_up;
        let to = from + load.span;
        let value = Bytes::from(vec![b'.'; load.value_size]);
        let run = |(number, mut one): (u64, LoadClient)| {
            let (value, mut draw) = (value.clone(), draw(seed, number));
            tokio::spawn(async move {
                let mut found = Measurements::default();
                loop {
                    let begun = Instant::now();
                    if begun >= to {
                        return found;
                    }
                    let (kind, number) = choose(kind, load.keys, &mut draw);
                    let outcome = one.perform(kind, number, &value).await;
                    let over = Instant::now();
                    found.done += u64::from(outcome.is_ok());
                    match outcome {
                        Ok(()) if from <= over && over < to => {
                            found.latency.saturating_record((over - begun).as_micros() as u64);
                        }
                        Ok(()) => {}
                        Err(why) => found.failed = (found.failed.0 + 1, why.to_string()),
                    }
                }
            })
        };
        let clients: Vec<_> = self.clients(load.clients).await?.into_iter().map(run).collect();
        tokio::time::sleep_until(from.into()).await;
        let before = look();
        tokio::time::sleep_until(to.into()).await;
        let after = look();
        let mut all = Measurements::default();
        for client in clients {
            all.add(&client.await.expect("clients do not panic"));
        }
        Ok((all, before, after))
    }
}

/// Draws a read or a write, and the number of its key.
fn choose(kind: Kind, keys: u64, draw: &mut Rng) -> (Kind, u64) {
    if kind != Kind::Mixed {
        return (kind, draw.below(keys));
    }
    // Each power of two is equally likely, so the probability of a rank is about 1 / rank.
    let rank = (keys as f64).powf(draw.below(1 << 32) as f64 / (1u64 << 32) as f64) as u64;
    (*draw.pick(&[Kind::Read, Kind::Write]), rank.clamp(1, keys) - 1)
}

/// Returns the random stream for the keys of a client, which is the same for both clusters.
fn draw(seed: u64, client: u64) -> Rng {
    Rng::new(seed, &format!("client {client}"))
}

fn key(number: u64) -> String {
    format!("compare/{number:08}")
}
