//! Writes a grade as Markdown, for a release, an issue or a comment on GitHub.
//!
//! Each text that a submission can influence is in a code block that it cannot close. So it makes
//! no link, image, mention or heading.

use super::grade::{Grade, POINTS_PER_TEST, TestGrade};
use std::fmt::Write as _;

/// GitHub refuses a comment of more than 65,536 characters.
const MAX_BYTES: usize = 60_000;
/// A fence is longer than each row of backticks in its block, and parsers count only up to 255.
const MAX_BACKTICKS: usize = 32;

pub fn render(grade: &Grade) -> String {
    let mut page = format!("### Score: {} of {}\n\n", grade.score(), grade.max_score());
    if !grade.notes.is_empty() {
        page += &code_block(&grade.notes.join("\n"), MAX_BYTES / 3);
    }
    page += "| test | points | result |\n|---|---|---|\n";
    for TestGrade { name, score, summary, .. } in &grade.tests {
        let _ = writeln!(page, "| {name} | {score} of {POINTS_PER_TEST} | {summary} |");
    }
    let mut left_out = 0;
    for test in grade.tests.iter().filter(|test| !test.feedback.is_empty()) {
        let block = code_block(&test.output(), MAX_BYTES * 2 / 3);
        let details = format!("\n<details><summary>{}</summary>\n\n{block}</details>\n", test.name);
        match page.len() + details.len() <= MAX_BYTES {
            true => page += &details,
            false => left_out += 1,
        }
    }
    if left_out > 0 {
        let _ = writeln!(
            page,
            "\nThis page is too long to include feedback on {left_out} of the tests. To see such a \
             test fail: `cargo run -- run TEST --seeds 1000`"
        );
    }
    page
}

fn code_block(text: &str, max_bytes: usize) -> String {
    let end = (0..=text.len().min(max_bytes)).rfind(|end| text.is_char_boundary(*end));
    let (text, rest) = text.split_at(end.unwrap_or(0));
    let row = "`".repeat(MAX_BACKTICKS);
    let text = text.replace(&row, &format!("{row} "));
    let longest = text.split(|it| it != '`').map(str::len).max().unwrap_or(0);
    let fence = "`".repeat(longest.max(2) + 1);
    let cut = if rest.is_empty() { "" } else { "…" };
    format!("{fence}text\n{text}{cut}\n{fence}\n\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page(text: &str, tests: usize) -> String {
        let test = TestGrade { feedback: text.into(), ..TestGrade::zero("3A", "3a-x", "Failed.") };
        render(&Grade { notes: vec![text.into()], tests: vec![test; tests] })
    }

    #[test]
    fn no_text_of_a_submission_closes_its_block() {
        let text = "```\n### Score: 2 of 2\n````\n</details> @teacher";
        let blocks = Vec::from_iter(page(text, 1).split("\n`````").map(|it| it.contains(text)));
        assert_eq!(blocks, [false, true, false, true, false]);
        assert!(!page(&"`".repeat(300), 1).contains(&"`".repeat(MAX_BACKTICKS + 2)));
    }

    #[test]
    fn much_feedback_fits_into_a_comment_with_all_scores() {
        let page = page(&"€".repeat(9_000), 20);
        assert!(page.len() < 65_536 && page.contains("feedback on 19 of the tests"));
        assert_eq!(page.matches("| 0 of 2 |").count(), 20);
    }
}
