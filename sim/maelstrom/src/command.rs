//! Adds `--bin` to the commands of the laboratory, and decides what a command line asks for.

use crate::plans::options::{ConsoleLogs, RunShape};
use crate::plans::{NemesisKind, NodeScenario, ONLY_PARTITIONS};
use crate::process::NodeProgram;
use crate::suite::ProgramSuite;
use crate::workload::Workload;
use clap::builder::ArgPredicate;
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches, ValueEnum};
use labrpc::sim::Digest;
use sim::FaultKind::{Lossy, Partitions, Pauses};
use sim::cli::{OK, RunArgs, SUITE_COMMANDS, USAGE};
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use userio::path::quoted;

/// The kind of guest, for workers.
pub const GUEST: &str = "maelstrom";
/// Fuel ends the loops of a module, and a correct run at a high --rate can take minutes.
pub const HANG_AFTER: &str = "900";
/// A widely copied command of Gossip Glomers has this, with an en dash.
const MISPRINT: [&str; 2] = ["\u{2013}-nemesis", "partition"];

// A doc comment would replace the description of each command.
#[derive(Args)]
#[group(skip)]
pub struct ProgramArgs {
    /// Test a program that speaks the Maelstrom protocol. This can be a `.wasm` file, a Go source
    /// file or directory, or a native executable. See `run --help` for more options.
    #[arg(long, value_name = "FILE")]
    bin: Option<PathBuf>,
    /// Workload to run against the program.
    #[arg(long, short, value_name = "NAME", hide_possible_values = true)]
    pub workload: Option<Workload>,
    /// Pass this argument to the program.
    #[arg(long, value_name = "WORD", allow_hyphen_values = true)]
    pub arg: Vec<OsString>,
    /// When testing a Go source directory, detect data races and delay goroutines at locks.
    #[arg(long)]
    pub probes: bool,
    #[command(flatten)]
    pub shape: RunShape,
}

/// Run scenarios for many seeds, or test a program in any language (--bin).
#[derive(Args)]
#[group(skip)]
#[command(after_help = workloads())]
struct ProgramRunArgs {
    /// Run these scenarios [default: no-faults,partitions,lossy,pauses; with -w: no-faults].
    #[arg(long, value_delimiter = ',')]
    scenario: Vec<NodeScenario>,
    /// When testing real processes, save each run's files in a new subdirectory of this directory
    /// [default: maelstrom-runs].
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    #[command(flatten)]
    logs: ConsoleLogs,
}

fn workloads() -> String {
    let start = "An executable file runs in real time and does not replay, so --seeds and \
                 --max-failures\ndefault to 1. With -w, --seeds always does. For a module, \
                 --hang-after defaults to 900.\n\n\
                 With --bin, the target or -w names a workload:";
    let workloads = Workload::value_variants().iter().filter_map(Workload::to_possible_value);
    workloads.fold(start.into(), |text, it| {
        format!("{text}\n  - {}: {}", it.get_name(), it.get_help().unwrap_or_default())
    })
}

/// Adds `--bin` and its options to the commands of [`sim::cli::command`] that use suites.
pub fn add_options(program: Command) -> Command {
    let shape = options_of::<RunShape>();
    program.mut_subcommands(|command| {
        if !SUITE_COMMANDS.contains(&command.get_name()) {
            return command;
        }
        let command = ProgramArgs::augment_args(command.next_help_heading("Maelstrom options"));
        let command = match command.get_name() {
            "run" => ProgramRunArgs::augment_args(command)
                .mut_args(|arg| if arg.is_last_set() { arg.hide(false) } else { arg }),
            _ => command.mut_args(|arg| {
                let is_shape = shape.get_arguments().any(|it| it.get_id() == arg.get_id());
                if is_shape { arg.hide(true) } else { arg }
            }),
        };
        command.next_help_heading(None).mut_args(|arg| match arg.get_long() {
            Some("hang-after") => arg.default_value_if("bin", ArgPredicate::IsPresent, HANG_AFTER),
            Some("seeds") => arg.alias("test-count"),
            _ => arg,
        })
    })
}

/// Executes a command that has a workload or an option of [`add_options`], and the workers of such
/// a command. Returns the exit code, or `None` for any other command line.
pub fn execute(matches: &ArgMatches) -> Option<ExitCode> {
    let outcome = match sim::campaign::guest_of_worker(GUEST) {
        #[cfg(feature = "wasm")]
        Some(handover) => crate::module::work(&handover, matches),
        _ => ProgramCommand::read(matches).transpose()?.and_then(ProgramCommand::execute),
    };
    Some(outcome.unwrap_or_else(|error| {
        userio::errln!("error: {error}");
        ExitCode::from(USAGE)
    }))
}

pub fn options_of<T: Args>() -> Command {
    T::augment_args(Command::new("shardlab").no_binary_name(true))
}

pub fn parsed<T: FromArgMatches>(matches: &ArgMatches) -> T {
    T::from_arg_matches(matches).unwrap_or_else(|error| error.exit())
}

/// Those of these options that the command line has, as one word for each value.
pub fn given(options: &Command, matches: &ArgMatches) -> Vec<OsString> {
    let mut words = Vec::new();
    for arg in options.get_arguments() {
        let (id, Some(long)) = (arg.get_id().as_str(), arg.get_long()) else { continue };
        if matches.value_source(id) == Some(ValueSource::CommandLine) {
            words.extend(matches.get_raw(id).into_iter().flatten().map(|value| {
                let parts = ["--".as_ref(), long.as_ref(), "=".as_ref(), value];
                let count = if arg.get_action().takes_values() { 4 } else { 2 };
                OsString::from_iter(parts.into_iter().take(count))
            }));
        }
    }
    words
}

/// A command line that tests a program.
pub struct ProgramCommand<'a> {
    pub matches: &'a ArgMatches,
    /// With the workload and the arguments from all places that can have them.
    pub args: ProgramArgs,
    pub file: PathBuf,
    /// Those to run, or the one that another command names.
    pub scenarios: Vec<NodeScenario>,
    pub out: Option<PathBuf>,
    pub logs: ConsoleLogs,
}

impl<'a> ProgramCommand<'a> {
    fn read(matches: &'a ArgMatches) -> Result<Option<Self>, String> {
        let Some((name, own)) = matches.subcommand().filter(|it| SUITE_COMMANDS.contains(&it.0))
        else {
            return Ok(None);
        };
        let texts = |id| own.try_get_many::<String>(id).ok().flatten().into_iter().flatten();
        let mut targets = Vec::from_iter(texts("targets").chain(texts("suites")).map(|it| &**it));
        let mut options = given(&options_of::<ProgramArgs>(), own);
        let mut args = parsed::<ProgramArgs>(own);
        let mut scenarios = Vec::new();
        let mut out = None;
        let mut logs = ConsoleLogs::default();
        if name == "run" {
            ProgramRunArgs { scenario: scenarios, out, logs } = parsed(own);
            options.extend(given(&options_of::<ProgramRunArgs>(), own));
            args.arg.extend(parsed::<RunArgs>(own).arguments);
        }
        let is_like_maelstrom = args.workload.is_some();
        let named = targets.iter().find_map(|it| Workload::from_str(it, false).ok());
        args.workload = args.workload.or(named);
        match (args.workload, options.first().map(|it| it.to_string_lossy())) {
            (None, None) => return Ok(None),
            (None, Some(option)) if matches!(name, "run" | "hunt") => {
                let option = option.split('=').next().unwrap_or_default();
                return Err(format!("{option} needs one workload as the target: `{name} lin-kv`"));
            }
            _ => {}
        }
        let title = args.workload.map_or(name.into(), |it| format!("{name} {}", it.name()));
        if targets.ends_with(&MISPRINT) {
            targets.truncate(targets.len() - MISPRINT.len());
            args.shape.nemesis.push(NemesisKind::PARTITION);
        }
        if !(args.shape.nemesis.is_empty() || scenarios.iter().all(|it| *it == NodeScenario::Swarm))
        {
            return Err("--scenario and --nemesis both choose the faults; omit one".into());
        }
        let scenario = |text: &str| NodeScenario::from_str(text, false).ok();
        for target in
            targets.into_iter().filter(|it| Some(*it) != args.workload.map(Workload::name))
        {
            scenarios.push(scenario(target).filter(|_| name == "run").ok_or_else(|| {
                format!("`{title}` takes no other target; pass `{target}` with --arg")
            })?);
        }
        let runs = texts("what").chain(texts("against")).chain(texts("scenario"));
        scenarios.extend(runs.filter_map(|it| scenario(it)));
        if name == "run" && scenarios.is_empty() {
            scenarios = default_scenarios(&args.shape, is_like_maelstrom);
        }
        let missing = || format!("`{title}` needs the program to test; add `--bin FILE`");
        let file = args.bin.take().ok_or_else(missing)?;
        Ok(Some(ProgramCommand { matches, args, file, scenarios, out, logs }))
    }

    pub fn subcommand(&self) -> (&'a str, &'a ArgMatches) {
        self.matches.subcommand().expect("`read` has found it")
    }

    /// The options that the command has without this package. Their defaults and conflicts depend
    /// on the kind of the program, so the caller parses them again.
    pub fn laboratory_options(&self) -> (Command, Vec<OsString>) {
        let (name, own) = self.subcommand();
        let command = sim::cli::command().find_subcommand(name).expect("it uses suites").clone();
        let words = given(&command, own);
        (userio::expand_paths!(command), [vec![name.into()], words].concat())
    }

    /// The options with which another process gets the same suite.
    #[cfg(feature = "wasm")]
    pub fn guest_words(&self) -> Result<Vec<String>, String> {
        let mut words = self.shape_words();
        words.extend(self.args.probes.then(|| "--probes".into()));
        for word in &self.args.arg {
            words.push(format!(
                "--arg={}",
                word.to_str().ok_or("a module needs arguments in UTF-8")?
            ));
        }
        Ok(words)
    }

    fn shape_words(&self) -> Vec<String> {
        let args = &self.args;
        let mut words = Vec::from_iter(args.workload.map(|it| format!("--workload={}", it.name())));
        let shape = given(&options_of::<RunShape>(), self.subcommand().1);
        words.extend(shape.iter().map(|it| it.to_string_lossy().into_owned()));
        // The command line may have these among its targets.
        words.retain(|word| !word.starts_with("--nemesis="));
        let faults = args.shape.nemesis.iter().filter_map(ValueEnum::to_possible_value);
        words.extend(faults.map(|it| format!("--nemesis={}", it.get_name())));
        words
    }

    /// The program and these words, for a shell.
    pub fn guest_options(&self, words: &[String]) -> String {
        let for_shell = |word: &String| match word.split_once('=') {
            // `quoted` would turn this value into a path.
            Some((_, value)) if value.starts_with('-') => {
                format!(" '{}'", word.replace('\'', r"'\''"))
            }
            Some((option, value)) => format!(" {option} {}", quoted(value)),
            None => format!(" {word}"),
        };
        format!("--bin {}{}", quoted(&self.file), String::from_iter(words.iter().map(for_shell)))
    }

    fn faults(&self) -> impl Iterator<Item = NodeScenario> {
        self.args.shape.nemesis.iter().map(|it| it.scenario()).chain(self.scenarios.clone())
    }

    fn execute(self) -> Result<ExitCode, String> {
        match self.args.workload {
            Some(workload) => self.args.shape.check(workload)?,
            None if self.scenarios.is_empty() => {}
            None => return Err("a scenario needs a workload; add `--workload NAME`".into()),
        }
        if self.args.shape.availability.is_some() && self.faults().any(NodeScenario::loses_requests)
        {
            return Err(ONLY_PARTITIONS.into());
        }
        if self.args.probes && !self.file.is_dir() {
            return Err("--probes needs the source; give --bin a directory with Go code".into());
        }
        if !self.file.is_dir() && self.file.extension().is_none_or(|it| it != "wasm" && it != "go")
        {
            return self.run_processes().map(ExitCode::from);
        }
        #[cfg(feature = "wasm")]
        return crate::module::execute(&self);
        #[cfg(not(feature = "wasm"))]
        Err(format!(
            "cannot run `{}` as a module for WASI: build shardlab with `--features wasm`",
            self.file.display()
        ))
    }

    fn run_processes(self) -> Result<u8, String> {
        let (name, own) = self.subcommand();
        let advice = "give --bin a `.wasm` file or a directory with Go code";
        let Some(workload) = self.args.workload.filter(|_| name == "run") else {
            executable(&self.file)?;
            return Err(format!("`{name}` needs runs that replay, unlike processes; {advice}"));
        };
        if let Some(part) = self.faults().find_map(NodeScenario::missing_in_processes) {
            return Err(format!("a process has no {part}; {advice}"));
        }
        let (run, mut words) = self.laboratory_options();
        words.push("--bin=FILE".into());
        let bin = Arg::new("bin").long("bin").value_name("FILE");
        let run = RunArgs::unrepeatable_with(run, "bin").arg(bin).bin_name("shardlab run");
        let run = run.get_matches_from(words);
        let file = executable(&self.file)?;
        let arguments = self.args.arg.iter().map(|word| format!("--arg={}", word.display()));
        let words = [self.shape_words(), arguments.collect()].concat();
        sim::campaign::select_guest(GUEST, &self.guest_options(&words), "");
        // The argument of an interpreter is the program.
        let scripts = self.args.arg.iter().map(Path::new).filter(|it| it.is_file());
        let hashes = scripts.chain([&*file]).map(|it| std::fs::read(it).map(|it| Digest::of(&it)));
        let hash = hashes.flatten().reduce(|all, one| all.rotate_left(1) ^ one);
        let hash = hash.map(|it| format!("{it:016x}"));
        let program = Arc::new(NodeProgram { file, arguments: self.args.arg, logs: self.logs });
        let shape = self.args.shape;
        let scenarios = self.scenarios;
        let suite =
            ProgramSuite { program, hash, workload, shape, scenarios, remarks: Default::default() };
        let out = self.out.unwrap_or("maelstrom-runs".into());
        let code = parsed::<RunArgs>(&run).record_each(&suite, &out)?;
        if code == OK {
            labrpc::lock(&suite.remarks).print(!own.get_flag("quiet"));
        }
        Ok(code)
    }
}

fn default_scenarios(shape: &RunShape, is_like_maelstrom: bool) -> Vec<NodeScenario> {
    use NodeScenario::*;
    match &*shape.nemesis {
        [] if is_like_maelstrom => vec![NoFaults],
        [] if shape.availability.is_some() => vec![NoFaults, LongPartitions],
        [] => vec![NoFaults, Only(Partitions), Only(Lossy), Only(Pauses)],
        chosen => chosen.iter().map(|it| it.scenario()).collect(),
    }
}

/// The absolute path, so that a bare name is not looked up in `PATH`.
fn executable(file: &Path) -> Result<PathBuf, String> {
    let problem = |why: &str| format!("cannot run `{}`: {why}", file.display());
    let metadata = file.metadata().map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => {
            problem("there is no such file; give --bin the path of a program")
        }
        _ => problem(&error.to_string()),
    })?;
    if !metadata.is_file() {
        return Err(problem("it is not a file; give --bin the path of a program"));
    }
    if rustix::fs::access(file, rustix::fs::Access::EXEC_OK).is_err() {
        return Err(problem("it is not executable; use `chmod +x`"));
    }
    std::path::absolute(file).map_err(|error| problem(&error.to_string()))
}
