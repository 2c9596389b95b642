//! Executes the steps of a script: actions, waits and expectations.

use super::plan_runner::{PlanRunner, Proposed, Stop};
use super::stall::{Attempts, Cause};
use crate::monitor::{Monitored, Traffic, TrafficCounter};
use labrpc::sim::{DiskVersion, DurationRange, NodeSet, SimDuration};
use labrpc::{NodeId, Term, Time};
use sim_model::checks::Symptom;
use sim_model::plan::{Condition, OnTimeout, Selector, Step};
use sim_model::system::MessageClass;
use sim_oracle::hash_of_command;
use std::collections::BTreeSet;
use std::pin::Pin;
use std::time::Duration;

/// How long the runner waits for all servers to apply a command before it proposes the command
/// again.
const PROPOSE_AGAIN_AFTER: Duration = Duration::from_secs(2);

impl PlanRunner {
    /// Executes the steps in order.
    pub fn run_steps<'a>(
        &'a mut self,
        steps: &'a [Step],
    ) -> Pin<Box<dyn Future<Output = Result<(), Stop>> + 'a>> {
        Box::pin(async move {
            for step in steps {
                if self.shared.is_redrawn() {
                    return Err(Stop::Redrawn);
                }
                self.step(step).await?;
            }
            Ok(())
        })
    }

    async fn step(&mut self, step: &Step) -> Result<(), Stop> {
        match step {
            Step::Do(action) => {
                self.execute(action).await;
                Ok(())
            }
            Step::Sleep(span) => {
                self.lab.sleep(span.0).await;
                Ok(())
            }
            Step::WaitLeader { of, within } => self.wait_leader(of, *within).await,
            Step::ExpectNoLeader { of, after } => self.expect_no_leader(of, *after).await,
            Step::ExpectStableTerm { span } => self.expect_stable_term(*span).await,
            Step::Agree { count, size, via, on, within } => {
                for _ in 0..*count {
                    self.agree(*size, via, on, *within).await?;
                }
                Ok(())
            }
            Step::ExpectCommitted { tag, on, within } => {
                self.expect_committed(tag, on, *within).await
            }
            Step::ExpectNotCommitted { tag } => self.expect_none(tag),
            Step::ExpectCount { .. } => self.expect_count(step),
            Step::Await { condition, within, on_timeout } => {
                self.wait_for(condition, *within, *on_timeout).await
            }
            Step::AwaitClients { within } => self.wait_for_clients(*within).await,
            Step::ExpectFailedOperations { at_most } => self.expect_failures(*at_most),
            Step::ExpectAge(range) => self.expect_age(*range),
            Step::ExpectCompleteDigest(who) => self.expect_complete_digest(who),
            Step::ExpectRecoveryRefused(who) => self.expect_refused(who).await,
            Step::ExpectDiskUsage { on, at_most, within } => {
                self.expect_disk(on, *at_most, *within).await
            }
            Step::Repeat { times, steps } => {
                for _ in 0..*times {
                    self.run_steps(steps).await?;
                }
                Ok(())
            }
        }
    }

    // --- leaders

    async fn wait_leader(&mut self, of: &Selector, timeout: SimDuration) -> Result<(), Stop> {
        let demand = self.demand(timeout);
        let deadline = demand.deadline;
        let terms = Vec::from_iter(self.all().iter().map(|node| self.highest_term(node.into())));
        let lead = |runner: &mut PlanRunner| {
            let nodes = runner.resolve(of);
            runner.leaders_among(nodes)
        };
        match self.wait_until(deadline, lead).await {
            Some(leaders) => {
                for (node, term) in leaders {
                    self.lab.note(None, &format!("{node} leads in {term}"));
                }
                Ok(())
            }
            None => {
                let nodes = self.resolve(of);
                let has_none = |group: &NodeSet| self.leader_of(*group).is_none();
                let group = self.by_group(nodes).into_iter().find(has_none).unwrap_or(nodes);
                let before = group.iter().map(|node| terms[node.slot() - 1]).max();
                let cause = self.lack_of_leader(group, before.unwrap_or(Term(0)));
                let detail = format!("no leader among {group} within {timeout}");
                self.violate_for("progress", detail, cause)
            }
        }
    }

    /// The leaders among these servers, one for each of their groups. Returns `None` if a group has
    /// no leader, or if there are no servers.
    fn leaders_among(&self, nodes: NodeSet) -> Option<Vec<(NodeId, Term)>> {
        let leaders: Option<Vec<_>> =
            self.by_group(nodes).into_iter().map(|group| self.leader_of(group)).collect();
        leaders.filter(|leaders| !leaders.is_empty())
    }

    async fn expect_no_leader(&mut self, of: &Selector, after: SimDuration) -> Result<(), Stop> {
        let nodes = self.resolve_and_log(of);
        self.lab.sleep(after.0).await;
        let leads = |group: NodeSet| self.leader_of(group).map(|leader| (leader, group.len()));
        match self.by_group(nodes).into_iter().find_map(leads) {
            None => Ok(()),
            Some(((node, term), size)) => {
                let detail =
                    format!("{node} leads {term} among {size} servers, which are not a majority");
                let lesson = "A candidate needs the votes of more than half of all servers, from \
                              its current term. Count the replies that this one has received.";
                self.violate_for("agreement", detail, Cause::lesson(lesson))
            }
        }
    }

    async fn expect_stable_term(&mut self, span: SimDuration) -> Result<(), Stop> {
        let groups = self.by_group(self.all());
        let before = self.common_terms(&groups)?;
        self.lab.sleep(span.0).await;
        let after = self.common_terms(&groups)?;
        for (before, after) in before.into_iter().zip(after) {
            if let Some((before, after)) = before.zip(after)
                && before != after
            {
                let detail = format!(
                    "the term changed from {before} to {after} within {span} without a new fault"
                );
                let lesson = "A working leader was deposed. Check that heartbeats are sent \
                              often enough and reset the election timer, and that no stale \
                              message begins an election.";
                self.violate_for("message-count", detail, Cause::lesson(lesson))?;
            }
        }
        Ok(())
    }

    fn common_terms(&mut self, groups: &[NodeSet]) -> Result<Vec<Option<Term>>, Stop> {
        groups.iter().map(|group| self.common_term(*group)).collect()
    }

    /// The term of all running members of a group. `None`: their terms differ, and the check for
    /// that is disabled.
    fn common_term(&mut self, group: NodeSet) -> Result<Option<Term>, Stop> {
        let up = self.up().and(self.members(group));
        let terms: BTreeSet<Term> =
            up.iter().filter_map(|node| self.state_of(node)).map(|(term, _)| term).collect();
        match (terms.first(), terms.len()) {
            (Some(term), 1) => Ok(Some(*term)),
            _ => {
                let detail = format!("connected servers are in different terms: {terms:?}");
                let lesson = "Each server must adopt a later term from any request or reply. If \
                              the terms keep rising, heartbeats do not prevent elections.";
                let cause = Cause::lesson(lesson).with(Symptom::Late);
                self.violate_for("agreement", detail, cause).map(|()| None)
            }
        }
    }

    pub(super) fn state_of(&self, node: NodeId) -> Option<(Term, bool)> {
        self.shared.roles.get(&self.lab, node).map(|role| role())
    }

    // --- agreement

    /// Commits a command in each group of `on`. If `on` selects no server, commits a command in
    /// group 1.
    async fn agree(
        &mut self,
        size: u32,
        via: &Selector,
        on: &Selector,
        timeout: SimDuration,
    ) -> Result<(), Stop> {
        let on = self.resolve(on);
        if on.is_empty() {
            return self.agree_in(1, size, via, on, timeout).await;
        }
        for part in self.by_group(on) {
            let group = part.iter().next().and_then(|node| self.plan.group_of(node));
            self.agree_in(
                group.expect("`by_group` returns no empty sets"),
                size,
                via,
                part,
                timeout,
            )
            .await?;
        }
        Ok(())
    }

    /// Proposes a command to the leader until all servers of `on` apply it: the course's `one`.
    async fn agree_in(
        &mut self,
        group: u32,
        size: u32,
        via: &Selector,
        on: NodeSet,
        timeout: SimDuration,
    ) -> Result<(), Stop> {
        let group: NodeSet = self.plan.group_servers(group).into_iter().collect();
        let command = self.new_command(size);
        let mut attempts = self.begin_attempts(hash_of_command(&command), group);
        let demand = self.demand(timeout);
        let (deadline, mut candidates) = (demand.deadline, group);
        while self.lab.now() < deadline {
            candidates = self.resolve(via).and(group);
            let leader = self.wait_until(deadline, |runner| runner.leader_of(candidates)).await;
            let Some((leader, _)) = leader else { break };
            match self.propose_and_wait(&mut attempts, (leader, &command), on, deadline).await {
                Some(true) => return Ok(()),
                Some(false) => self.check_promises(&attempts)?,
                None => self.lab.sleep(Duration::from_millis(20)).await,
            }
        }
        let detail = format!("a command was not applied on {on} within {timeout}");
        self.violate_progress(detail, &attempts, (candidates, on))
    }

    /// Proposes a command once. Returns whether all servers of `on` applied it in time, or `None`
    /// if the leader did not accept it.
    async fn propose_and_wait(
        &mut self,
        attempts: &mut Attempts,
        (leader, command): (NodeId, &bytes::Bytes),
        on: NodeSet,
        deadline: Time,
    ) -> Option<bool> {
        let proposed = self.attempt(attempts, leader, command).await?;
        // A plan that allows minutes has slow servers, and one attempt may need longer.
        let patience = PROPOSE_AGAIN_AFTER.max(deadline.since(self.lab.now()) / 30);
        let deadline = deadline.min(self.lab.now() + patience);
        Some(self.wait_until_applied(on, proposed, deadline).await)
    }

    /// Expects that the servers of `on`, all of one group, apply a new command before the timeout.
    pub async fn expect_progress(
        &mut self,
        mut on: NodeSet,
        timeout: Duration,
        phase: &str,
    ) -> Result<(), Stop> {
        let deadline: Time = self.lab.now() + timeout;
        let command = self.new_command(16);
        let (mut attempts, before) =
            (self.begin_attempts(hash_of_command(&command), on), self.highest_term(on));
        loop {
            let leader = self.wait_until(deadline, |runner| runner.leader_of(on)).await;
            let Some((leader, term)) = leader else {
                let detail = format!("{phase}: no leader among {on} within {timeout:?}");
                return self.violate_for("progress", detail, self.lack_of_leader(on, before));
            };
            let outcome = self.propose_and_wait(&mut attempts, (leader, &command), on, deadline);
            if outcome.await == Some(true) {
                return Ok(());
            }
            if self.lab.now() >= deadline {
                let detail = format!(
                    "{phase}: {leader} leads {term}, but no command was applied on {on} within \
                     {timeout:?}"
                );
                return self.violate_progress(detail, &attempts, (on, on));
            }
            // A change that the plan has given up may still have removed a server.
            on = on.and(self.configuration(leader).members);
            self.lab.sleep(Duration::from_millis(50)).await;
        }
    }

    async fn expect_committed(
        &mut self,
        tag: &str,
        on: &Selector,
        timeout: SimDuration,
    ) -> Result<(), Stop> {
        let demand = self.demand(timeout);
        let deadline = demand.deadline;
        let proposed = self.tags.get(tag).cloned().unwrap_or_default();
        let on = self.resolve(on);
        for command in proposed {
            if !self.wait_until_applied(on, command, deadline).await {
                let index = command.index;
                let detail = format!(
                    "a command with tag `{tag}` ({index}) was not applied on {on} within {timeout}"
                );
                let cause = self.lack_of_apply(command, on).with(Symptom::Late);
                self.violate_for("agreement", detail, cause)?;
            }
        }
        Ok(())
    }

    fn expect_none(&mut self, tag: &str) -> Result<(), Stop> {
        let proposed = self.tags.get(tag).cloned().unwrap_or_default();
        let is_committed = |command: &&Proposed| {
            let hash = self.lab.with_monitor(|it| it.committed_hash(command.at, command.index));
            hash == Some(command.hash)
        };
        match proposed.iter().find(is_committed).copied() {
            None => Ok(()),
            Some(Proposed { index, .. }) => {
                let detail =
                    format!("a command with tag `{tag}` is committed at {index}, but must not be");
                let lesson = "No majority could have stored this entry when it was proposed. Check \
                              how its leader counts copies, and who has voted for a later leader \
                              with this entry.";
                self.violate_for("agreement", detail, Cause::lesson(lesson))
            }
        }
    }

    // --- traffic

    fn expect_count(&mut self, step: &Step) -> Result<(), Stop> {
        let Step::ExpectCount { since, classes, at_most, at_least, bytes } = step else {
            return Ok(());
        };
        let now = self.lab.with_ledger(|ledger| ledger.traffic());
        let Traffic { messages, bytes: sent } =
            self.traffic_of(&now, classes) - self.traffic_of(&self.traffic_marks[since], classes);
        let exceeds = |value: u64, most: &Option<u64>| most.filter(|most| value > *most);
        let detail = if let Some(most) = exceeds(messages, at_most) {
            format!("{messages} messages since `{since}`; at most {most} are allowed")
        } else if let Some(least) = at_least.filter(|least| messages < *least) {
            let detail =
                format!("{messages} messages since `{since}`; at least {least} are required");
            let lesson = "The servers are silent although they have work. Check the timers that \
                          start elections and heartbeats.";
            return self.violate_for("message-count", detail, Cause::lesson(lesson));
        } else if let Some(most) = exceeds(sent, bytes) {
            format!("{sent} bytes since `{since}`; at most {most} are allowed")
        } else {
            return Ok(());
        };
        let lesson = "Check what triggers a message, and whether data is sent again before its \
                      receiver can answer, or after it has answered.";
        self.violate_for("message-count", detail, Cause::lesson(lesson))
    }

    /// The traffic of these message classes. An empty list means all messages.
    fn traffic_of(&self, traffic: &TrafficCounter, classes: &[MessageClass]) -> Traffic {
        traffic.sum(|kind, direction| {
            let is_of = |class: &MessageClass| {
                self.shared.system.kinds(*class).contains(&kind)
                    && class.directions().contains(&direction)
            };
            classes.is_empty() || classes.iter().any(is_of)
        })
    }

    // --- conditions

    async fn wait_for(
        &mut self,
        condition: &Condition,
        timeout: SimDuration,
        otherwise: OnTimeout,
    ) -> Result<(), Stop> {
        let demand = self.demand(timeout);
        let deadline = demand.deadline;
        let is_met = |runner: &mut PlanRunner| runner.is_met(condition).then_some(());
        if self.wait_until(deadline, is_met).await.is_some() {
            return Ok(());
        }
        let detail = format!("not reached within {timeout}: {condition:?}");
        match otherwise {
            OnTimeout::Violation => {
                let cause = self.unmet(condition);
                self.violate_for("progress", detail, cause)
            }
            OnTimeout::Continue => {
                self.report_unreached(detail);
                Ok(())
            }
            OnTimeout::SkipRest => {
                self.lab.note(None, &format!("{detail}; skipping the rest of the script"));
                Err(Stop::Skip)
            }
        }
    }

    fn is_met(&mut self, condition: &Condition) -> bool {
        match condition {
            Condition::Down(who) => self.resolve(who).and(self.up()).is_empty(),
            Condition::Up(who) => self.resolve(who).minus(self.up()).is_empty(),
            Condition::Held { rule, count } => {
                self.lab.view(|view| view.held_count(rule)) >= *count as usize
            }
            Condition::CaughtUp(who) => {
                let who = self.resolve(who);
                who.iter().map(|node| self.progress(node)).all(|log| log.last >= log.commit)
            }
            Condition::Stored { tag, on } => {
                let on = self.resolve(on);
                let tagged = self.tags.get(tag).cloned().unwrap_or_default();
                !tagged.is_empty() && on.iter().all(|node| self.is_stored(&tagged, node))
            }
            Condition::Reconfigured => self.shared.target_voters.pending().is_empty(),
            Condition::Completed { client, count } => {
                self.shared.finished_requests(*client) >= *count
            }
            Condition::LeaderAmong(who) => {
                let who = self.resolve(who);
                self.leaders_among(who).is_some()
            }
            Condition::Snapshot(who) => {
                let who = self.resolve(who);
                who.iter().all(|node| self.progress(node).base.0 > 0)
            }
        }
    }

    /// Names the node for which a condition still waits.
    fn unmet(&mut self, condition: &Condition) -> Cause {
        let (who, lack, lesson) = match condition {
            Condition::Completed { client, .. } => return Cause::waiting_client(*client),
            Condition::Up(who) => (who, "is down", "Find the event at which the server stopped."),
            Condition::Down(who) => {
                (who, "still runs", "The server has not reached the step at which it must stop.")
            }
            Condition::CaughtUp(who) | Condition::Stored { on: who, .. } => (
                who,
                "lacks entries on its disk",
                "Check whether the leader still sends to this server, whether it accepts that, \
                 and whether a transfer begins again and again.",
            ),
            Condition::Snapshot(who) => (
                who,
                "has no snapshot on its disk",
                "Check what should have started a snapshot, and whether it was stored.",
            ),
            Condition::Held { .. } | Condition::Reconfigured | Condition::LeaderAmong(_) => {
                return Cause::default();
            }
        };
        let for_one = |node| match (condition, Selector::Server(node)) {
            (Condition::Up(_), one) => Condition::Up(one),
            (Condition::Down(_), one) => Condition::Down(one),
            (Condition::Stored { tag, .. }, on) => Condition::Stored { tag: tag.clone(), on },
            (Condition::Snapshot(_), one) => Condition::Snapshot(one),
            (_, one) => Condition::CaughtUp(one),
        };
        // A selector may draw, and the run goes on if the check is disabled.
        let mut probe = PlanRunner { bound: self.bound.clone(), ..self.fork() };
        let behind = probe.resolve(who).iter().find(|node| !self.is_met(&for_one(*node)));
        behind.map_or_else(Cause::default, |node| Cause::of(format!("{node} {lack}"), lesson))
    }

    /// Whether a server's disk holds all of these commands that were proposed to its group. False
    /// if there are none.
    fn is_stored(&self, tagged: &[Proposed], node: NodeId) -> bool {
        let group = self.servers_in_group_of(node);
        self.lab.with_monitor(|monitor| {
            let log = monitor.progress(node);
            let holds = |command: &Proposed| {
                monitor
                    .durable_hash(node, command.index)
                    .map_or(command.index <= log.base, |hash| hash == command.hash)
            };
            let mut own = tagged.iter().filter(|command| group.contains(command.at)).peekable();
            own.peek().is_some() && own.all(holds)
        })
    }

    async fn wait_for_clients(&mut self, timeout: SimDuration) -> Result<(), Stop> {
        let demand = self.demand(timeout);
        let deadline = demand.deadline;
        let finished =
            |runner: &mut PlanRunner| runner.shared.busy_clients().is_none().then_some(());
        self.wait_until(deadline, finished).await;
        let Some((busy, first)) = self.shared.busy_clients() else { return Ok(()) };
        let detail = format!(
            "{busy} client{} had not finished within {timeout}",
            if busy == 1 { "" } else { "s" }
        );
        self.violate_for("progress", detail, Cause::waiting_client(first))
    }

    fn expect_failures(&mut self, at_most: u32) -> Result<(), Stop> {
        let (count, latest) = self.shared.failures();
        if count <= at_most {
            return Ok(());
        }
        let detail = format!("{latest}; failed operations: {count}, expected: at most {at_most}");
        let lesson = "The plan leaves this client servers that could have answered in time. Find \
                      its requests for this operation, and what each server did with them.";
        self.violate_for("availability", detail, Cause::lesson(lesson))
    }

    fn expect_age(&mut self, DurationRange { min, max }: DurationRange) -> Result<(), Stop> {
        let detail = match self.shared.latest_age() {
            Some(age) if (min.0..=max.0).contains(&age) => return Ok(()),
            Some(age) => format!("a stale read states the age {age:?}; expected: {min} to {max}"),
            None => {
                self.report_unreached(
                    "no age to check: the latest stale read has stated none".into(),
                );
                return Err(Stop::Skip);
            }
        };
        self.violate("read-age", detail)
    }

    // --- disks

    async fn expect_refused(&mut self, who: &Selector) -> Result<(), Stop> {
        let who = self.resolve_and_log(who);
        let deadline = self.lab.now() + Duration::from_secs(2);
        let refused = |runner: &mut PlanRunner| {
            let refused = runner.lab.with_ledger(|ledger| ledger.disk_faults.refused());
            (who.minus(refused).is_empty() && who.and(runner.up()).is_empty()).then_some(())
        };
        match self.wait_until(deadline, refused).await {
            Some(()) => Ok(()),
            None => {
                let lesson = "A server that ignores damage may have forgotten a vote or an entry. \
                              Check each record that it loads, and refuse to start if one is bad.";
                let detail = format!("{who} started from a corrupted disk");
                self.violate_for("agreement", detail, Cause::lesson(lesson))
            }
        }
    }

    pub(crate) fn used_bytes(&self, node: NodeId, version: DiskVersion) -> u64 {
        self.lab.view(|view| {
            let disk = view.disk(node, version);
            disk.files().filter_map(|file| disk.read(file)).map(|it| it.len() as u64).sum()
        })
    }

    async fn expect_disk(
        &mut self,
        on: &Selector,
        at_most: u64,
        timeout: SimDuration,
    ) -> Result<(), Stop> {
        let on = self.resolve_and_log(on);
        // A file system frees the room of a truncated file without waiting for a sync.
        let has_size =
            self.shared.plan.settings.contains_key(labrpc::settings::DISK_ROOM_LEFT.name);
        let version = if has_size { DiskVersion::Current } else { DiskVersion::Durable };
        let largest = |runner: &PlanRunner| {
            on.iter().map(|node| (runner.used_bytes(node, version), node)).max()
        };
        let demand = self.demand(timeout);
        let deadline = demand.deadline;
        let is_small = |runner: &mut PlanRunner| {
            largest(runner).is_none_or(|(bytes, _)| bytes <= at_most).then_some(())
        };
        if self.wait_until(deadline, is_small).await.is_some() {
            return Ok(());
        }
        let Some((bytes, node)) = largest(self) else { return Ok(()) };
        let detail = format!(
            "the disk of {node} holds {bytes} bytes after {timeout}; at most {at_most} are allowed"
        );
        self.violate("disk-size", detail)
    }
}
