//! Moves one shard back and forth between two groups, without a controller of the submission.
//!
//! The tester then knows what each group must answer after each step. It also repeats old steps in
//! every state of the shard, which late messages would do only rarely.

use super::checks::OWNER_PATIENCE;
use super::ops::key_in;
use super::steps::{MoveStep, MoveVerb};
use super::{FIRST_GROUP, ShardRun};
use bytes::Bytes;
use shardlab_labs::Env;
use shardlab_labs::kv::{PutError, Version};
use shardlab_labs::shard::{ConfigNum, Gid, GroupClerk, GroupError};
use sim::oracle::CheckInfo;
use std::sync::Arc;
use std::time::Duration;

pub const STEP_EFFECT: CheckInfo = CheckInfo::external(
    "step-effect",
    "A group serves a shard, with its latest values and versions, from the install until the \
     freeze. A repeated step changes nothing",
    "the course, part 5A: the states of a shard",
    "Follow each freeze, install and delete of this shard, with its number. A step can arrive \
     again, even after later moves. `debug --at` shows what the group has stored after each.",
);

const SHARD: usize = 7;
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// No key reaches this version, so a put with it never takes effect.
const UNREACHED_VERSION: Version = 1 << 30;

pub struct Shuttle {
    run: Arc<ShardRun>,
    env: Env,
    key: String,
    clerks: [Box<dyn GroupClerk>; 2],
    /// The number of steps so far. Each move has three.
    taken: usize,
    /// What the freeze of each move has returned.
    contents: Vec<Bytes>,
    /// The value and the version of the key.
    entry: Option<(String, Version)>,
}

fn nth_step(nth: usize) -> MoveStep {
    let verb = [MoveVerb::Freeze, MoveVerb::Install, MoveVerb::Delete][nth % 3];
    let side = (nth / 3 + usize::from(verb == MoveVerb::Install)) % 2;
    MoveStep { verb, shard: SHARD, gid: FIRST_GROUP + side as Gid, num: 2 + nth as ConfigNum / 3 }
}

impl Shuttle {
    pub fn new(run: Arc<ShardRun>, env: Env) -> Shuttle {
        let connect = run.connect(&env).expect("only code with layers has plans with steps");
        let connect = |gid| connect(run.plan.group_servers(gid));
        let clerks = [FIRST_GROUP, FIRST_GROUP + 1].map(connect);
        let key = key_in(SHARD, 's');
        Shuttle { run, env, key, clerks, taken: 0, contents: Vec::new(), entry: None }
    }

    /// Takes the next step. Each owner writes the key, so that each older content is outdated.
    pub async fn advance(&mut self) {
        if self.taken == 0 {
            self.write(FIRST_GROUP).await;
        }
        let step = nth_step(self.taken);
        self.taken += 1;
        self.take(self.taken - 1, "the step").await;
        if step.verb == MoveVerb::Install {
            self.write(step.gid).await;
        }
    }

    /// Repeats all steps so far. The latest comes last: a freeze shows whether the content is left.
    pub async fn repeat(&mut self) {
        for nth in 0..self.taken {
            self.take(nth, "the repeated step").await;
        }
    }

    async fn take(&mut self, nth: usize, label: &str) {
        let step = nth_step(nth);
        self.run.referee.note(Some(self.env.me()), &format!("the tester takes {label}: {step}"));
        if let Err(what) = self.check_step(nth).await {
            let detail = format!("after {label} `{step}`, the group {what}");
            self.run.referee.violate(&STEP_EFFECT, detail);
        }
    }

    async fn check_step(&mut self, nth: usize) -> Result<(), String> {
        let step = nth_step(nth);
        let is_latest = nth + 1 == self.taken;
        let mut reply = self.send(nth).await;
        // A group need not answer an outdated step.
        while is_latest && reply == Err(GroupError::Unknown) {
            self.env.sleep(RETRY_PAUSE).await;
            reply = self.send(nth).await;
        }
        if is_latest && step.verb == MoveVerb::Freeze {
            let lost = "returns no content, although the new owner does not have the shard yet";
            self.contents.truncate(nth / 3);
            self.contents.push(reply.ok().flatten().ok_or(lost)?);
        }
        self.check_get(step.gid).await?;
        if is_latest && self.owner() != Some(step.gid) {
            let key = self.key.clone();
            let answer = self.clerk(step.gid).put(&key, "", UNREACHED_VERSION).await;
            if answer.is_ok_and(|result| result != Err(PutError::Maybe)) {
                return Err(format!("executes a put of `{key}`, but must answer `WrongGroup`"));
            }
        }
        Ok(())
    }

    async fn send(&mut self, nth: usize) -> Result<Option<Bytes>, GroupError> {
        let MoveStep { verb, shard, gid, num } = nth_step(nth);
        let content = self.contents.get(nth / 3).cloned().unwrap_or_default();
        let clerk = self.clerk(gid);
        match verb {
            MoveVerb::Freeze => clerk.freeze_shard(shard, num).await,
            MoveVerb::Install => clerk.install_shard(shard, content, num).await.map(|()| None),
            MoveVerb::Delete => clerk.delete_shard(shard, num).await.map(|()| None),
        }
    }

    /// The group that must serve the shard after the latest step.
    fn owner(&self) -> Option<Gid> {
        (self.taken % 3 != 1).then(|| FIRST_GROUP + (self.taken as Gid + 1) / 3 % 2)
    }

    async fn check_get(&mut self, gid: Gid) -> Result<(), String> {
        let serves = self.owner() == Some(gid);
        let expected = serves.then(|| self.entry.clone()).ok_or(GroupError::WrongGroup);
        match self.get(gid).await {
            found if found == expected => Ok(()),
            found => Err(format!("answers a get with `{found:?}` instead of `{expected:?}`")),
        }
    }

    async fn get(&mut self, gid: Gid) -> Result<Option<(String, Version)>, GroupError> {
        let key = self.key.clone();
        let began = self.env.now();
        loop {
            let may_refuse = self.owner() == Some(gid) && self.env.now() < began + OWNER_PATIENCE;
            match self.clerk(gid).get(&key).await {
                Err(GroupError::WrongGroup) if may_refuse => self.env.sleep(RETRY_PAUSE).await,
                Err(GroupError::Unknown) => self.env.sleep(RETRY_PAUSE).await,
                answer => return answer,
            }
        }
    }

    /// The next get shows whether the put has taken effect.
    async fn write(&mut self, gid: Gid) {
        let version = self.entry.as_ref().map_or(0, |(_, version)| *version);
        let key = self.key.clone();
        let value = format!("v{}", version + 1);
        while self.clerk(gid).put(&key, &value, version).await == Err(GroupError::Unknown) {
            self.env.sleep(RETRY_PAUSE).await;
        }
        self.entry = Some((value, version + 1));
    }

    fn clerk(&mut self, gid: Gid) -> &mut dyn GroupClerk {
        &mut *self.clerks[(gid - FIRST_GROUP) as usize]
    }
}
