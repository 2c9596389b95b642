//! The interpreter of the scripts in `tests/scripts`: several pure cores that exchange single
//! messages.
//!
//! There is no simulator, and nothing happens unless the script says so. A script says which server
//! wakes, which message arrives and which write becomes durable. The trace shows what each server
//! then does. So a script shows exactly one schedule, completely.
//!
//! * [`command`]: the language.
//! * [`world`]: the servers of a script, the network between them, and the time.
//! * [`server`], [`disk`], [`toy_service`], [`network`]: the parts of that world.
//! * [`say`]: the wording of the trace.
//! * [`judge`]: the properties that hold in every script.

mod command;
mod disk;
mod judge;
mod network;
mod say;
mod server;
mod toy_service;
mod world;

use command::Line;
use shardlab::raft::Config;
use world::ScriptWorld;

/// Plays a script and returns its trace. `adjust` can change the settings of all servers, for
/// example to plant a bug.
///
/// # Errors
/// If a line is not a valid command, or if its command is impossible or violates a property. The
/// error contains the trace so far, the number of the line, and the reason.
pub fn run(script: &str, adjust: impl FnOnce(&mut Config)) -> Result<String, String> {
    let mut world = ScriptWorld::new(adjust);
    let mut trace = String::new();
    for (number, line) in script.lines().enumerate() {
        let error = |why: String, trace: &str| format!("{trace}\nline {}: {why}", number + 1);
        match command::parse(line).map_err(|why| error(why, &trace))? {
            Line::Prose(prose) => trace += &format!("{prose}\n"),
            Line::Command(command) => {
                trace += &format!("> {}\n", line.trim());
                let result = world.execute(&command);
                for said in world.take_trace() {
                    trace += &format!("    {said}\n");
                }
                result.map_err(|why| error(why, &trace))?;
            }
        }
    }
    Ok(trace)
}
