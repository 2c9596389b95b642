//! Reads the markers of a file. A marker that is not understood is an error, because skipping it
//! could hand out a solution.

const PREFIX: &str = "//~";
const BEGIN_FORM: &str =
    "write `//~ begin 3B \"hint\"`, optionally with `silent` or `if-tested(env)` before the hint";

/// A malformed marker.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {problem}")]
pub struct MarkerError {
    /// Counted from 1.
    pub line: usize,
    /// What is wrong, and how to correct it.
    pub problem: String,
}

pub enum LineRole<'a> {
    Code,
    Begin(Region<'a>),
    End,
    /// The marker of a planted bug, or a line of its statement.
    Bug,
}

pub struct Region<'a> {
    pub part: &'a str,
    indent: &'a str,
    hint: &'a str,
    kind: RegionKind<'a>,
}

enum RegionKind<'a> {
    Diverging,
    /// Holds the expression that knows which part is tested.
    IfTested(&'a str),
    Silent,
}

impl Region<'_> {
    /// The lines that replace this region.
    pub fn placeholder(&self) -> Vec<String> {
        let Region { part, indent, hint, kind } = self;
        let mut lines = vec![format!("{indent}// TODO({part}): {hint}\n")];
        let call = format!("{indent}shardlab_labs::unfinished!(\"{part}\"");
        match kind {
            RegionKind::Diverging => lines.push(format!("{call})\n")),
            RegionKind::IfTested(env) => lines.push(format!("{call}, {env});\n")),
            RegionKind::Silent => {}
        }
        lines
    }
}

/// The role of each line. In the result, each region has an end.
pub fn roles<'a>(lines: &[&'a str]) -> Result<Vec<LineRole<'a>>, MarkerError> {
    let (mut roles, mut open) = (Vec::new(), Vec::new());
    while let Some(line) = lines.get(roles.len()) {
        let number = roles.len() + 1;
        let error = |problem: &str| MarkerError { line: number, problem: problem.to_owned() };
        match line.trim().strip_prefix(PREFIX).map(str::trim) {
            None if line.contains(PREFIX) => return Err(error("put the marker on its own line")),
            None => roles.push(LineRole::Code),
            Some("bug") => {
                let length = statement_length(&lines[number..], indent(line).len())
                    .ok_or_else(|| error("`//~ bug` needs a whole statement or item after it"))?;
                roles.extend((0..=length).map(|_| LineRole::Bug));
            }
            Some("end") => {
                open.pop().ok_or_else(|| error("this `//~ end` has no `//~ begin`"))?;
                roles.push(LineRole::End);
            }
            Some(marker) => {
                let rest = marker.strip_prefix("begin ").ok_or_else(|| {
                    error(&format!("unknown marker `{marker}`: use `begin`, `end` or `bug`"))
                })?;
                let region = region(indent(line), rest).ok_or_else(|| error(BEGIN_FORM))?;
                open.push(number);
                roles.push(LineRole::Begin(region));
            }
        }
    }
    match open.pop() {
        Some(line) => Err(MarkerError { line, problem: "this region has no `//~ end`".to_owned() }),
        None => Ok(roles),
    }
}

fn indent(line: &str) -> &str {
    &line[..line.len() - line.trim_start().len()]
}

/// Parses what follows `begin`.
fn region<'a>(indent: &'a str, marker: &'a str) -> Option<Region<'a>> {
    let (head, hint) = marker.strip_suffix('"')?.split_once(" \"")?;
    let (part, kind) = match head.split_once(' ') {
        None => (head, RegionKind::Diverging),
        Some((part, "silent")) => (part, RegionKind::Silent),
        Some((part, other)) => {
            (part, RegionKind::IfTested(other.strip_prefix("if-tested(")?.strip_suffix(')')?))
        }
    };
    // Parts are compared as strings, so `3b` would come after `3D`.
    let is_part = matches!(part.as_bytes(), [b'0'..=b'9'] | [b'0'..=b'9', b'A'..=b'Z']);
    is_part.then_some(Region { part, indent, hint, kind })
}

/// The number of lines of the first statement, item, field or match arm, with its comments.
fn statement_length(lines: &[&str], depth: usize) -> Option<usize> {
    let is_preamble = |line: &&str| ["//", "#["].iter().any(|it| line.trim().starts_with(it));
    let first = lines.iter().position(|line| !is_preamble(line))?;
    let continues = |line: &str| {
        let resumes = ["}", ")", "]", "{", "else ", "where\n"];
        let (own, text) = (indent(line).len(), line.trim_start());
        own > depth || (own == depth && resumes.iter().any(|it| text.starts_with(it)))
    };
    let rest = lines.iter().enumerate().skip(first + 1).filter(|(_, it)| !it.trim().is_empty());
    let last = rest.take_while(|(_, line)| continues(line)).last().map_or(first, |(nth, _)| nth);
    let is_whole = indent(lines[first]).len() == depth
        && lines[last].trim_end().ends_with([';', '}', ','])
        && !lines[..=last].iter().any(|line| line.contains(PREFIX));
    is_whole.then_some(last + 1)
}
