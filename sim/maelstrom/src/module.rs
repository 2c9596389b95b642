//! A module for WASI as an ordinary suite, which all commands of the laboratory can use.

use crate::checkers::NODE_PROTOCOL;
use crate::cluster::{NodeCluster, ProgramHost, ProgramUnderTest};
use crate::command::{GUEST, HANG_AFTER, ProgramArgs, ProgramCommand, options_of, parsed};
use crate::plans::NodeScenario;
use crate::process::{LOST_INPUT, MAX_BACKLOG};
use crate::relay::NodeRelay;
use crate::remarks::RunRemarks;
use crate::workload::Workload;
use clap::parser::ValueSource;
use clap::{ArgMatches, Command, ValueEnum};
use labrpc::{Env, Time, lock};
use sim::campaign::select_guest;
use sim::oracle::CheckInfo;
use sim::plan::Plan;
use sim::scenario::{PlanBuilder, Scenario, Suite};
use sim::system::ServiceObserver;
use sim::system::System;
use sim::timeline::SimulatorNote;
use sim::{LockPlace, UserProgram};
use sim_wasm::{DATA_RACE, ProgramProbes};
use sim_wasm::{GUEST_CHECKS, GoBuild, GuestFailure, GuestInput, GuestModule, GuestSetup};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// With more, the file of a plan could exceed what `replay` reads.
const MAX_OPERATIONS: f64 = 80_000.0;
/// The time for `init` counts in such steps, so that a pause does not use it up.
const START_STEP: Duration = Duration::from_millis(100);

struct ModuleHost {
    module: GuestModule,
    probes: Option<ProgramProbes>,
    arguments: Vec<String>,
    /// The hash and the arguments: a change of either changes the runs.
    identity: String,
    /// A worker reports only verdicts. So each process has a file here, with all its remarks.
    mailbox: Option<PathBuf>,
    remarks: Mutex<RunRemarks>,
}

impl UserProgram for ModuleHost {
    /// The module exists before its host does.
    fn build(&self) -> Result<(), String> {
        Ok(())
    }

    fn locks(&self) -> &[LockPlace] {
        self.probes.as_ref().map_or(&[], ProgramProbes::locks)
    }

    /// A delay is a fault, and it would distort the latencies that a run without faults measures.
    fn tolerates_delays(&self, plan: &Plan) -> bool {
        plan.scenario != "no-faults"
    }
}

impl ProgramHost for ModuleHost {
    fn boot(self: Arc<Self>, cluster: Arc<NodeCluster>, env: Env) {
        let input = GuestInput::default();
        let referee = cluster.referee.clone();
        let setup = GuestSetup {
            name: cluster.name_of(env.id()),
            arguments: self.arguments.clone(),
            input: input.clone(),
            wall_clock: referee.now().since(Time::ZERO),
            // Programs use the time as an id or a version.
            wall_clock_step: Duration::from_micros(1),
            ..GuestSetup::default()
        };
        let write = move |line: &[u8]| {
            if input.backlog() < MAX_BACKLOG {
                input.send_line(line);
            } else {
                labrpc::sim::print(format_args!("{}\n", SimulatorNote::Tester(LOST_INPUT)));
            }
        };
        let relay = NodeRelay::start(cluster, env.clone(), Box::new(write));
        env.spawn(await_start(relay.clone()));
        let route = move |line| {
            let detail = |problem| format!("{} {problem}", relay.name);
            relay
                .route(line)
                .map_err(|it| GuestFailure { check: NODE_PROTOCOL, detail: detail(it) })
        };
        env.clone().spawn(async move {
            let GuestFailure { check, detail } = match &self.probes {
                Some(probes) => {
                    let probes = probes.of_boot(ServiceObserver::of_code(&referee, &env));
                    self.module.run_with_probes(env.clone(), (setup, probes), route).await
                }
                None => self.module.run(env.clone(), setup, route).await,
            };
            if !(check.id == "panic" && referee.excuses_exit(&env, &detail)) {
                referee.violate(check, detail);
            }
        });
    }

    fn keep(&self, remarks: RunRemarks) {
        let Some(mailbox) = &self.mailbox else { return };
        let mut all = lock(&self.remarks);
        let file = mailbox.join(std::process::id().to_string());
        all.merge(remarks);
        if let Err(why) = std::fs::write(&file, serde_json::json!(*all).to_string()) {
            userio::errln!("warning: cannot write the figures to `{}`: {why}", file.display());
        }
    }

    fn module(&self) -> Option<&str> {
        Some(&self.identity)
    }

    fn program(&self) -> Option<&dyn UserProgram> {
        self.probes.as_ref().and(Some(self))
    }

    fn checks(&self) -> Vec<&'static CheckInfo> {
        GUEST_CHECKS.into_iter().chain(self.probes.as_ref().map(|_| DATA_RACE)).collect()
    }
}

async fn await_start(relay: Arc<NodeRelay>) {
    for steps in 0.. {
        match relay.is_ready(steps * START_STEP) {
            Ok(false) => relay.env.sleep(START_STEP).await,
            Ok(true) => return,
            Err(problem) => return relay.fail(&problem),
        }
    }
}

/// Without a workload, a plan may name any.
fn suites(
    (module, probes): (GuestModule, Option<ProgramProbes>),
    args: &ProgramArgs,
    mailbox: Option<PathBuf>,
) -> Vec<Suite> {
    let arguments = Vec::from_iter(args.arg.iter().map(|it| it.to_string_lossy().into_owned()));
    let shown = arguments.iter().map(|it| format!(" --arg={}", it.escape_debug()));
    let identity = format!("{}{}", module.hash(), String::from_iter(shown));
    let host = Arc::new(ModuleHost {
        module,
        probes,
        arguments,
        identity,
        mailbox,
        remarks: Mutex::default(),
    });
    let scenarios = Vec::from_iter(NodeScenario::value_variants().iter().map(|it| {
        let help = it.to_possible_value().and_then(|it| it.get_help().cloned());
        let new = if *it == NodeScenario::Swarm { Scenario::swarm } else { Scenario::extended };
        // `adapt_plan` draws the plan.
        let empty = |builder: &mut PlanBuilder| builder.plan(1);
        new(it.name(), format!("{}.", help.unwrap_or_default()).leak(), empty)
    }));
    let suite = |&workload: &Workload| {
        let host = host.clone();
        let shape = args.shape.clone();
        let system = ProgramUnderTest { host, workload, shape };
        Suite::of(System::BlackBox(Arc::new(system)), scenarios.iter())
    };
    let is_chosen = |it: &&Workload| args.workload.is_none_or(|chosen| chosen == **it);
    Workload::value_variants().iter().filter(is_chosen).map(suite).collect()
}

fn execute_with(suites: &[Suite], matches: &ArgMatches) -> ExitCode {
    sim::cli::execute(suites, matches).expect("the command is one of the laboratory")
}

/// Serves as a worker of [`execute`].
pub fn work(handover: &str, matches: &ArgMatches) -> Result<ExitCode, String> {
    let (hash, words, mailbox, probes): (String, Vec<String>, _, _) =
        serde_json::from_str(handover)
            .map_err(|why| format!("invalid options of a worker: {why}"))?;
    let args = parsed(&options_of::<ProgramArgs>().get_matches_from(words));
    Ok(execute_with(&suites((GuestModule::of_parent(&hash)?, probes), &args, mailbox), matches))
}

pub fn execute(command: &ProgramCommand<'_>) -> Result<ExitCode, String> {
    let (name, own) = command.subcommand();
    if command.out.is_some() {
        return Err("--out is for processes; a module saves only failures (see --save-to)".into());
    }
    if command.logs != Default::default() {
        userio::errln!("warning: a module prints its log and messages only in `replay --trace`");
    }
    let steps = command.args.shape.max_txn_length.unwrap_or(0).max(4);
    command.args.shape.check_operations(MAX_OPERATIONS * 4.0 / steps as f64)?;
    let words = command.guest_words()?;
    let (module, probes) = open(command)?;
    let directory = matches!(name, "run" | "hunt" | "replay").then(tempfile::tempdir).transpose();
    let directory =
        directory.map_err(|why| format!("cannot create a temporary directory: {why}"))?;
    let mailbox = directory.as_ref().map(|it| it.path());
    let handover =
        serde_json::json!([module.hash(), words, mailbox.map(Path::to_string_lossy), probes])
            .to_string();
    select_guest(GUEST, &command.guest_options(&words), &handover);
    let suites = suites((module, probes), &command.args, mailbox.map(PathBuf::from));
    let code = match name {
        "run" | "hunt" => run_campaign(command, &suites[0]),
        _ => execute_with(&suites, command.matches),
    };
    if let Some(mailbox) = mailbox.filter(|_| code == ExitCode::SUCCESS) {
        remarks_in(mailbox).print(name == "replay" || !own.get_flag("quiet"));
    }
    Ok(code)
}

fn open(command: &ProgramCommand<'_>) -> Result<(GuestModule, Option<ProgramProbes>), String> {
    if !command.args.probes {
        return Ok((GuestModule::open(&command.file)?, None));
    }
    let go = GoBuild { directory: command.file.clone(), ..GoBuild::default() };
    let (module, probes) = go.as_on_linux()?.run_probed(Vec::new())?;
    Ok((GuestModule::compile(&module)?, Some(probes)))
}

fn run_campaign(command: &ProgramCommand<'_>, suite: &Suite) -> ExitCode {
    let (_, own) = command.subcommand();
    let (options, mut words) = command.laboratory_options();
    if own.contains_id("workload") && own.value_source("seeds") == Some(ValueSource::DefaultValue) {
        words.push("--seeds=1".into());
    }
    if own.value_source("hang_after") == Some(ValueSource::DefaultValue) {
        words.push(format!("--hang-after={HANG_AFTER}").into());
    }
    words.extend(command.scenarios.iter().map(|it| it.name().into()));
    let program = Command::new("shardlab").no_binary_name(true).subcommand(options);
    execute_with(std::slice::from_ref(suite), &program.get_matches_from(words))
}

fn remarks_in(mailbox: &Path) -> RunRemarks {
    let mut all = RunRemarks::default();
    let files = mailbox.read_dir().into_iter().flatten();
    let read = |file: PathBuf| serde_json::from_slice(&std::fs::read(file).ok()?).ok();
    files.filter_map(|file| read(file.ok()?.path())).for_each(|remarks| all.merge(remarks));
    all
}
