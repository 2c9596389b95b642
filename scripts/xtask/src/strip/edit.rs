//! Replacements in the text of a source file, at the positions of its syntax.

use crate::Result;
use std::collections::BTreeMap;
use std::ops::Range;
use syn::spanned::Spanned;

/// A source file and the replacements made so far.
pub struct Source<'a> {
    text: &'a str,
    /// For the start of each replaced range, the end of the range and the new text. Ranges never
    /// overlap.
    edits: BTreeMap<usize, (usize, String)>,
}

pub fn parse(text: &str) -> Result<syn::File> {
    syn::parse_file(text).map_err(|why| format!("line {}: {why}", why.span().start().line))
}

/// The byte range of a piece of syntax, with its attributes.
pub fn range(syntax: &impl Spanned) -> Range<usize> {
    syntax.span().byte_range()
}

impl<'a> Source<'a> {
    pub fn new(text: &'a str) -> Source<'a> {
        Source { text, edits: BTreeMap::new() }
    }

    /// The text of a range before all replacements.
    pub fn original(&self, range: Range<usize>) -> &'a str {
        &self.text[range]
    }

    /// The text of a range after all replacements within it.
    pub fn text(&self, range: Range<usize>) -> String {
        let mut text = String::new();
        let mut at = range.start;
        for (start, (end, new)) in self.edits.range(range.clone()) {
            text += &self.text[at..*start];
            text += new;
            at = *end;
        }
        text + &self.text[at.min(range.end)..range.end]
    }

    /// Replaces a range. Earlier replacements within the range are lost.
    pub fn replace(&mut self, range: Range<usize>, new: impl Into<String>) {
        let within: Vec<usize> = self.edits.range(range.clone()).map(|(start, _)| *start).collect();
        for start in within {
            self.edits.remove(&start);
        }
        self.edits.insert(range.start, (range.end, new.into()));
    }

    /// Whether something within the range was replaced.
    pub fn is_edited(&self, range: Range<usize>) -> bool {
        self.edits.range(range).next().is_some()
    }

    /// Removes a statement, an item, a field or a match arm, with the comments directly above, and
    /// with the comma and the line break after it.
    pub fn remove(&mut self, range: Range<usize>) {
        let mut start = self.text[..range.start].trim_end_matches([' ', '\t']).len();
        while let Some(line) =
            self.text[..start].strip_suffix('\n').and_then(|above| above.lines().last())
            && line.trim_start().starts_with("// ")
        {
            start -= line.len() + 1;
        }
        let after = &self.text[range.end..];
        let comma = after.strip_prefix(',').unwrap_or(after);
        let rest = comma.trim_start_matches([' ', '\t']);
        let rest = rest.strip_prefix('\n').unwrap_or(rest);
        self.replace(start..self.text.len() - rest.len(), "");
    }

    /// The whole text after all replacements.
    pub fn finish(&self) -> String {
        self.text(0..self.text.len())
    }
}
