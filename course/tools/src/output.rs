//! Writes the files that a command creates.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// The content of each file, by its relative path.
pub type FileTree = BTreeMap<PathBuf, Vec<u8>>;

/// Refuses a directory with files in it. A new repository with only `.git` counts as empty.
pub fn require_empty(dir: &Path) -> Result<(), String> {
    let name = dir.display();
    match fs::read_dir(dir) {
        Err(why) if why.kind() == std::io::ErrorKind::NotFound => Ok(()),
        Err(why) => Err(format!("cannot use `{name}`: {why} (name a new directory)")),
        Ok(mut entries) => match entries.all(|it| it.is_ok_and(|it| it.file_name() == ".git")) {
            true => Ok(()),
            false => Err(format!("`{name}` is not empty (name a new or empty directory)")),
        },
    }
}

pub fn write_tree(dir: &Path, files: &FileTree) -> Result<(), String> {
    for (name, content) in files {
        let file = dir.join(name);
        fs::create_dir_all(file.parent().unwrap_or(dir))
            .and_then(|()| userio::write_file(&file, content))
            .map_err(|why| format!("cannot write `{}`: {why}", file.display()))?;
    }
    Ok(())
}

/// Breaks a paragraph into lines of at most 100 columns. Lines after the first get `indent`.
pub fn wrap(paragraph: &str, indent: &str) -> String {
    let options = textwrap::Options::new(100)
        .subsequent_indent(indent)
        .break_words(false)
        .word_splitter(textwrap::WordSplitter::NoHyphenation);
    textwrap::fill(&Vec::from_iter(paragraph.split_whitespace()).join(" "), options) + "\n"
}
