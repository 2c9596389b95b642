//! Preserves the meaning of a plan of 220e376 where the same words mean something else today.

use crate::plan::trigger::NAMES;
use crate::plan::{Action, DelayedAction, KvOp, Op, Plan, Selector, Step};
use labrpc::sim::DurationRange;
use std::collections::BTreeSet;

/// Converts a plan of 220e376 that was parsed in today's words.
pub(crate) fn preserve(plan: &mut Plan) {
    let has_ops: Vec<bool> =
        plan.clients.iter().map(|client| client.is_kv() && !client.ops.is_empty()).collect();
    for op in plan.clients.iter_mut().flat_map(|client| &mut client.ops) {
        if let Op::Kv { op, .. } = op {
            encode_texts(op);
        }
    }
    let timed = plan.faults.iter_mut().map(|fault| &mut fault.action);
    let triggered = plan.triggers.iter_mut().flat_map(|trigger| &mut trigger.then);
    for action in timed.chain(triggered.map(|delayed| &mut delayed.action)) {
        convert(action, &has_ops);
        // Only the script could read a count, and only its own.
        if matches!(action, Action::Count(_)) {
            *action = NO_EFFECT;
        }
    }
    convert_steps(&mut plan.script, &has_ops);
    define_foreign_names(plan);
}

/// Stands for an action that had no effect, and that a plan must not contain today.
const NO_EFFECT: Action = Action::Restart(Selector::None);

fn convert_steps(steps: &mut [Step], has_ops: &[bool]) {
    for step in steps {
        match step {
            Step::Do(action) => convert(action, has_ops),
            Step::Repeat { steps, .. } => convert_steps(steps, has_ops),
            _ => {}
        }
    }
}

fn convert(action: &mut Action, has_ops: &[bool]) {
    let Action::Invoke { client, op } = action else { return };
    encode_texts(op);
    // A client with operations of its own ignored the request.
    if (*client as usize).checked_sub(1).and_then(|at| has_ops.get(at)) == Some(&true) {
        *action = NO_EFFECT;
    }
}

/// Keys and values were UTF-8. Today, a character up to U+00FF stands for a single byte.
fn encode_texts(op: &mut KvOp) {
    let texts = match op {
        KvOp::Get { key } | KvOp::Delete { key } | KvOp::Scan { prefix: key, .. } => vec![key],
        KvOp::Put { key, value } | KvOp::Append { key, value } | KvOp::Cas { key, value, .. } => {
            vec![key, value]
        }
        _ => Vec::new(),
    };
    for text in texts {
        if text.contains(|letter| ('\u{80}'..='\u{ff}').contains(&letter)) {
            *text = text.bytes().map(char::from).collect();
        }
    }
}

/// A trigger or the script could use the names and tags of the faults and of earlier triggers. Such
/// a name matched no server, and such a tag no command. Today a part must define them itself.
fn define_foreign_names(plan: &mut Plan) {
    let mut earlier: Vec<Action> =
        plan.faults.iter().filter_map(|fault| empty_definition(&fault.action)).collect();
    let mut parts = Vec::new();
    for trigger in &plan.triggers {
        parts.push((earlier.clone(), serde_json::json!(trigger.then).to_string()));
        earlier.extend(trigger.then.iter().filter_map(|then| empty_definition(&then.action)));
    }
    if earlier.is_empty() || plan.check().is_ok() {
        return;
    }
    for (trigger, (definitions, text)) in plan.triggers.iter_mut().zip(parts) {
        let at_once = |action| DelayedAction { after: DurationRange::ZERO, action };
        trigger.then.splice(0..0, mentioned(definitions, &text, &NAMES[..2]).map(at_once));
    }
    let text = serde_json::json!((&plan.script, &plan.final_phase)).to_string();
    plan.script.splice(0..0, mentioned(earlier, &text, &[]).map(Step::Do));
}

/// An action that defines the same name or tag as this one, without servers or commands.
fn empty_definition(action: &Action) -> Option<Action> {
    match action.clone() {
        Action::Bind { name, .. } => Some(Action::Bind { name, who: Selector::None }),
        Action::Propose { tag, .. } => {
            Some(Action::Propose { to: Selector::None, count: 1, size: 0, tag })
        }
        _ => None,
    }
}

/// The distinct definitions that a part of a plan may need, judged by its JSON `text`. One too many
/// has no effect, unless it replaces one of the `given` names.
fn mentioned(definitions: Vec<Action>, text: &str, given: &[&str]) -> impl Iterator<Item = Action> {
    let mut seen = BTreeSet::new();
    definitions.into_iter().filter(move |definition| {
        let mention = match definition {
            Action::Bind { name, .. } if !given.contains(&name.as_str()) => format!("${name}"),
            Action::Propose { tag, .. } => format!("\"tag\":{}", serde_json::json!(tag)),
            _ => return false,
        };
        text.contains(&mention) && seen.insert(mention)
    })
}
