//! Resets knobs and the conditions of networks and disks to their defaults, and disables the final
//! phase.

use super::search::Edit;
use labrpc::settings::{DISK_FAULTS_EXCUSE_EXITS, FAILED_SYNC_KEEPS_CACHE, WALL_CLOCK_STEPS};
use labrpc::sim::{DiskConditions, NetConditions};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use sim_model::plan::Plan;
use sim_model::plan::{Knobs, SETTINGS};

/// Edits that reset all knobs, then individual ones.
pub(super) fn knobs() -> Vec<Edit> {
    let mut edits: Vec<Edit> = vec![Box::new(|plan| plan.knobs = Knobs::default())];
    let names = fields(&Knobs::default());
    edits.extend(
        names
            .into_iter()
            .map(|name| -> Edit { Box::new(move |plan| reset_field(&mut plan.knobs, &name)) }),
    );
    edits
}

/// The settings that stay. Without them a program can fail in ways that it cannot on Linux, so the
/// shrunk plan might still fail after the bug is fixed.
const MODELS: [&str; 3] =
    [WALL_CLOCK_STEPS.name, DISK_FAULTS_EXCUSE_EXITS.name, FAILED_SYNC_KEEPS_CACHE.name];

/// Edits that reset all settings, then each of the laboratory, then each of the system.
pub(super) fn settings(plan: &Plan) -> Vec<Edit> {
    let stays = |name: &str| MODELS.contains(&name);
    let own = plan.settings.keys().filter(|name| name.contains('.')).cloned();
    let names = SETTINGS.iter().map(|it| it.name.to_string()).chain(own);
    let names = names.filter(|name| !stays(name));
    let each = names.map(|name| -> Edit { Box::new(move |it| _ = it.settings.remove(&name)) });
    let all: Edit = Box::new(move |it| it.settings.retain(|name, _| stays(name)));
    [all].into_iter().chain(each).collect()
}

/// Edits that reset the network and disk conditions as a whole, then individual ones. Latency tails
/// are removed one by one.
pub(super) fn conditions() -> Vec<Edit> {
    let mut edits: Vec<Edit> = vec![
        Box::new(|plan| plan.net = NetConditions::default()),
        Box::new(|plan| plan.disk = DiskConditions::default()),
    ];
    let names = fields(&NetConditions::default());
    edits.extend(
        names
            .into_iter()
            .map(|name| -> Edit { Box::new(move |plan| reset_field(&mut plan.net, &name)) }),
    );
    let names = fields(&DiskConditions::default());
    edits.extend(
        names
            .into_iter()
            .map(|name| -> Edit { Box::new(move |plan| reset_field(&mut plan.disk, &name)) }),
    );
    // No scenario has more than four tails. The last one goes first, so that the others keep their
    // index.
    for nth in (0..4).rev() {
        edits.push(Box::new(move |plan| without(&mut plan.net.tails, nth)));
        edits.push(Box::new(move |plan| without(&mut plan.net.reply_tails, nth)));
        edits.push(Box::new(move |plan| without(&mut plan.disk.tails, nth)));
    }
    edits
}

/// Edits that disable the final phase as a whole, then its parts.
pub(super) fn final_phase() -> Vec<Edit> {
    vec![
        Box::new(|plan| {
            plan.final_phase.core = None;
            plan.final_phase.converge = false;
            plan.final_phase.serve = false;
        }),
        Box::new(|plan| plan.final_phase.serve = false),
        Box::new(|plan| plan.final_phase.converge = false),
        Box::new(|plan| plan.final_phase.core = None),
    ]
}

fn without<T>(list: &mut Vec<T>, nth: usize) {
    if nth < list.len() {
        list.remove(nth);
    }
}

fn object(settings: &impl Serialize) -> serde_json::Map<String, Value> {
    match serde_json::to_value(settings) {
        Ok(Value::Object(fields)) => fields,
        _ => unreachable!("settings are a struct of plain data"),
    }
}

fn fields(settings: &impl Serialize) -> Vec<String> {
    object(settings).into_iter().map(|(name, _)| name).collect()
}

/// Resets one field to its default.
fn reset_field<T: Serialize + DeserializeOwned + Default>(settings: &mut T, name: &str) {
    let mut changed = object(settings);
    let Some(default) = object(&T::default()).remove(name) else { return };
    changed.insert(name.into(), default);
    *settings =
        serde_json::from_value(Value::Object(changed)).expect("each default has its field's type");
}

#[cfg(test)]
mod tests {
    use super::*;
    use labrpc::sim::{DurationRange, LatencyTail};

    fn apply(edits: &[Edit], plan: &mut Plan) {
        edits.iter().for_each(|edit| edit(plan));
    }

    #[test]
    fn single_edits_together_reset_all_conditions_and_disable_the_final_phase() {
        let mut plan = Plan::new("x", 1, 3);
        plan.knobs.max_entries = Some(1);
        plan.knobs.noop = false;
        plan.knobs.election = DurationRange::millis(150, 300);
        plan.net.drop = 7;
        plan.net.tails = vec![LatencyTail { ppm: 1, delay: DurationRange::ZERO }; 2];
        plan.disk.tear = 3;
        plan.final_phase.core = Some(sim_model::plan::Selector::All);
        apply(&knobs()[1..], &mut plan);
        assert_eq!(plan.knobs, Knobs::default());
        apply(&conditions()[2..], &mut plan);
        assert_eq!(
            (&plan.net, &plan.disk),
            (&NetConditions::default(), &DiskConditions::default())
        );
        apply(&final_phase()[1..], &mut plan);
        assert_eq!(
            (plan.final_phase.core, plan.final_phase.converge, plan.final_phase.serve),
            (None, false, false)
        );
    }

    #[test]
    fn no_edit_drops_a_setting_that_models_linux() {
        let mut plan = Plan::default();
        plan.set(FAILED_SYNC_KEEPS_CACHE.name, 1);
        plan.set("page_items", 1);
        for edit in settings(&plan) {
            edit(&mut plan);
        }
        assert_eq!(Vec::from_iter(plan.settings.into_keys()), [FAILED_SYNC_KEEPS_CACHE.name]);
    }

    #[test]
    fn one_edit_resets_one_field() {
        let mut plan = Plan::new("x", 1, 3);
        plan.knobs.max_entries = Some(1);
        plan.knobs.noop = false;
        let edits = knobs();
        let changed = edits[1..].iter().filter(|edit| {
            let mut edited = plan.clone();
            edit(&mut edited);
            edited != plan
        });
        assert_eq!(changed.count(), 2);
    }
}
