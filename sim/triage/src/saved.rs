//! The directory in which a failure is saved.

use sim_model::plan::Plan;
use std::path::{Path, PathBuf};
use std::{fs, io};
use userio::text::TextLimits;

/// The plan as it was drawn.
pub const PLAN_FILE: &str = "plan.json";
/// The plan after a short search. `shrink` searches longer, and writes `plan.min.json`.
pub const SHRUNK_FILE: &str = "shrunk.json";
/// The page of the run.
pub const PAGE_FILE: &str = "run.html";
/// Where the threads of all nodes wait at the end of a run that has timed out.
pub const STACKS_FILE: &str = "stacks.txt";
/// The largest file of a plan.
pub const PLAN_LIMITS: TextLimits = TextLimits::mib(64, 64);

/// No failure is added to a directory with this many entries.
const MAX_ENTRIES: usize = 100;

/// The directory of one failure.
pub struct FailureDirectory {
    pub path: PathBuf,
    /// False if it already held this failure.
    pub is_new: bool,
}

impl FailureDirectory {
    /// Finds the directory below `root` that has this plan and satisfies `is_same_run`, or creates
    /// one. If another failure has taken the `name`, a number is appended.
    ///
    /// # Errors
    /// If `root` is full or cannot be written.
    pub fn claim(
        root: &Path,
        name: &str,
        plan: &Plan,
        is_same_run: impl Fn(&FailureDirectory) -> bool,
    ) -> io::Result<FailureDirectory> {
        fs::create_dir_all(root)?;
        let name = name.replace('/', "-");
        let is_full = fs::read_dir(root)?.count() >= MAX_ENTRIES;
        for copy in 1..=MAX_ENTRIES {
            let path = root.join(if copy == 1 { name.clone() } else { format!("{name}-{copy}") });
            let directory = FailureDirectory { path, is_new: false };
            let has_plan = Plan::parse(&directory.read(PLAN_FILE)).is_ok_and(|it| it == *plan);
            if has_plan && is_same_run(&directory) {
                return Ok(directory);
            }
            // Of two processes that create the same directory, only one succeeds.
            match (!is_full).then(|| fs::create_dir(&directory.path)) {
                Some(Ok(())) => return Ok(FailureDirectory { is_new: true, ..directory }),
                Some(Err(error)) if error.kind() != io::ErrorKind::AlreadyExists => {
                    return Err(error);
                }
                _ => {}
            }
        }
        Err(io::Error::other(format!("it has {MAX_ENTRIES} entries or more; remove some")))
    }

    /// The text of a file. It is empty if the file cannot be read.
    pub fn read(&self, file: &str) -> String {
        userio::text::read(self.path.join(file), PLAN_LIMITS).unwrap_or_default()
    }

    /// Replaces a file atomically.
    ///
    /// # Errors
    /// Those of the file system.
    pub fn write(&self, file: &str, text: &str) -> io::Result<()> {
        userio::write_file(self.path.join(file), text)
    }
}
