//! Lets the watches of one client share their requests, so that a shard does not work for each.
//!
//! One task for each watched shard collects the questions of the watches. It reads the changes
//! after the earliest revision, for the prefix that all questions have in common, and gives each
//! question its part. An answer comes from a read that began after the question, so it is as fresh
//! as that of [`Clerk::changes`]. No change is kept between two reads.

use super::Clerk;
use crate::rsm::Failure;
use crate::shardmaster::ShardId;
use bytes::Bytes;
use futures::channel::oneshot;
use futures::future::select;
use kvapi::ChangePage;
use labrpc::{Env, Time};
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The pause between two reads of a shard that changes.
const MIN_PAUSE: Duration = Duration::from_millis(10);
/// While a shard does not change, the pause doubles up to this limit.
const MAX_PAUSE: Duration = Duration::from_millis(200);
/// How long a question waits for a matching change. Each empty answer wakes a watch for nothing,
/// but also tells it that the shard is reachable.
const LONGEST_WAIT: Duration = Duration::from_millis(800);

/// The shards that the watches of a client have asked.
#[derive(Default)]
pub struct SharedChanges(Mutex<BTreeMap<ShardId, SharedQueue>>);

type SharedQueue = Arc<Mutex<QuestionQueue>>;

struct QuestionQueue {
    /// The questions that the task has not seen yet.
    arrived: Vec<ChangeQuestion>,
    /// `None` while a task has the clerk. The task ends when no question is left.
    idle_clerk: Option<Clerk>,
    /// Dropping it ends the pause of the task.
    pause: Option<oneshot::Sender<()>>,
}

struct ChangeQuestion {
    prefix: Bytes,
    after: u64,
    /// Until then, only a matching change or an error is an answer.
    waits_until: Option<Time>,
    answer: oneshot::Sender<Result<ChangePage, Failure>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl SharedChanges {
    /// A reader that asks these shards, one after another.
    pub fn reader(&self, env: Env, shards: &[ShardId], clerk: impl Fn() -> Clerk) -> ChangeReader {
        let mut known = lock(&self.0);
        let new = || QuestionQueue { arrived: Vec::new(), idle_clerk: Some(clerk()), pause: None };
        let queues = shards.iter().map(|&shard| {
            (shard, known.entry(shard).or_insert_with(|| Arc::new(Mutex::new(new()))).clone())
        });
        ChangeReader { env, queues: queues.collect() }
    }
}

/// Takes the place of a clerk in a watch.
pub struct ChangeReader {
    env: Env,
    queues: BTreeMap<ShardId, SharedQueue>,
}

impl ChangeReader {
    /// Like [`Clerk::changes`]. A reader of only one shard waits a moment for a matching change.
    ///
    /// # Errors
    /// As for [`Clerk::changes`].
    ///
    /// # Panics
    /// If the shard is not one of this reader.
    pub async fn changes(
        &self,
        shard: ShardId,
        prefix: Bytes,
        after: u64,
    ) -> Result<ChangePage, Failure> {
        let (shared, (answer, answered)) = (&self.queues[&shard], oneshot::channel());
        let waits_until = (self.queues.len() == 1).then(|| self.env.now() + LONGEST_WAIT);
        let idle_clerk = {
            let mut queue = lock(shared);
            queue.arrived.push(ChangeQuestion { prefix, after, waits_until, answer });
            queue.pause.take_if(|_| waits_until.is_none());
            queue.idle_clerk.take()
        };
        if let Some(clerk) = idle_clerk {
            let task = ShardReading { env: self.env.clone(), shard, clerk, latest: 0 };
            self.env.spawn(task.run(shared.clone()));
        }
        match answered.await {
            Ok(answer) => answer,
            // The task has ended with its client, and so will this watch.
            Err(oneshot::Canceled) => std::future::pending().await,
        }
    }
}

/// The task of one shard.
struct ShardReading {
    env: Env,
    shard: ShardId,
    clerk: Clerk,
    /// The revision of the shard in the last read.
    latest: u64,
}

impl ShardReading {
    async fn run(mut self, shared: SharedQueue) {
        let (mut questions, mut pause) = (Vec::new(), MIN_PAUSE);
        loop {
            questions.append(&mut lock(&shared).arrived);
            let before = self.latest;
            questions = self.answer_all(questions).await;
            pause = if self.latest == before { (pause * 2).min(MAX_PAUSE) } else { MIN_PAUSE };
            let (end_pause, pause_ended) = oneshot::channel();
            {
                let mut queue = lock(&shared);
                if questions.is_empty() && queue.arrived.is_empty() {
                    queue.idle_clerk = Some(self.clerk);
                    return;
                }
                if questions.iter().any(|it| it.after < self.latest)
                    || queue.arrived.iter().any(|it| it.waits_until.is_none())
                {
                    continue;
                }
                queue.pause = Some(end_pause);
            }
            select(pin!(self.env.sleep(pause)), pause_ended).await;
        }
    }

    /// Reads until a page has covered each question. Returns the questions that still wait.
    async fn answer_all(&mut self, mut open: Vec<ChangeQuestion>) -> Vec<ChangeQuestion> {
        open.retain(|question| !question.answer.is_canceled());
        let mut waiting = Vec::new();
        while let Some(after) = open.iter().map(|question| question.after).min() {
            let prefix = open.iter().fold(open[0].prefix.clone(), |mut common, question| {
                let pairs = common.iter().zip(&question.prefix);
                common.truncate(pairs.take_while(|(one, other)| one == other).count());
                common
            });
            let page = match self.clerk.changes(self.shard, prefix, after).await {
                Ok((_, page)) => page,
                Err(failure) => {
                    open.into_iter().chain(waiting).for_each(|it| _ = it.answer.send(Err(failure)));
                    return Vec::new();
                }
            };
            if let ChangePage::Changes { latest, .. } = page {
                self.latest = latest;
            }
            let now = self.env.now();
            for question in open.extract_if(.., |it| it.after == after || covers(&page, it.after)) {
                waiting.extend(question.take_from(&page, now));
            }
        }
        waiting
    }
}

/// Whether a page that begins before the revision `after` also says what follows that revision.
fn covers(page: &ChangePage, after: u64) -> bool {
    match *page {
        ChangePage::Compacted { oldest } => after < oldest,
        ChangePage::Changes { until, latest, .. } => after < until || until == latest,
    }
}

impl ChangeQuestion {
    /// Answers with a part of a page that covers the question, or returns it to wait for more.
    fn take_from(self, page: &ChangePage, now: Time) -> Option<ChangeQuestion> {
        let part = match *page {
            ChangePage::Compacted { oldest } => ChangePage::Compacted { oldest },
            ChangePage::Changes { ref changes, until, latest } => {
                let later = &changes[changes.partition_point(|it| it.revision <= self.after)..];
                let own = later.iter().filter(|change| change.key.starts_with(&self.prefix));
                let changes = Vec::from_iter(own.cloned());
                let may_wait = self.after <= latest && self.waits_until.is_some_and(|it| now < it);
                if changes.is_empty() && may_wait {
                    return Some(ChangeQuestion { after: until, ..self });
                }
                ChangePage::Changes { changes, until, latest }
            }
        };
        _ = self.answer.send(Ok(part));
        None
    }
}
