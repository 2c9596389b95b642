//! Replaces disks with earlier images or empties them, and starts second processes on such images.
//!
//! The peers of a server notice an outdated disk only if they remember a boot that is missing on
//! this disk. Otherwise acknowledged entries and votes may be lost unnoticed, and Raft does not
//! tolerate that. So a plan can ask the runner to replace a disk only if that is safe.

use super::plan_runner::PlanRunner;
use crate::monitor::Monitored;
use labrpc::NodeId;
use labrpc::sim::{NodeSet, SimCommand, SimDuration};
use sim_model::plan::Selector;

impl PlanRunner {
    /// Replaces the disk of each of these servers that is down with an image. `None`: with an empty
    /// disk. If `safely` is set, skips the servers that their group may still need.
    pub fn replace_disks(&mut self, who: &Selector, image: Option<&str>, safely: bool) {
        let nodes = self.resolve_and_log(who).minus(self.up());
        if nodes.is_empty() {
            return self.report_unreached(format!("no disk replaced: none of `{who}` is down"));
        }
        for node in nodes.iter() {
            match self.replacement(node, image, safely) {
                Ok(command) => self.lab.execute(command),
                Err(why) => self.report_unreached(format!("disk of {node} not replaced: {why}")),
            }
        }
    }

    fn replacement(
        &self,
        node: NodeId,
        image: Option<&str>,
        safely: bool,
    ) -> Result<SimCommand, &'static str> {
        if image.is_some_and(|name| !self.lab.view(|view| view.has_image(node, name))) {
            return Err("there is no such image");
        }
        if safely && !(self.would_be_refused(node, image) && self.can_be_spared(node)) {
            return Err("its group may need it");
        }
        Ok(match image {
            Some(name) => SimCommand::RollBack { node, image: name.into() },
            None => SimCommand::Wipe { node },
        })
    }

    /// Whether each other server would refuse a server that starts from this image of its disk.
    /// `None`: from an empty disk.
    fn would_be_refused(&self, node: NodeId, image: Option<&str>) -> bool {
        let others = self.all().minus(node.into());
        let knows_later = |peer| self.lab.view(|view| view.remembers_later_boot(peer, node, image));
        !others.is_empty() && others.iter().all(knows_later)
    }

    /// Whether the group of a server stays safe and available if the server never comes back.
    ///
    /// A server that never comes back cannot break a promise, so the healthy servers among the
    /// others only need to be a majority. But a leader may still receive an acknowledgement that
    /// the server sent before the loss. If all entries on the lost disk are committed, no later
    /// commit depends on such an acknowledgement.
    pub fn can_be_spared(&self, node: NodeId) -> bool {
        let others = self.undamaged_servers().minus(node.into());
        let log = self.progress(node);
        log.last <= log.commit && self.lab.with_monitor(|monitor| monitor.is_quorum(node, others))
    }

    /// Starts a second process under the id of a server, and ends the process after `lasts`.
    pub fn clone_server(
        &mut self,
        who: &Selector,
        image: &str,
        near: &Selector,
        lasts: SimDuration,
    ) {
        let (of, near) = (self.resolve_and_log(who), self.resolve_and_log(near));
        let place = self.plan.spare_node();
        let is_possible = |node: &NodeId| {
            self.lab.view(|view| view.has_image(*node, image))
                && self.would_be_refused(*node, Some(image))
        };
        match of.iter().next().filter(is_possible) {
            Some(node) if !self.lab.view(|view| view.has_second_process()) => {
                let image = image.into();
                // The process ends earlier if a server refuses it. Then this command must not crash
                // the next second process, which runs on the same node.
                let boot = self.lab.view(|view| view.boot(place)) + 1;
                self.lab.execute(SimCommand::StartSecond { node, image, place, near });
                let end = SimCommand::CrashBoot { node: place, boot };
                self.lab.execute(SimCommand::After(lasts, Box::new(end)));
            }
            _ => self.report_unreached(format!(
                "no second process of `{who}`: one runs already, there is no image of the disk, or \
                 another server could take the process for the restarted server"
            )),
        }
    }

    /// Ends the second process, if one runs or is about to start.
    pub fn end_second_process(&self) {
        let place = self.plan.spare_node();
        if self.lab.view(|view| view.has_second_process()) {
            self.lab.execute(SimCommand::Crash { node: place, power: false });
        }
    }

    /// Returns all servers except those with corrupted or outdated disks.
    pub fn undamaged_servers(&self) -> NodeSet {
        let corrupted = self.lab.with_ledger(|ledger| ledger.disk_faults.corrupted());
        self.all().minus(corrupted).minus(self.outdated_servers())
    }

    /// The servers that a peer has refused or would refuse, because their disks are outdated or
    /// were emptied. These servers cannot return to their group.
    pub fn outdated_servers(&self) -> NodeSet {
        self.lab.view(|view| self.all().iter().filter(|node| view.is_outdated(*node)).collect())
    }
}
