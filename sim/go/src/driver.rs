//! Builds the user's client into one program with the driver that calls it.

use crate::build::memoized;
use crate::description::SystemFile;
use crate::program::ProgramFacts;
use sim_streams::STORE_CALLS;
use sim_wasm::{GUEST_PACKAGE, GoBuild};
use std::collections::BTreeSet;
use std::path::Path;
use userio::text::TextLimits;

/// The main package of the client seems to lie here.
const DRIVER: &str = "shardlabdriver";
const DRIVER_SOURCE: &str = include_str!("../driver/main.go");
const READY_SOURCE: &str = include_str!("../driver/ready.go");

/// A client without a `go.mod` of its own seems to lie below the server, wherever it is. So it can
/// import all that the server can, and the user's checkout needs no new file.
pub(crate) fn build_client(
    mut go: GoBuild,
    server: &Path,
    file: &SystemFile,
) -> Result<(Vec<u8>, ProgramFacts), String> {
    let (source, only) = (go.directory.clone(), go.package.replace(format!("./{DRIVER}")));
    let failed = |why: std::io::Error| format!("cannot read `{}`: {why}", source.display());
    let embedded = go.embedded_files()?;
    if !source.join("go.mod").exists() {
        go.directory = server.into();
    }
    let copy = Path::new(DRIVER).join("client");
    go.redirect(embedded.into_iter().map(|it| (copy.join(&it), source.join(it))))?;
    for entry in source.read_dir().map_err(failed)? {
        let name = entry.map_err(failed)?.file_name().to_string_lossy().into_owned();
        if only.as_ref().map_or(name.ends_with(".go"), |it| *it == format!("./{name}")) {
            let text = userio::text::read(source.join(&name), TextLimits::SMALL).map_err(failed)?;
            go.overlay.insert(copy.join(name), Some(text));
        }
    }
    if go.overlay.is_empty() {
        return Err(format!("`client.package` is `{}`, which has no Go file", source.display()));
    }
    let lacks_module =
        || format!("`{}` is in no module; run `go mod init NAME` there", server.display());
    let path = format!("{}/{DRIVER}", go.import_path()?.ok_or_else(lacks_module)?);
    for (name, text) in [
        ("guest/guest.go", GUEST_PACKAGE.into()),
        ("main.go", DRIVER_SOURCE.replace("shardlab/guest", &format!("{path}/guest"))),
        ("ready.go", READY_SOURCE.into()),
        ("methods.go", methods(&path, file)),
    ] {
        go.overlay.insert(Path::new(DRIVER).join(name), Some(text));
    }
    let place = go.directory.clone();
    memoized(go, "client", |go| Ok((go.run()?, None))).map_err(|errors| {
        let start = format!("cannot build `{}`", place.display());
        let errors = errors.replacen(&start, &format!("cannot build `{}`", source.display()), 1);
        let errors =
            errors.replace(&*place.join(copy).to_string_lossy(), &source.to_string_lossy());
        let generated = place.join(DRIVER).join("methods.go:").display().to_string();
        let reworded = errors.lines().map(|line| match line.split_once(&generated) {
            Some((before, after)) => {
                let why = after.split_once(' ').unwrap_or_default().1;
                format!("{before}shardlab cannot call the client: {why}")
            }
            None => line.into(),
        });
        Vec::from_iter(reworded).join("\n")
    })
}

/// The file through which the driver calls the client. The compiler checks the signatures.
fn methods(path: &str, file: &SystemFile) -> String {
    let workload = file.workload();
    let ready = workload.ready.iter().flat_map(|it| it.methods()).copied();
    let listed = workload.operations.keys().map(String::as_str).chain(file.custom_calls());
    let entries =
        String::from_iter(BTreeSet::from_iter(listed.chain(ready)).into_iter().map(|name| {
            let is_standard = STORE_CALLS.contains(&name) || workload.is_ready_method(name);
            let kind = if is_standard { name } else { "Own" };
            format!("\t\t\t\"{name}\": as{kind}(client.{name}),\n")
        }));
    format!(
        r#"package main

import user "{path}/client"

func init() {{
	connect = func(hosts []string) (methods, error) {{
		client, err := user.Connect(hosts, fail)
		if err != nil {{
			return nil, err
		}}
		return methods{{
{entries}		}}, nil
	}}
}}
"#
    )
}
