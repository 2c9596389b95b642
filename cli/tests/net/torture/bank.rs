//! Transfers between accounts in different groups. Every read of all accounts, and every restored
//! backup, must show the same sum.

use super::load::{ClientKind, Progress, client_options};
use super::plan::SHARDS;
use bytes::Bytes;
use kvapi::{KeyGuard, OpKind, OpResult, Txn, TxnOp, TxnReply};
use labrpc::Rng;
use server::backup;
use server::client::{Client, ClientOptions};
use shardlab::shardmaster::shard_of;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;

const OPENING_BALANCE: i64 = 1_000;
const TOTAL: i64 = OPENING_BALANCE * SHARDS as i64;
/// Shorter than many faults, so that clients abandon transactions while their keys are locked.
const TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Job {
    /// Transfers with two counters.
    Transfer,
    /// Reads two balances, and writes new ones unless they have changed.
    GuardedTransfer,
    /// Reads all accounts.
    Audit,
    Backup,
}

pub(crate) struct Bank {
    pub progress: Vec<Arc<Progress>>,
    workers: Vec<JoinHandle<Vec<PathBuf>>>,
}

impl Bank {
    /// Creates the accounts, and starts a client for each job.
    pub(crate) async fn open(client: &Client, endpoints: &[String], seed: u64, dir: &Path) -> Bank {
        for account in accounts() {
            client.put(account, OPENING_BALANCE.to_string()).await.unwrap();
        }
        let mut bank = Bank { progress: Vec::new(), workers: Vec::new() };
        for job in [Job::Transfer, Job::GuardedTransfer, Job::Audit, Job::Backup] {
            let options = ClientOptions { timeout: TIMEOUT, ..client_options() };
            let client = Client::connect(endpoints, options).await.unwrap();
            let progress = Progress::of(ClientKind::Bank(job));
            bank.progress.push(progress.clone());
            bank.workers.push(tokio::spawn(work(job, client, seed, dir.into(), progress)));
        }
        bank
    }

    /// Stops the clients, and returns their backups.
    pub(crate) async fn close(self) -> Vec<PathBuf> {
        self.progress.iter().for_each(|it| it.stop());
        let mut backups = Vec::new();
        for worker in self.workers {
            backups.extend(worker.await.expect("every read shows the total"));
        }
        let done = Vec::from_iter(self.progress.iter().map(|it| (it.kind, it.done())));
        println!("completed jobs of the bank: {done:?}");
        backups
    }
}

/// Checks the accounts, and then replaces them with those of each backup. No key may be locked.
pub(crate) async fn audit_backups(client: &Client, backups: &[PathBuf]) {
    let total = async || sum(&read(client, &accounts()).await.expect("all nodes are running"));
    assert_eq!(total().await, TOTAL);
    for file in backups {
        for account in accounts() {
            assert!(client.delete(account).await.unwrap());
        }
        backup::restore(client, file).await.unwrap();
        assert_eq!(total().await, TOTAL, "{}", file.display());
    }
}

/// One in each shard.
fn accounts() -> Vec<Bytes> {
    let of_shard = |shard| {
        let mut names = (0..).map(|nth| Bytes::from(format!("account-{nth}")));
        names.find(|name| shard_of(name, SHARDS).0 == shard).unwrap()
    };
    (0..SHARDS).map(of_shard).collect()
}

/// Returns the backups that it has taken.
async fn work(
    job: Job,
    client: Client,
    seed: u64,
    dir: PathBuf,
    progress: Arc<Progress>,
) -> Vec<PathBuf> {
    let mut rng = Rng::new(seed, &format!("{job:?}"));
    let mut accounts = accounts();
    let mut backups = Vec::new();
    while !progress.is_stopped() {
        rng.shuffle(&mut accounts);
        let amount = rng.in_range(1..=100) as i64;
        let is_done = match job {
            Job::Transfer => {
                let ops = [(0, -amount), (1, amount)]
                    .map(|(nth, by)| TxnOp::new(accounts[nth].clone(), OpKind::Incr(by)));
                client.transact(Txn { guards: Vec::new(), ops: ops.into() }).await.is_ok()
            }
            Job::GuardedTransfer => transfer_guarded(&client, &accounts[..2], amount).await,
            Job::Audit => {
                let found = read(&client, &accounts).await;
                found.inspect(|found| assert_eq!(sum(found), TOTAL, "{found:?}")).is_some()
            }
            Job::Backup => {
                let file = dir.join(format!("backup-{}", backups.len()));
                let is_saved = backup::save(&client, &file, 2 * TIMEOUT).await.is_ok();
                backups.extend(is_saved.then_some(file));
                is_saved
            }
        };
        if is_done {
            progress.count();
        }
        let longest = Duration::from_millis(if job == Job::Backup { 2_000 } else { 20 });
        tokio::time::sleep(rng.duration_between(Duration::ZERO, longest)).await;
    }
    client.close().await;
    backups
}

async fn transfer_guarded(client: &Client, pair: &[Bytes], amount: i64) -> bool {
    let Some(found) = read(client, pair).await else { return false };
    let mut txn = Txn::default();
    for ((key, found), by) in pair.iter().zip(found).zip([-amount, amount]) {
        let value = (balance(&found) + by).to_string();
        txn.guards.push(KeyGuard { key: key.clone(), revision: found.before.unwrap().revision });
        txn.ops.push(TxnOp::new(key.clone(), OpKind::set(value)));
    }
    matches!(client.transact(txn).await, Ok(TxnReply::Committed(_)))
}

async fn read(client: &Client, keys: &[Bytes]) -> Option<Vec<OpResult>> {
    let ops = keys.iter().cloned().map(TxnOp::get).collect();
    match client.transact(Txn { guards: Vec::new(), ops }).await.ok()? {
        TxnReply::Committed(results) => Some(results),
        TxnReply::Aborted => panic!("a transaction without guards was aborted"),
    }
}

fn balance(found: &OpResult) -> i64 {
    str::from_utf8(found.value.as_ref().expect("the account exists")).unwrap().parse().unwrap()
}

fn sum(found: &[OpResult]) -> i64 {
    found.iter().map(balance).sum()
}
