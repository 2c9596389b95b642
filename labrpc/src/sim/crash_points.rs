//! Crashes a node just before or after one of its effects.

use super::observe::{CrashPoint, CrashTiming, Effect};
use super::world::{BootId, Scheduled, World};

impl World {
    /// Called before an effect of a node. Returns `false` if the effect must not happen, because
    /// the node is down or crashes here.
    #[inline(always)]
    pub(super) fn before_effect(&mut self, boot_id: BootId, effect: Effect, on: &str) -> bool {
        self.is_running(boot_id) && !self.crashes_at(CrashTiming::Before, boot_id, effect, on)
    }

    /// Called after an effect of a node. Returns `false` if the operation must not return, because
    /// the node crashed.
    #[inline(always)]
    pub(super) fn after_effect(&mut self, boot_id: BootId, effect: Effect, on: &str) -> bool {
        self.run_commands();
        !self.crashes_at(CrashTiming::After, boot_id, effect, on) && self.is_running(boot_id)
    }

    #[inline(always)]
    fn crashes_at(&mut self, edge: CrashTiming, boot_id: BootId, effect: Effect, on: &str) -> bool {
        let is_near =
            |(point, _): &(CrashPoint, u32)| point.effect == effect && point.node == boot_id.node;
        self.crash_points.iter().any(is_near)
            && self.ended.is_none()
            && self.check_crash_points(edge, boot_id, effect, on)
    }

    #[cold]
    fn check_crash_points(
        &mut self,
        edge: CrashTiming,
        boot_id: BootId,
        effect: Effect,
        on: &str,
    ) -> bool {
        let mut struck = None;
        for (at, (point, seen)) in self.crash_points.iter_mut().enumerate() {
            if point.node == boot_id.node
                && point.effect == effect
                && point.edge == edge
                && on.starts_with(&point.on)
            {
                *seen += 1;
                if *seen == point.nth && struck.is_none() {
                    struck = Some(at);
                }
            }
        }
        let Some(at) = struck else { return false };
        let (point, _) = self.crash_points.remove(at);
        if self.take_reversal() {
            return false;
        }
        self.crash(boot_id.node, point.power);
        if let Some(pause) = point.back_after {
            self.schedule(self.now.saturating_add(pause.nanos()), Scheduled::Restart(boot_id));
        }
        self.run_commands();
        true
    }

    pub(super) fn add_crash_point(&mut self, point: Option<CrashPoint>) {
        match point {
            Some(point) => self.crash_points.push((point, 0)),
            None => self.crash_points.clear(),
        }
    }
}
