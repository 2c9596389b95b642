//! Builds the server and the client of a description, and hands them over to workers.

use crate::description::{ClientTable, SystemFile};
use crate::program::{BuiltPrograms, ServerProgram};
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
    /// The hash of each distinct program of the servers, and its probes.
    programs: Vec<(String, ProgramProbes)>,
    /// For each node, which of these programs it runs.
    roles: Vec<usize>,
    client: String,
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
        let DescriptionFile { path, text: description, file } = DescriptionFile::read(named)?;
        let base = path.parent().filter(|it| it.is_dir()).unwrap_or(".".as_ref());
        let package = |key: &str, relative: &Path| {
            let found = PathBuf::from_iter(userio::path::resolve(base, relative).components());
            let why =
                format!("`{key}` is `{}`, which is no directory or `.go` file", found.display());
            with_settings(GoBuild::of(&found).ok_or_else(|| invalid(&path, &why))?, &file)
        };
        let mut servers: Vec<(&Path, GoBuild)> = Vec::new();
        let mut roles = Vec::new();
        for (main, key) in file.all_nodes().map(|it| it.package()) {
            let known = servers.iter().position(|it| it.0 == main);
            roles.push(known.unwrap_or(servers.len()));
            if known.is_none() {
                servers.push((main, package(&key, main)?));
            }
        }
        let client = package("client.package", &file.client.package)?;
        let (building, end) = channel::<()>();
        let notice = std::thread::spawn(move || {
            if end.recv_timeout(Duration::from_secs(8)) == Err(RecvTimeoutError::Timeout) {
                userio::errln!("Building the client and the server. That can take minutes, once.");
            }
        });
        // Most mistakes are in the client, and it is the smaller one.
        let client = build_client(client, &servers[0].1.directory, &file)?;
        let built = servers.into_iter().map(|(_, go)| build_server(go, &file));
        let built = built.collect::<Result<Vec<_>, _>>()?;
        if let Some([first, ..]) = file.build.locks.as_deref()
            && built.iter().all(|(_, probes)| probes.locks().is_empty())
        {
            return Err(format!(
                "`build.locks` names `{first}`, but the server takes no lock there"
            ));
        }
        let modules = built.iter().map(|(module, _)| GuestModule::compile(module));
        let modules = modules.collect::<Result<Vec<_>, _>>()?;
        let client = GuestModule::compile(&client)?;
        drop(building);
        _ = notice.join();
        let programs =
            modules.iter().zip(built).map(|(it, (_, probes))| (it.hash().into(), probes));
        let handover = ServerHandover {
            description,
            programs: programs.collect(),
            roles,
            client: client.hash().into(),
        };
        let failed = |why| format!("cannot write a temporary file: {why}");
        let copy = NamedTempFile::new().map_err(failed)?;
        std::fs::write(&copy, serde_json::json!(handover).to_string()).map_err(failed)?;
        let option = format!("--system {}", userio::path::quoted(named));
        select_guest(GUEST, &option, &copy.path().to_string_lossy());
        Ok(SelectedServer { suites: handover.suites(&modules, client)?, _handover: Some(copy) })
    }

    /// The system of the parent, if this process is a worker for one.
    pub fn of_worker() -> Option<Result<SelectedServer, String>> {
        guest_of_worker(GUEST).map(|path| {
            let text =
                std::fs::read(&path).map_err(|why| format!("cannot read `{path}`: {why}"))?;
            let handover: ServerHandover =
                serde_json::from_slice(&text).expect("the parent wrote it");
            let modules = handover.programs.iter().map(|(hash, _)| GuestModule::of_parent(hash));
            let modules = modules.collect::<Result<Vec<_>, _>>()?;
            let client = GuestModule::of_parent(&handover.client)?;
            Ok(SelectedServer { suites: handover.suites(&modules, client)?, _handover: None })
        })
    }

    /// Like [`open`](Self::open), but builds nothing, so the suite cannot make runs.
    ///
    /// # Errors
    /// A message for the user.
    pub fn for_listing(named: &Path) -> Result<SelectedServer, String> {
        Ok(SelectedServer {
            suites: suites(DescriptionFile::read(named)?.file, None),
            _handover: None,
        })
    }
}

struct DescriptionFile {
    path: PathBuf,
    text: String,
    file: SystemFile,
}

impl DescriptionFile {
    fn read(named: &Path) -> Result<DescriptionFile, String> {
        let path = if named.is_dir() { named.join(FILE_NAME) } else { named.into() };
        let text = userio::text::read(&path, TextLimits::SMALL)
            .map_err(|why| format!("cannot read `{}`: {why}", path.display()))?;
        let file = SystemFile::parse(&text).map_err(|why| invalid(&path, &why))?;
        file.warnings().for_each(|it| userio::errln!("warning: {}", invalid(&path, &it)));
        Ok(DescriptionFile { path, text, file })
    }
}

fn invalid(description: &Path, why: &str) -> String {
    format!("`{}`: {}", description.display(), printable(why))
}

impl ServerHandover {
    fn suites(self, modules: &[GuestModule], client: GuestModule) -> Result<Vec<Suite>, String> {
        let file = SystemFile::parse(&self.description)?;
        let nodes = Vec::from_iter(
            file.all_nodes()
                .zip(&self.roles)
                .map(|(node, role)| (&self.programs[*role].0, node.filled(), node.start_time())),
        );
        let table = &file.server;
        let machine = (table.restart_on_exit, table.shared_localhost, table.strict_disk);
        let ClientTable { keys, timeout, setup, finally, .. } = &file.client;
        let all = serde_json::json!([self.client, nodes, machine, keys, timeout, setup, finally]);
        let identity = format!("{:016x}", Digest::of(&all.to_string()));
        // Programs can share packages.
        let mut seen = BTreeSet::new();
        let locks = self.programs.iter().flat_map(|(_, probes)| probes.locks());
        let locks = locks.filter(|it| seen.insert(*it)).cloned().collect();
        let servers =
            self.roles.iter().map(|it| (modules[*it].clone(), self.programs[*it].1.clone()));
        let built = BuiltPrograms { servers: servers.collect(), client, locks, identity };
        Ok(suites(file, Some(built)))
    }
}

fn suites(file: SystemFile, built: Option<BuiltPrograms>) -> Vec<Suite> {
    let checks = Vec::from_iter(file.client.checks.clone().into_iter().map(|(id, property)| {
        CheckInfo::external(id.leak(), printable(&property).leak(), FILE_NAME, LESSON)
    }));
    // A process tests one system, and suites and checks need static names.
    vec![crate::system::suite(Box::leak(Box::new(ServerProgram { file, checks, built })))]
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
    let ClientTable { operations, setup, finally, .. } = &file.client;
    let names = BTreeSet::from_iter(operations.keys().chain(setup).chain(finally));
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
