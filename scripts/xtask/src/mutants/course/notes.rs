//! What a program cannot tell about a mutant: which part writes its line, and why it may survive.

use super::CourseMutant;
use crate::{Result, strip};
use serde::Deserialize;
use std::path::Path;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct MutantNotes {
    written: Vec<PartNote>,
    survivor: Vec<SurvivorNote>,
}

/// Gives mutants another part than that of their marker or their file. A later note wins.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PartNote {
    part: String,
    mutants: Vec<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SurvivorNote {
    pub kind: Survival,
    pub why: String,
    mutants: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Survival {
    /// No run can differ from that of the original.
    Equivalent,
    /// Runs can differ, but the solution keeps safety, progress and the rules of its chapter.
    Correct,
    /// A wrong solution with full marks.
    Missed,
}

impl MutantNotes {
    pub fn load(root: &Path) -> Result<MutantNotes> {
        let mut all = MutantNotes::default();
        for lab in 1..=5 {
            let file = format!("docs/internals/course-mutants/lab-{lab}.toml");
            let notes: MutantNotes = toml::from_str(&strip::read(&root.join(&file))?)
                .map_err(|why| format!("{file}: {why}"))?;
            all.written.extend(notes.written);
            all.survivor.extend(notes.survivor);
        }
        Ok(all)
    }

    /// Corrects the parts of the mutants.
    ///
    /// # Errors
    /// If a note names no mutant.
    pub fn assign_parts(&self, mutants: &mut [CourseMutant]) -> Result<()> {
        let written = self.written.iter().flat_map(|note| &note.mutants);
        for pattern in written.chain(self.survivor.iter().flat_map(|note| &note.mutants)) {
            if !mutants.iter().any(|mutant| mutant.matches(pattern)) {
                return Err(format!(
                    "docs/internals/course-mutants: no mutant matches '{pattern}'"
                ));
            }
        }
        for mutant in mutants {
            let is_meant = |note: &&PartNote| note.mutants.iter().any(|it| mutant.matches(it));
            if let Some(note) = self.written.iter().rfind(is_meant) {
                mutant.part.clone_from(&note.part);
            }
        }
        Ok(())
    }

    pub fn survivor(&self, mutant: &CourseMutant) -> Option<&SurvivorNote> {
        self.survivor.iter().find(|note| note.mutants.iter().any(|it| mutant.matches(it)))
    }
}
