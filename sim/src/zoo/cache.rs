//! Caches measurements as JSON lines, so that an interrupted command can continue.
//!
//! Each line names the build by a hash of its executable. Results of another build do not count.

use super::column::Method;
use super::measure::{Baseline, Measurement};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{Error, Result, Write};
use std::path::{Path, PathBuf};
use xxhash_rust::xxh3::xxh3_128;

/// A directory with cached measurements.
pub struct Cache {
    build: String,
    folder: PathBuf,
    cells: BTreeMap<(String, String, Method), Measurement>,
    clean: BTreeMap<(String, String, u64), Baseline>,
    cells_file: File,
    clean_file: File,
}

/// Identifies this build: a hash of its executable.
///
/// # Errors
/// If the executable cannot be read.
pub fn build_id() -> Result<String> {
    // On Linux this is the running executable, even if the file has been rebuilt.
    let running = PathBuf::from("/proc/self/exe");
    let program = if running.exists() { running } else { std::env::current_exe()? };
    Ok(format!("{:032x}", xxh3_128(&std::fs::read(program)?)))
}

impl Cache {
    /// Opens or creates a cache in a folder. Results of other builds are ignored.
    ///
    /// # Errors
    /// If its files cannot be read or written.
    pub fn open(folder: &Path, build: String) -> Result<Cache> {
        let named =
            |error: Error| Error::new(error.kind(), format!("`{}`: {error}", folder.display()));
        std::fs::create_dir_all(folder).map_err(named)?;
        let (cells_path, clean_path) = (folder.join("cells.jsonl"), folder.join("clean.jsonl"));
        let cells: Vec<Measurement> = read(&cells_path).map_err(named)?;
        let clean: Vec<Baseline> = read(&clean_path).map_err(named)?;
        let cells = cells.into_iter().filter(|cell| cell.build == build);
        let clean = clean.into_iter().filter(|run| run.build == build);
        Ok(Cache {
            cells: cells.map(|cell| (key(&cell), cell)).collect(),
            clean: clean
                .map(|run| ((run.suite.clone(), run.scenario.clone(), run.seed), run))
                .collect(),
            cells_file: append(&cells_path).map_err(named)?,
            clean_file: append(&clean_path).map_err(named)?,
            folder: folder.into(),
            build,
        })
    }

    /// The current build.
    pub fn build(&self) -> &str {
        &self.build
    }

    /// The path of a temporary file that no other process uses.
    pub fn scratch_path(&self) -> PathBuf {
        self.folder.join(format!("runs-{}.jsonl", std::process::id()))
    }

    /// The cached measurement for the bug, the column and the limits of `like`.
    pub fn measurement(&self, like: &Measurement) -> Option<&Measurement> {
        let limits = |cell: &Measurement| (cell.cap, cell.wanted, cell.sample);
        self.cells.get(&key(like)).filter(|known| limits(known) == limits(like))
    }

    /// The cached result of a run without a planted bug.
    pub fn baseline(&self, suite: &str, scenario: &str, seed: u64) -> Option<&Baseline> {
        self.clean.get(&(suite.into(), scenario.into(), seed))
    }

    /// Stores a measurement.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn add_measurement(&mut self, cell: Measurement) -> Result<()> {
        write(&mut self.cells_file, &cell)?;
        self.cells.insert(key(&cell), cell);
        Ok(())
    }

    /// Stores a run without a planted bug.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn add_baseline(&mut self, run: Baseline) -> Result<()> {
        write(&mut self.clean_file, &run)?;
        self.clean.insert((run.suite.clone(), run.scenario.clone(), run.seed), run);
        Ok(())
    }
}

fn key(cell: &Measurement) -> (String, String, Method) {
    (cell.suite.clone(), cell.bug.clone(), cell.column)
}

/// The values in the lines of a file. Skips lines that do not parse. A missing file has no values.
fn read<T: DeserializeOwned>(path: &Path) -> Result<Vec<T>> {
    let limits = userio::text::TextLimits::mib(8, 512);
    let text = if path.exists() { userio::text::read_lossy(path, limits)? } else { String::new() };
    Ok(text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect())
}

fn append(path: &Path) -> Result<File> {
    let mut file = OpenOptions::new().create(true).append(true).open(path)?;
    // An earlier process may have left an incomplete line. This ends it.
    if file.metadata()?.len() > 0 {
        file.write_all(b"\n")?;
    }
    Ok(file)
}

/// Writes a line with a single call, so that the lines of two processes are not interleaved.
fn write(file: &mut File, line: &impl Serialize) -> Result<()> {
    let mut text = serde_json::to_vec(line)?;
    text.push(b'\n');
    file.write_all(&text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::zoo::Detection;

    fn cell(bug: &str) -> Measurement {
        let seen =
            Detection { nth: 3, scenario: "s".into(), seed: 1, check: "progress".into(), nanos: 7 };
        Measurement {
            build: "one".into(),
            suite: "raft".into(),
            bug: bug.into(),
            column: Method::Hunt,
            cap: 20,
            wanted: 1,
            sample: 20,
            runs: 3,
            detections: vec![seen],
            dismissed: 0,
            compared: 3,
            active: 2,
            nanos: 10,
        }
    }

    fn run(seed: u64, check: Option<&str>) -> Baseline {
        let (build, suite, scenario) = ("one".into(), "raft".into(), "s".into());
        Baseline {
            build,
            suite,
            scenario,
            seed,
            digest: "d".into(),
            check: check.map(String::from),
        }
    }

    fn open(folder: &tempfile::TempDir, build: &str) -> Cache {
        Cache::open(folder.path(), build.into()).expect("the folder can be used")
    }

    #[test]
    fn a_reopened_cache_has_its_results() {
        let folder = tempfile::tempdir().unwrap();
        let mut cache = open(&folder, "one");
        cache.add_measurement(cell("a")).unwrap();
        cache.add_baseline(run(4, Some("budget-exceeded"))).unwrap();
        let cache = open(&folder, "one");
        assert_eq!(
            cache.measurement(&Measurement { runs: 0, detections: Vec::new(), ..cell("a") }),
            Some(&cell("a"))
        );
        assert_eq!(cache.baseline("raft", "s", 4), Some(&run(4, Some("budget-exceeded"))));
        assert_eq!((cache.measurement(&cell("b")), cache.baseline("raft", "s", 5)), (None, None));
    }

    #[test]
    fn results_with_other_limits_or_builds_do_not_count() {
        let folder = tempfile::tempdir().unwrap();
        open(&folder, "one").add_measurement(cell("a")).unwrap();
        open(&folder, "one").add_baseline(run(4, None)).unwrap();
        let cache = open(&folder, "one");
        assert_eq!(
            cache.measurement(&Measurement { cap: 200, ..cell("a") }),
            None,
            "with another cap"
        );
        assert_eq!(
            cache.measurement(&Measurement { wanted: 5, ..cell("a") }),
            None,
            "with more detections"
        );
        assert_eq!(
            cache.measurement(&Measurement { column: Method::Course, ..cell("a") }),
            None,
            "in the other column"
        );
        let other = open(&folder, "another");
        assert_eq!(
            (other.measurement(&cell("a")), other.baseline("raft", "s", 4)),
            (None, None),
            "with another program"
        );
    }

    #[test]
    fn an_incomplete_line_is_ignored() {
        let folder = tempfile::tempdir().unwrap();
        open(&folder, "one").add_measurement(cell("a")).unwrap();
        let path = folder.path().join("cells.jsonl");
        let whole = std::fs::read_to_string(&path).unwrap();
        let half = serde_json::to_string(&cell("b")).unwrap();
        std::fs::write(&path, format!("{whole}{}", &half[..half.len() / 2])).unwrap();
        let mut cache = open(&folder, "one");
        assert_eq!(
            (cache.measurement(&cell("a")), cache.measurement(&cell("b"))),
            (Some(&cell("a")), None)
        );
        cache.add_measurement(cell("b")).unwrap();
        let cache = open(&folder, "one");
        assert_eq!(
            (cache.measurement(&cell("a")), cache.measurement(&cell("b"))),
            (Some(&cell("a")), Some(&cell("b")))
        );
    }
}
