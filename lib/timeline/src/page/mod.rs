//! A timeline as one HTML file that needs no other file and no network.
//!
//! The page consists of the files next to this one, and of its data as Base64. Its content security
//! policy admits only this script and this style, and forbids markup from text. So a key can
//! contain markup, but the browser only displays its text.
//!
//! * `run.js` decodes the data, and answers questions about state and causality;
//! * `pens.js` draws on a canvas or into an SVG file; `diagram.js` draws the lanes;
//! * `panels.js` fills the parts that are text; `main.js` handles keys, mouse and links.

mod columns;

use crate::excerpt::Excerpt;
use crate::{Explanation, Timeline, story};
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use columns::Columns;
use serde_json::json;
use sha2::{Digest, Sha256};

const STYLE: &str = include_str!("style.css");
const SCRIPT: &str = concat!(
    "\"use strict\";\n",
    include_str!("run.js"),
    include_str!("pens.js"),
    include_str!("diagram.js"),
    include_str!("panels.js"),
    include_str!("main.js"),
);

/// The content of a page.
#[derive(Clone, Debug)]
pub struct RunPage<'a> {
    /// The run.
    pub run: &'a Timeline,
    /// A second run, which the page aligns with the first.
    pub against: Option<&'a Timeline>,
    /// What forks of the run have shown.
    pub explanation: Option<&'a Explanation>,
    /// Shell commands for the reader, each after its purpose.
    pub commands: Vec<(&'static str, String)>,
    /// For some events of the run, by their numbers: the title and the text of each view of a node.
    pub inspected: Vec<(u64, Vec<[String; 2]>)>,
}

impl<'a> RunPage<'a> {
    /// The page of a run alone.
    pub fn of(run: &'a Timeline) -> RunPage<'a> {
        RunPage {
            run,
            against: None,
            explanation: None,
            commands: Vec::new(),
            inspected: Vec::new(),
        }
    }

    /// The file. Equal content gives equal bytes.
    pub fn to_html(&self) -> String {
        self.to_html_with(Excerpt::of(self.run).as_ref())
    }

    /// Like [`RunPage::to_html`], with the text of the line at which the run fails.
    pub fn to_html_with(&self, excerpt: Option<&Excerpt>) -> String {
        let verdict = self
            .run
            .violation
            .as_ref()
            .map(|it| format!("{}{}: ", it.check, if it.is_stop() { "" } else { " violated" }));
        let title = verdict.unwrap_or_default() + &self.run.title;
        format!(
            include_str!("page.html"),
            title = title.replace('&', "&amp;").replace('<', "&lt;"),
            policy = policy(),
            style = compact(STYLE),
            script = compact(SCRIPT),
            data =
                BASE64.encode(miniz_oxide::deflate::compress_to_vec_zlib(&self.data(excerpt), 6)),
        )
    }

    /// A line of JSON, followed by the columns of each run.
    fn data(&self, excerpt: Option<&Excerpt>) -> Vec<u8> {
        let (mut runs, mut bytes) = (Vec::new(), Vec::new());
        for run in std::iter::once(self.run).chain(self.against) {
            let columns = Columns::of(run);
            runs.push(json!({
                "title": run.title,
                "lanes": run.lanes,
                "count": run.events.len(),
                "skipped": run.skipped,
                "checked": run.is_checked,
                "violation": run.violation,
                "story": story(run),
                "inspection": Vec::from_iter(run.inspection().into_iter().map(|(title, lines)| (title, lines.join("\n")))),
                "shapes": columns.shapes(),
            }));
            columns.append_to(&mut bytes);
        }
        let head = json!({
            "runs": runs,
            "difference": self.against.and_then(|other| self.run.first_difference(other)),
            "explanation": self.explanation,
            "noReturn": self.explanation.and_then(Explanation::largest_jump).map(|it| it.after.event),
            "commands": self.commands,
            "inspected": self.inspected,
            "excerpt": excerpt.map(|it| json!({"place": it.place(), "code": it.listing()})),
        });
        [format!("{head}\n").into_bytes(), bytes].concat()
    }
}

/// Leaves out what only readers of the source need, and also carriage returns, which a browser
/// drops before it checks the hash.
fn compact(code: &str) -> String {
    let is_comment = |it: &str| it.starts_with("//") || it.starts_with("/*") && it.ends_with("*/");
    let lines = code.lines().map(str::trim).filter(|it| !it.is_empty() && !is_comment(it));
    let is_closed = |line: &str| line.ends_with(['{', ';']) && !line.contains("//");
    lines.flat_map(|line| [line, if is_closed(line) { "" } else { "\n" }]).collect()
}

/// The content security policy of every page.
pub fn policy() -> String {
    let [script, style] = [SCRIPT, STYLE].map(|code| BASE64.encode(Sha256::digest(compact(code))));
    format!(
        "default-src 'none'; script-src 'sha256-{script}'; style-src 'sha256-{style}'; \
         img-src data:; base-uri 'none'; form-action 'none'; require-trusted-types-for 'script'"
    )
}
