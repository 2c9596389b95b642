//! What a line of results says about the program that has produced it.

use super::guest::guest_options;
use super::{Job, RunCommands, program_command};
use labrpc::sim::Digest;
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::sync::OnceLock;
use userio::path::quoted;

static VERSION: OnceLock<String> = OnceLock::new();

/// Results name this version. It may say more than that of this package, such as a commit.
pub(crate) fn name_version(version: &str) {
    _ = VERSION.set(version.into());
}

/// The value of the key `tested`.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub(crate) struct Tested {
    /// That of shardlab.
    version: String,
    /// The program with the suites, as it was started.
    system: String,
    /// A hash of that program.
    build: String,
    /// A hash of the user's program, if the suites execute one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub module: Option<String>,
    /// The words that select the user's program. The first two name its file.
    #[serde(default)]
    options: Vec<String>,
    /// Whether the runs were those of real processes, which do not replay.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    real_time: bool,
}

/// Runs whose results must agree in some part of what they have tested.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Scope {
    All,
    /// The path of a module.
    File(String),
    Suite(String),
    Scenario(String, String),
}

impl Tested {
    /// This process, with the hash of its module.
    pub(crate) fn of(module: Option<&str>, real_time: bool) -> std::io::Result<Tested> {
        // Unlike the path of the program, this one still leads to it after a new build.
        let own = Path::new("/proc/self/exe");
        let program = if own.exists() { own.into() } else { std::env::current_exe()? };
        Ok(Tested {
            version: VERSION.get().map_or(env!("CARGO_PKG_VERSION"), |it| it).into(),
            system: this_system(),
            build: format!("{:016x}", Digest::of(&std::fs::read(program)?)),
            module: module.map(String::from),
            options: shlex::split(guest_options()).unwrap_or_default(),
            real_time,
        })
    }

    /// The scopes of a run with these results.
    pub(super) fn scopes(&self, suite: &str, scenario: &str) -> Vec<Scope> {
        // One interpreter can run many programs.
        let file = self.options.get(1).filter(|_| !self.real_time).cloned().map(Scope::File);
        let (suite, scenario) =
            (Scope::Suite(suite.into()), Scope::Scenario(suite.into(), scenario.into()));
        [Some(Scope::All), file, Some(suite), Some(scenario)].into_iter().flatten().collect()
    }

    /// What must be equal within a scope, but is not, such as `modules (a and b)`.
    pub(super) fn difference_in(&self, other: &Tested, scope: &Scope) -> Option<String> {
        let both = [self, other];
        match scope {
            Scope::All if self.build == other.build => None,
            Scope::All => differing(
                "builds",
                both.map(|it| format!("{} of {} {}", it.build, file_name(&it.system), it.version)),
            ),
            Scope::File(_) | Scope::Suite(_) => {
                differing("modules", both.map(|it| it.module.clone().unwrap_or("none".into())))
            }
            // Each machine may have the module in another place.
            Scope::Scenario(..) => differing(
                "options",
                both.map(|it| format!("`{}`", it.options.get(2..).unwrap_or_default().join(" "))),
            ),
        }
    }

    /// Like [`Tested::difference_in`], for two results of one scenario.
    pub(crate) fn difference(&self, other: &Tested) -> Option<String> {
        self.scopes("", "").iter().find_map(|scope| self.difference_in(other, scope))
    }

    /// One line for a report.
    pub(crate) fn text(&self) -> String {
        let Tested { version, system, build, module, .. } = self;
        let module = module.as_ref().map_or(String::new(), |it| format!(", module {it}"));
        format!(
            "{}{}{module} (shardlab {version}, build {build})",
            file_name(system),
            self.quoted_options()
        )
    }

    fn quoted_options(&self) -> String {
        let quote = |word: &String| shlex::try_quote(word).ok().map(|word| format!(" {word}"));
        self.options.iter().filter_map(quote).collect()
    }

    /// The command that repeats a run. The options of this process replace the recorded ones.
    pub(crate) fn replay(&self, job: &Job) -> String {
        let is_this = file_name(&self.system) == file_name(&this_system())
            || Tested::of(None, false).is_ok_and(|this| this.build == self.build);
        let program = if is_this { program_command() } else { quoted(&self.system) };
        let options =
            if guest_options().is_empty() { self.quoted_options() } else { String::new() };
        let commands = RunCommands::of_job(&program, job);
        match self.real_time {
            true => commands.campaign_of_one(job) + &options,
            false => commands.of("replay") + &options,
        }
    }
}

fn this_system() -> String {
    std::env::args_os().next().unwrap_or_default().to_string_lossy().into()
}

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

fn differing(what: &str, [one, other]: [String; 2]) -> Option<String> {
    (one != other).then(|| format!("{what} ({one} and {other})"))
}
