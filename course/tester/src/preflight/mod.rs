//! Finds what Cargo builds in a student's directory, but the grader does not: the grader takes only
//! the listed files, and brings its own `lib.rs` and crates. [`scan`](crate::scan) has the rules
//! for the text of one file.

mod manifest;
mod names;

use names::NamesInUse;
use std::fs;
use std::path::{Path, PathBuf};

/// The `lib.rs` of the grader. A test compares it with that of the skeleton.
pub const ROOT_FILE: &str = include_str!("lib.txt");
/// The `lib.rs` of a directory that was handed out before the course had lab 1.
const EARLIER_ROOT_FILE: &str = include_str!("lib-without-lab-1.txt");

/// What to do about a crate that the grader lacks.
pub const ONLY_THESE_CRATES: &str = "A submission may use only `std`, `shardlab_labs` and `serde`. \
    Random numbers come from `io.random_between` or `env.random()`, and the time from `now()`.";

/// A difference between the student's build and the grader's.
#[derive(Debug)]
pub struct SourceWarning {
    /// The difference, and what to do.
    pub text: String,
    /// Whether the submitted files depend on the difference.
    pub is_fatal: bool,
}

/// The directory of the course from which this program was built, if it can be found.
pub(crate) fn course_directory() -> Option<PathBuf> {
    let by_cargo = std::env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from);
    let starts = [by_cargo, std::env::current_exe().ok(), std::env::current_dir().ok()];
    let mut places = starts.iter().flatten().flat_map(|start| start.ancestors());
    let is_course = |dir: &&Path| {
        ["solution/Cargo.toml", "src/main.rs"].iter().all(|file| dir.join(file).is_file())
    };
    places.find(is_course).map(Path::to_owned)
}

/// Examines the directory of a course. `sources` has the name and the text of each submitted file.
pub fn warnings(course: Option<&Path>, sources: &[(&str, &str)]) -> Vec<SourceWarning> {
    let names = NamesInUse::of(sources);
    let mut warnings = Vec::from_iter(names.file_modules.iter().map(|(module, place)| {
        let text = format!(
            "{place} declares the module `{module}`, whose file the grader ignores. Write it in \
             place: `mod {module} {{ ... }}`."
        );
        SourceWarning { text, is_fatal: true }
    }));
    let Some(course) = course else {
        let text = "the grader's rules for crates and files were not checked: run this command in \
                    the directory of the course.";
        warnings.push(SourceWarning { text: text.into(), is_fatal: false });
        return warnings;
    };
    warnings.extend(manifest::warnings(course, &names));
    warnings.extend(changed_root(course, &names));
    warnings.extend(ignored_files(course));
    warnings
}

fn changed_root(course: &Path, names: &NamesInUse) -> Option<SourceWarning> {
    let file = course.join("solution/src/lib.rs");
    let code = |text: &str| {
        let lines = text.lines();
        String::from_iter(
            lines.filter_map(|it| it.split("//").next()).flat_map(str::split_whitespace),
        )
    };
    let theirs = userio::text::read(&file, userio::text::TextLimits::SMALL).ok()?;
    if [ROOT_FILE, EARLIER_ROOT_FILE].map(code).contains(&code(&theirs)) {
        return None;
    }
    let added = names.of_root.iter().find(|(name, _)| !is_module(name) && !is_function(name));
    let user = added.map(|(name, place)| format!(" {place} needs `crate::{name}` from it."));
    let text = format!(
        "`solution/src/lib.rs` is changed, but the grader uses the original.{} Move your code into \
         the other files. `kit/course/tester/src/preflight/lib.txt` has the original.",
        user.unwrap_or_default()
    );
    Some(SourceWarning { text, is_fatal: added.is_some() })
}

fn is_module(name: &str) -> bool {
    ROOT_FILE.contains(&format!("pub mod {name};"))
}

fn is_function(name: &str) -> bool {
    ROOT_FILE.contains(&format!("pub fn {name}("))
}

fn ignored_files(course: &Path) -> Vec<SourceWarning> {
    let entries = fs::read_dir(course.join("solution/src")).into_iter().flatten().flatten();
    let mut files =
        Vec::from_iter(entries.map(|it| Path::new("solution/src").join(it.file_name())));
    files.extend(["solution", "solution/src", "solution/build.rs"].map(PathBuf::from));
    files.sort();
    let warning = |file: &PathBuf| {
        let (name, whole) = (file.file_name()?.to_string_lossy(), course.join(file));
        let module = name.strip_suffix(".rs");
        let is_taken = Path::new("solution/src").starts_with(file) || module.is_some_and(is_module);
        // Editors leave other files.
        let is_code =
            !name.starts_with('.') && (whole.is_dir() || module.is_some() && whole.exists());
        let problem = if is_taken && whole.is_symlink() {
            "is a symbolic link, which the grader refuses. Replace it with a copy"
        } else if !is_taken && is_code && name != "lib.rs" {
            "is not part of a submission, so the grader ignores it. Keep your code in the files of \
             the skeleton"
        } else {
            return None;
        };
        Some(SourceWarning { text: format!("`{}` {problem}.", file.display()), is_fatal: is_taken })
    };
    files.iter().filter_map(warning).collect()
}
