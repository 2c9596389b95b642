//! Compares a student's manifests with the way in which the grader calls the compiler.

use super::names::NamesInUse;
use super::{ONLY_THESE_CRATES, SourceWarning};
use std::path::Path;
use toml::{Table, Value};

const SOLUTION: &str = "solution/Cargo.toml";

/// Each manifest, with the dependencies that it has in the skeleton.
const MANIFESTS: [(&str, &[&str]); 2] =
    [(SOLUTION, &["std", "shardlab-labs", "serde"]), ("Cargo.toml", &["solution", "tester"])];

pub fn warnings(course: &Path, names: &NamesInUse) -> Vec<SourceWarning> {
    let mut warnings = Vec::new();
    for (file, allowed) in MANIFESTS {
        // Cargo reports a manifest that it cannot read.
        let text = userio::text::read(course.join(file), userio::text::TextLimits::SMALL).ok();
        let Some(manifest) = text.and_then(|text| text.parse::<Table>().ok()) else { continue };
        for name in dependencies(&manifest).filter(|name| !allowed.contains(&name.as_str())) {
            let place = names.use_of_crate(&name.replace('-', "_")).filter(|_| file == SOLUTION);
            let user = place.map_or(String::new(), |place| format!(" and {place} uses"));
            let text = format!(
                "the grader has no crate `{name}`, which `{file}` lists{user}. Remove it. \
                 {ONLY_THESE_CRATES}"
            );
            warnings.push(SourceWarning { text, is_fatal: place.is_some() });
        }
        if file == SOLUTION {
            warnings.extend(changed_settings(&manifest.into()).map(|change| {
                let text = format!("the grader ignores `{file}`, which {change}. Undo that.");
                SourceWarning { text, is_fatal: false }
            }));
        }
    }
    warnings
}

/// The dependencies on all platforms, without those of tests.
fn dependencies(manifest: &Table) -> impl Iterator<Item = &String> {
    let targets = manifest.get("target").and_then(Value::as_table).into_iter().flatten();
    let tables = targets.map(|(_, target)| target.get("dependencies"));
    let tables = tables.chain([manifest.get("dependencies")]).flatten();
    tables.filter_map(Value::as_table).flat_map(Table::keys)
}

fn changed_settings(manifest: &Value) -> impl Iterator<Item = &'static str> + use<> {
    let at = |keys: &str| keys.split('.').try_fold(manifest, |value, key| value.get(key));
    let differs = |keys, original: Value| at(keys) != Some(&original);
    let changes = [
        (
            differs("dependencies.std.package", "shardlab-std".into()),
            "lacks the `std` of the course, without clocks, threads, files or hash maps",
        ),
        (
            at("dependencies.serde").is_some()
                && differs("dependencies.serde.features", vec!["derive"].into()),
            "changes the features of `serde`",
        ),
        (differs("package.edition", "2024".into()), "has another edition than 2024"),
        (at("features").is_some(), "defines features"),
        (at("lib.path").is_some(), "names another file than `lib.rs`"),
        (at("package.build").is_some(), "names a build script"),
    ];
    changes.into_iter().filter_map(|(is_changed, change)| is_changed.then_some(change))
}
