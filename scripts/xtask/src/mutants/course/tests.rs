//! Makes omissions in small pieces of code, and reports small results.

use super::notes::MutantNotes;
use super::program::without_bugs;
use super::report::page;
use super::{CourseMutant, Marks, PartResults};
use crate::mutants::rewrite::{MutationRules, rewrite};
use std::collections::BTreeSet;

fn omissions(body: &str) -> Vec<CourseMutant> {
    let (text, mut mutants) = (format!("fn f() -> A {{\n{body}\n}}"), Vec::new());
    let new = rewrite("a.rs", &text, MutationRules::AlsoOmissions, &BTreeSet::new(), &mut mutants);
    syn::parse_file(&new.unwrap()).unwrap();
    let omissions = mutants.into_iter().filter(|mutant| mutant.is_omission);
    omissions.map(|mutant| CourseMutant { mutant, part: "3A".into() }).collect()
}

#[test]
fn statements_conditions_bounds_and_steps_are_left_out() {
    let mutants = omissions("if a && b {\nx = y.max(z.next());\n}");
    let results = mutants.iter().map(|it| it.mutant.change.rsplit(": ").next().unwrap());
    let expected = [
        "`if true && b {`",
        "`if a && true {`",
        "`x = y.max(z);`",
        "`x = y;`",
        "`x = z.next();`",
        "without `x = y.max(z.next())`",
        "`if true {`",
        "`if false {`",
    ];
    assert_eq!(results.collect::<Vec<_>>(), expected);
}

#[test]
fn a_line_belongs_to_its_innermost_region_and_bugs_leave_empty_lines() {
    let text =
        "given;\n//~ begin 3A \"\"\n//~ begin 3B \"\"\nb;\n//~ end\n//~ bug\nx;\na;\n//~ end\n";
    let (text, parts) = without_bugs(text).unwrap();
    let lines = text.lines().zip(parts.iter().map(Option::as_deref));
    let code: Vec<_> = lines.filter(|(line, _)| line.ends_with(';')).collect();
    assert_eq!(code, [("given;", None), ("b;", Some("3B")), ("a;", Some("3A"))]);
}

fn notes() -> MutantNotes {
    let text = "written = [{ part = '3C', mutants = ['`c()`$'] }]
        survivor = [{ kind = 'equivalent', why = 'A.', mutants = ['a()'] },
                    { kind = 'correct', why = 'B.', mutants = ['b()'] }]";
    toml::from_str(text).unwrap()
}

#[test]
fn a_note_changes_the_part_and_must_name_a_mutant() {
    let mut mutants = omissions("a(); b(); c(); c();");
    notes().assign_parts(&mut mutants).unwrap();
    assert_eq!(mutants.iter().map(|it| &it.part).collect::<Vec<_>>(), ["3A", "3A", "3C", "3A"]);
    assert!(notes().assign_parts(&mut mutants[1..]).unwrap_err().contains("'a()'"));
}

#[test]
fn only_equivalent_mutants_leave_the_share_and_a_result_can_refute_a_note() {
    use Marks::{FullWithOtherRuns as Other, FullWithSameRuns as Same};
    let lost = || Marks::Lost("hung".into());
    let page = |marks: [Marks; 4]| {
        let graded = omissions("a(); b(); c(); d();").into_iter().zip(marks).collect();
        page(
            &[PartResults { part: "3A".into(), seeds: "0..1".into(), mutants: 9, graded }],
            &notes(),
        )
    };
    let text = page([Same, Other, Same, lost()]).unwrap();
    assert!(text.contains("| 4 of 9 | 1 | 1 of 3 (33 %) | - | 1 | 0 | 1 |"), "{text}");
    assert!(text.contains("`c()` | Not examined. |") && !text.contains("d()"), "{text}");
    assert!(page([Other, Other, Same, Same]).unwrap_err().contains("a()"));
    assert!(page([Same, lost(), Same, Same]).unwrap_err().contains("b()"));
}
