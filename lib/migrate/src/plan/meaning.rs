//! Preserves the meaning of a plan of 0.1.0 where the same words mean something else today.

use serde_json::{Value, json};

/// The names that 0.1.0 gave a trigger for the nodes of its event.
const TRIGGER_NAMES: [&str; 2] = ["it", "other"];

/// Converts a plan of 0.1.0 that already has today's words.
pub(super) fn preserve(plan: &mut Value) {
    let mut has_ops = Vec::new();
    for client in list_mut(plan, "/clients") {
        let ops = list_mut(client, "/ops");
        has_ops.push(ops.iter().any(|op| op.get("kv").is_some()));
        ops.iter_mut().filter_map(|op| op.pointer_mut("/kv/op")).for_each(encode_texts);
    }
    convert_beside_script(list_mut(plan, "/faults"), &has_ops);
    for trigger in list_mut(plan, "/triggers") {
        convert_beside_script(list_mut(trigger, "/then"), &has_ops);
    }
    convert_steps(list_mut(plan, "/script"), &has_ops);
    define_foreign_names(plan);
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn list_mut<'v>(value: &'v mut Value, pointer: &str) -> &'v mut [Value] {
    value.pointer_mut(pointer).and_then(Value::as_array_mut).map_or(&mut [], Vec::as_mut_slice)
}

/// Stands for an action that had no effect, and that a plan must not contain today.
fn no_effect() -> Value {
    json!({"restart": "none"})
}

/// Converts timed faults, or the responses of a trigger.
fn convert_beside_script(entries: &mut [Value], has_ops: &[bool]) {
    for action in entries.iter_mut().filter_map(|entry| entry.get_mut("action")) {
        convert(action, has_ops);
        // Only the script could read a count, and only its own.
        if action.get("count").is_some() {
            *action = no_effect();
        }
    }
}

fn convert_steps(steps: &mut [Value], has_ops: &[bool]) {
    for step in steps {
        if let Some(action) = step.get_mut("do") {
            convert(action, has_ops);
        }
        convert_steps(list_mut(step, "/repeat/steps"), has_ops);
    }
}

fn convert(action: &mut Value, has_ops: &[bool]) {
    action.pointer_mut("/invoke/op").into_iter().for_each(encode_texts);
    // A client with operations of its own ignored the request.
    let index = action["invoke"]["client"].as_u64().and_then(|client| client.checked_sub(1));
    if index.is_some_and(|index| has_ops.get(index as usize) == Some(&true)) {
        *action = no_effect();
    }
}

/// Keys and values were UTF-8. Today, a character up to U+00FF stands for a single byte.
fn encode_texts(op: &mut Value) {
    for verb in ["get", "put", "append", "delete", "cas", "scan"] {
        for field in ["key", "value", "prefix"] {
            if let Some(Value::String(text)) = op.get_mut(verb).and_then(|it| it.get_mut(field))
                && text.contains(|letter| ('\u{80}'..='\u{ff}').contains(&letter))
            {
                *text = text.bytes().map(char::from).collect();
            }
        }
    }
}

/// A name for servers, or a tag for commands.
#[derive(Clone, PartialEq)]
enum Definition {
    Name(String),
    Tag(String),
}

impl Definition {
    fn of(action: &Value) -> Option<Definition> {
        let name = action["bind"]["name"].as_str().map(|name| Definition::Name(name.into()));
        name.or_else(|| Some(Definition::Tag(action["propose"]["tag"].as_str()?.into())))
    }

    /// An action that defines it without servers or commands.
    fn empty_action(&self) -> Value {
        match self {
            Definition::Name(name) => json!({"bind": {"name": name, "who": "none"}}),
            Definition::Tag(tag) => json!({"propose": {"to": "none", "count": 1, "tag": tag}}),
        }
    }

    /// Whether these steps or actions use it before one of them defines it.
    fn is_needed_by(&self, elements: &[&Value]) -> bool {
        for element in elements {
            let defines = Definition::of(element).as_ref() == Some(self);
            let text = element.to_string();
            let uses = match self {
                Definition::Name(name) => {
                    let continues = |c: char| c.is_alphanumeric() || c == '-' || c == '_';
                    text.split(&format!("${name}")).skip(1).any(|rest| !rest.starts_with(continues))
                }
                Definition::Tag(tag) => {
                    !defines && text.contains(&format!("\"tag\":{}", json!(tag)))
                }
            };
            if uses || defines {
                return uses;
            }
        }
        false
    }
}

/// A trigger or the script could use the names and tags of the faults and of earlier triggers. Such
/// a name matched no server, and such a tag no command. Today a part must define them itself.
fn define_foreign_names(plan: &mut Value) {
    let mut earlier = Vec::new();
    add_definitions(&mut earlier, &actions(&plan["faults"]));
    for trigger in list_mut(plan, "/triggers") {
        let own = actions(&trigger["then"]);
        let is_given = |it: &Definition| matches!(it, Definition::Name(name) if TRIGGER_NAMES.contains(&name.as_str()));
        let needed = earlier.iter().filter(|it| !is_given(it) && it.is_needed_by(&own));
        let responses = Vec::from_iter(needed.map(|it| json!({"action": it.empty_action()})));
        add_definitions(&mut earlier, &own);
        if let Some(Value::Array(then)) = trigger.get_mut("then") {
            then.splice(0..0, responses);
        }
    }
    let mut own = flatten(&plan["script"]);
    own.push(&plan["final_phase"]);
    let needed = earlier.iter().filter(|it| it.is_needed_by(&own));
    let steps = Vec::from_iter(needed.map(|it| json!({"do": it.empty_action()})));
    if !steps.is_empty()
        && let Some(plan) = plan.as_object_mut()
        && let Value::Array(script) = plan.entry("script").or_insert(json!([]))
    {
        script.splice(0..0, steps);
    }
}

fn add_definitions(all: &mut Vec<Definition>, actions: &[&Value]) {
    for definition in actions.iter().filter_map(|action| Definition::of(action)) {
        if !all.contains(&definition) {
            all.push(definition);
        }
    }
}

fn actions(entries: &Value) -> Vec<&Value> {
    list(entries).iter().map(|entry| &entry["action"]).collect()
}

/// The actions and the other steps of a script, in their order.
fn flatten(steps: &Value) -> Vec<&Value> {
    let mut all = Vec::new();
    for step in list(steps) {
        match step.get("repeat") {
            Some(repeat) => all.extend(flatten(&repeat["steps"])),
            None => all.push(step.get("do").unwrap_or(step)),
        }
    }
    all
}
