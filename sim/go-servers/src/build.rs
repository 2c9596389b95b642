//! Builds the server and the client of a description, and hands them over to workers.

use crate::description::SystemFile;
use crate::program::ServerProgram;
use labrpc::NodeId;
use labrpc::sim::Digest;
use serde::{Deserialize, Serialize};
use sim::campaign::{guest_of_worker, select_guest};
use sim::internal::UserProgram;
use sim::oracle::CheckInfo;
use sim::scenario::Suite;
use sim::timeline::text::printable;
use sim_streams::internal::STORE_CALLS;
use sim_wasm::internal::ProgramProbes;
use sim_wasm::{GUEST_PACKAGE, GoBuild, GuestModule};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;
use tempfile::NamedTempFile;
use userio::text::TextLimits;

const GUEST: &str = "go-server";
const FILE_NAME: &str = "shardlab.toml";
/// The main package of the client seems to lie here.
const DRIVER: &str = "shardlabdriver";
const DRIVER_SOURCE: &str = include_str!("../driver/main.go");
const LESSON: &str = "Your client reports this check. Its message above says what it has seen.";

/// A large program has more locks than a variable of the environment can name.
#[derive(Serialize, Deserialize)]
struct ServerHandover {
    description: String,
    hashes: [String; 2],
    probes: ProgramProbes,
}

/// The system that a command tests. Workers can start while this value exists.
pub struct SelectedServer {
    /// Its one suite.
    pub suites: Vec<Suite>,
    _handover: Option<NamedTempFile>,
}

impl SelectedServer {
    /// Builds the system that this file describes, or `shardlab.toml` in this directory.
    ///
    /// # Errors
    /// A message for the user.
    pub fn open(named: &Path) -> Result<SelectedServer, String> {
        let path = if named.is_dir() { named.join(FILE_NAME) } else { named.into() };
        let description = userio::text::read(&path, TextLimits::SMALL)
            .map_err(|why| format!("cannot read `{}`: {why}", path.display()))?;
        let invalid = |why: String| format!("`{}`: {}", path.display(), printable(&why));
        let file = SystemFile::parse(&description).map_err(invalid)?;
        let base = path.parent().filter(|it| it.is_dir()).unwrap_or(".".as_ref());
        let package = |key: &str, path: &Path| {
            let path = PathBuf::from_iter(userio::path::resolve(base, path).components());
            let why =
                format!("`{key}` is `{}`, which is no directory or `.go` file", path.display());
            with_settings(GoBuild::of(&path).ok_or_else(|| invalid(why))?, &file)
        };
        let server = package("server.package", &file.server.package)?;
        let client = package("client.package", &file.client.package)?;
        let (building, end) = channel::<()>();
        let notice = std::thread::spawn(move || {
            if end.recv_timeout(Duration::from_secs(8)) == Err(RecvTimeoutError::Timeout) {
                userio::errln!("Building the client and the server. That can take minutes, once.");
            }
        });
        // Most mistakes are in the client, and it is the smaller one.
        let client = build_client(client, &server.directory, &file)?;
        let (server, probes) = build_server(server, &file)?;
        let modules = [GuestModule::compile(&server)?, GuestModule::compile(&client)?];
        drop(building);
        _ = notice.join();
        let hashes = modules.each_ref().map(|it| it.hash().into());
        let handover = ServerHandover { description, hashes, probes };
        let failed = |why| format!("cannot write a temporary file: {why}");
        let copy = NamedTempFile::new().map_err(failed)?;
        std::fs::write(&copy, serde_json::json!(handover).to_string()).map_err(failed)?;
        let option = format!("--system {}", userio::path::quoted(named));
        select_guest(GUEST, &option, &copy.path().to_string_lossy());
        Ok(SelectedServer { suites: handover.suites(modules)?, _handover: Some(copy) })
    }

    /// The system of the parent, if this process is a worker for one.
    pub fn of_worker() -> Option<Result<SelectedServer, String>> {
        guest_of_worker(GUEST).map(|path| {
            let text =
                std::fs::read(&path).map_err(|why| format!("cannot read `{path}`: {why}"))?;
            let handover: ServerHandover =
                serde_json::from_slice(&text).expect("the parent wrote it");
            let [server, client] = handover.hashes.each_ref().map(|it| GuestModule::of_parent(it));
            Ok(SelectedServer { suites: handover.suites([server?, client?])?, _handover: None })
        })
    }
}

impl ServerHandover {
    fn suites(self, [server, client]: [GuestModule; 2]) -> Result<Vec<Suite>, String> {
        let file = SystemFile::parse(&self.description)?;
        let checks =
            Vec::from_iter(file.client.checks.clone().into_iter().map(|(id, property)| {
                CheckInfo::external(id.leak(), printable(&property).leak(), FILE_NAME, LESSON)
            }));
        let starts = Vec::from_iter((1..=file.nodes).map(|it| file.start_of(NodeId(it))));
        let (table, load) = (&file.server, &file.client);
        let machine =
            (table.head_start, table.restart_on_exit, table.shared_localhost, table.strict_disk);
        let all = serde_json::json!([
            self.hashes,
            starts,
            machine,
            load.keys,
            load.timeout,
            load.finally
        ]);
        let identity = format!("{:016x}", Digest::of(&all.to_string()));
        let program = ServerProgram { file, server, probes: self.probes, client, checks, identity };
        // A process tests one system, and suites and checks need static names.
        Ok(vec![crate::system::suite(Box::leak(Box::new(program)))])
    }
}

fn with_settings(mut go: GoBuild, file: &SystemFile) -> Result<GoBuild, String> {
    let variables = file.build.environment.clone().into_iter();
    go.environment.extend(variables.map(|(name, value)| (&*name.leak(), value.into())));
    go.add_flags(&file.build.flags).map(|()| go)
}

fn build_server(go: GoBuild, file: &SystemFile) -> Result<(Vec<u8>, ProgramProbes), String> {
    let locks = file.build.locks.as_deref();
    // The probes have paths from the current directory.
    let entry = go.memoized(&format!("{locks:?} {:?}", std::env::current_dir()), |go| {
        let (module, probes) = go.with_sockets()?.run_with_delays(locks)?;
        if let (Some([first, ..]), []) = (locks, probes.locks()) {
            return Err(format!(
                "`build.locks` names `{first}`, but the server takes no lock there"
            ));
        }
        Ok([serde_json::json!(probes).to_string().into_bytes(), module].join(&b'\n'))
    })?;
    let end = entry.iter().position(|it| *it == b'\n').expect("it begins with a line");
    Ok((entry[end + 1..].into(), serde_json::from_slice(&entry[..end]).expect("it has a checksum")))
}

/// A client without a `go.mod` of its own seems to lie below the server, wherever it is. So it can
/// import all that the server can, and the user's checkout needs no new file.
fn build_client(mut go: GoBuild, server: &Path, file: &SystemFile) -> Result<Vec<u8>, String> {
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
        ("methods.go", methods(&path, file)),
    ] {
        go.overlay.insert(Path::new(DRIVER).join(name), Some(text));
    }
    let place = go.directory.clone();
    go.memoized("client", |go| go.with_sockets()?.run()).map_err(|errors| {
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
    let names = BTreeSet::from_iter(file.client.operations.keys().chain(&file.client.finally));
    let entries = String::from_iter(names.into_iter().map(|name| {
        let kind = if STORE_CALLS.contains(&name.as_str()) { name } else { "Own" };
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
