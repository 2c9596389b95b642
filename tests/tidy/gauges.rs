//! Checks that the simulator would notice if a server exceeded a bound of its configuration.

use super::source::Source;
use syn::{GenericArgument, Item, PathArguments, Type};

/// The numbers in a configuration that need no gauge, and why.
const WITHOUT_GAUGE: [(&str, &str); 10] = [
    ("change_log_bytes", "the check `watch` knows which changes a store keeps"),
    ("snapshot_after", "the check `resources` bounds the log"),
    ("transfer_rate", "in tests/it/raft_catch_up.rs, a follower must lose ground at a low rate"),
    ("rewrite_after", "a checkpoint begins at this size, and may wait for a larger one"),
    ("snapshot_patience", "a timeout"),
    ("inputs_per_ready", "it only varies the schedule"),
    ("load_fanout", "an exact number"),
    ("shards", "an exact number"),
    ("n", "an exact number"),
    ("zone", "a name"),
];

fn is_number(of: &Type) -> bool {
    let Type::Path(path) = of else { return false };
    let last = path.path.segments.last().expect("a path has a segment");
    match &last.arguments {
        PathArguments::AngleBracketed(inner) if last.ident == "Option" => {
            matches!(&inner.args[0], GenericArgument::Type(inner) if is_number(inner))
        }
        _ => ["u32", "u64", "usize"].iter().any(|name| last.ident == name),
    }
}

/// The numeric fields of the labs' configurations that no call of `gauge::check` names.
fn fields_without_gauge(tree: &[Source]) -> Vec<String> {
    let labs = || tree.iter().filter(|source| source.path.starts_with("src/"));
    let calls = labs().flat_map(|source| source.text.split("gauge::check(").skip(1));
    let gauges = Vec::from_iter(calls.filter_map(|call| call.split('"').nth(1)));
    let mut fields = Vec::new();
    for item in labs().flat_map(|source| &source.code).flat_map(|code| &code.syntax.items) {
        let Item::Struct(item) = item else { continue };
        let name = item.ident.to_string();
        if ["Config", "Settings", "Timing", "DriverOptions"].iter().any(|it| name.ends_with(it)) {
            let numbers = item.fields.iter().filter(|field| is_number(&field.ty));
            fields.extend(numbers.flat_map(|field| &field.ident).map(ToString::to_string));
        }
    }
    fields.retain(|field| !gauges.contains(&field.as_str()));
    fields.sort();
    fields.dedup();
    fields
}

pub(super) fn assert_each_bound_has_one(tree: &[Source]) {
    let mut excused = WITHOUT_GAUGE.map(|(field, _)| field);
    excused.sort_unstable();
    assert_eq!(fields_without_gauge(tree), excused, "pass each bound to `gauge::check`");
}

#[test]
fn a_new_number_in_a_configuration_needs_a_gauge() {
    let config = "struct NewConfig { max_a: u64, max_b: Option<usize>, is_on: bool }";
    let check = r#"fn f() { gauge::check("max_a", "things", 1, 2); }"#;
    let tree = [Source::new("src/a.rs", config), Source::new("src/b.rs", check)];
    assert_eq!(fields_without_gauge(&tree), ["max_b"]);
}
