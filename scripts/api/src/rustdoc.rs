//! Lets rustdoc describe each library of a workspace, with all features and with its hidden items.

use crate::Result;
use public_api::PublicItem;
use rustdoc_types::{Attribute, Crate, FORMAT_VERSION, Item};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Packages in these directories serve only the repository's own tests and tasks.
const PRIVATE: [&str; 4] = ["scripts", "tests", "testkit", "xtask"];
/// JSON is an unstable format. Only rustdoc sees the variable that unlocks it: build scripts react
/// to the variable, so Cargo would build the dependencies again.
const RUSTDOC: &str = "#!/bin/sh\nRUSTC_BOOTSTRAP=1 exec rustdoc \"$@\"\n";
const FLAGS: &str = "--cfg madsim -Z unstable-options --output-format json --document-hidden-items --cap-lints allow";
const DOCUMENT: &str = "doc --quiet --locked --no-deps --workspace --lib";
/// With any one example, the dependencies have the same features as for the lints, and are reused.
const EXAMPLE: &str = "client";
/// The first feature needs other compiler flags, and the adapters use what it adds. The second
/// belongs to a program, and needs a protobuf compiler.
const LEFT_OUT: [&str; 2] = ["sim-library/tokio", "shardlab-compare/etcd"];

pub(crate) struct Library {
    pub(crate) package: String,
    /// Each feature, and the features of the same package that it enables.
    pub(crate) features: BTreeMap<String, Vec<String>>,
    pub(crate) docs: Crate,
    pub(crate) items: Vec<PublicItem>,
}

/// The libraries, by the names of their crates.
pub(crate) struct Workspace(pub(crate) BTreeMap<String, Library>);

impl Workspace {
    pub(crate) fn document(root: &Path) -> Result<Workspace> {
        let metadata = run(cargo(root, "metadata --no-deps --format-version 1"))?;
        let metadata: Value = serde_json::from_slice(&metadata)?;
        let path = |value: &Value| PathBuf::from(value.as_str().unwrap_or_default());
        let (root, target) =
            (path(&metadata["workspace_root"]), path(&metadata["target_directory"]));
        fs::create_dir_all(&target)?;
        let rustdoc = target.join("unstable-rustdoc");
        fs::write(&rustdoc, RUSTDOC)?;
        fs::set_permissions(&rustdoc, fs::Permissions::from_mode(0o755))?;
        let mut command = cargo(&root, DOCUMENT);
        for package in elements(&metadata["packages"]) {
            let name = package["name"].as_str().unwrap_or_default();
            let features = package["features"].as_object().into_iter().flat_map(|it| it.keys());
            let features = features.map(|feature| format!("{name}/{feature}"));
            let features = features.filter(|it| !LEFT_OUT.contains(&it.as_str()));
            command.args(features.map(|it| format!("--features={it}")));
            let mut examples =
                elements(&package["targets"]).filter(|it| it["kind"][0] == "example");
            if examples.any(|it| it["name"] == EXAMPLE) {
                command.args(["--example", EXAMPLE]);
            }
        }
        command.env("RUSTDOC", rustdoc).env("RUSTDOCFLAGS", FLAGS);
        run(command)?;

        let mut libraries = BTreeMap::new();
        for package in elements(&metadata["packages"]) {
            let manifest = path(&package["manifest_path"]);
            let is_private = PRIVATE.iter().any(|dir| manifest.starts_with(root.join(dir)));
            let library = elements(&package["targets"]).find(|it| it["kind"][0] == "lib");
            if let Some(name) = library.and_then(|it| it["name"].as_str()).filter(|_| !is_private) {
                let file = target.join(format!("doc/{name}.json"));
                libraries.insert(name.to_owned(), Library::read(package, &file)?);
            }
        }
        Ok(Workspace(libraries))
    }
}

impl Library {
    fn read(package: &Value, file: &Path) -> Result<Library> {
        let json = fs::read_to_string(file).map_err(|why| format!("{}: {why}", file.display()))?;
        if !json.contains(&format!("\"format_version\":{FORMAT_VERSION}")) {
            let advice =
                "use the compiler of `.github/workflows`, or update scripts/api/Cargo.toml";
            return Err(
                format!("this rustdoc does not write format {FORMAT_VERSION}: {advice}").into()
            );
        }
        let mut features: BTreeMap<String, Vec<String>> =
            serde_json::from_value(package["features"].clone())?;
        features.values_mut().for_each(|enabled| enabled.retain(|it| !it.contains([':', '/'])));
        let items = public_api::Builder::from_rustdoc_json(file).sorted(false).build()?;
        Ok(Library {
            package: package["name"].as_str().unwrap_or_default().into(),
            features,
            docs: serde_json::from_str(&json)?,
            items: items.into_items().collect(),
        })
    }
}

pub(crate) fn is_hidden(item: &Item) -> bool {
    item.attrs.iter().any(|it| matches!(it, Attribute::Other(text) if text == "#[doc(hidden)]"))
}

fn elements(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

fn cargo(root: &Path, arguments: &str) -> Command {
    let mut command = Command::new("cargo");
    command.args(arguments.split(' ')).current_dir(root).stderr(Stdio::inherit());
    // Cargo sets these for a program that it runs. Build scripts that watch them would run again.
    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    for name in names.filter(|it| it.starts_with("CARGO_PKG_") || it.starts_with("CARGO_MANIFEST_"))
    {
        command.env_remove(name);
    }
    command
}

fn run(mut command: Command) -> Result<Vec<u8>> {
    let name = command.get_args().next().unwrap_or_default().display().to_string();
    let output = command.output().map_err(|why| format!("cannot run `cargo {name}`: {why}"))?;
    if !output.status.success() {
        return Err(format!("`cargo {name}` has failed").into());
    }
    Ok(output.stdout)
}
