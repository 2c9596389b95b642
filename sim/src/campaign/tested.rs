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
pub fn name_version(version: &str) {
    _ = VERSION.set(version.into());
}

/// The value of the key `tested`.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Tested {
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

impl Tested {
    /// This process, with the hash of its module.
    pub fn of(module: Option<&str>, real_time: bool) -> std::io::Result<Tested> {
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

    /// What differs from other results of the same suite, such as `modules (a and b)`. With
    /// `any_build`, the program with the suites may differ.
    pub fn difference(&self, other: &Tested, any_build: bool) -> Option<String> {
        // Each machine may have the module in another place.
        let settings = |it: &Tested| it.options.get(2..).unwrap_or_default().join(" ");
        self.other_program(other, any_build)
            .or_else(|| differing("modules", [self, other].map(Tested::module_name)))
            .or_else(|| differing("options", [self, other].map(|it| format!("`{}`", settings(it)))))
    }

    /// Like [`Tested::difference`], for results of another suite.
    pub fn other_program(&self, other: &Tested, any_build: bool) -> Option<String> {
        let modules = self.module.as_ref().and(other.module.as_ref());
        let modules = modules.and(differing("modules", [self, other].map(Tested::module_name)));
        let name =
            |it: &Tested| format!("{} of {} {}", it.build, file_name(&it.system), it.version);
        let is_rebuilt = !any_build && self.build != other.build;
        modules.or(differing("builds", [self, other].map(name)).filter(|_| is_rebuilt))
    }

    fn module_name(&self) -> String {
        self.module.clone().unwrap_or("none".into())
    }

    /// One line for a report.
    pub fn text(&self) -> String {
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
    pub fn replay(&self, job: &Job) -> String {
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
