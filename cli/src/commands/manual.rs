//! `man`: one page with a section for each command, from the same text as `--help`.

use clap::Command;
use clap_mangen::Man;
use clap_mangen::roff::{Roff, bold, roman};
use std::io::{self, Write};

const ABOUT: &str = "test distributed systems in a simulator, run clusters, and teach a course";

/// The page, in the format of roff.
pub fn page(program: Command) -> String {
    let mut program = program.about(ABOUT).long_about(None).disable_help_subcommand(true);
    program.build();
    let man = Man::new(program.clone()).title("SHARDLAB");
    let head = [Man::render_title, Man::render_name_section, Man::render_synopsis_section];
    let mut page = String::from_iter(head.map(|section| render(&man, section)));
    page += &render(&man, Man::render_options_section);
    page += ".SH COMMANDS\n";
    add_subcommands(&program, &mut page);
    page + &closing_sections(&program)
}

fn add_subcommands(parent: &Command, page: &mut String) {
    for command in parent.get_subcommands().filter(|command| !command.is_hide_set()) {
        add_command(command.get_bin_name().unwrap_or_default(), command, page);
        add_subcommands(command, page);
    }
}

fn add_command(title: &str, command: &Command, page: &mut String) {
    *page += &Roff::new().control("SS", [title]).to_roff();
    let man = Man::new(command.clone());
    let parts = [
        Man::render_synopsis_section,
        Man::render_description_section,
        Man::render_options_section,
    ];
    // The headings of these parts would end the section of the command.
    for line in String::from_iter(parts.map(|part| render(&man, part))).lines() {
        *page += if line.starts_with(".SH") { ".PP" } else { line };
        page.push('\n');
    }
    if let Some(text) = command.get_after_long_help().or(command.get_after_help()) {
        *page += &verbatim(&text.to_string());
    }
}

fn closing_sections(program: &Command) -> String {
    let mut text = String::from(".SH \"EXIT STATUS\"\n");
    text += &verbatim(&program.get_after_help().map(ToString::to_string).unwrap_or_default());
    let mut roff = Roff::new();
    roff.control("SH", ["ENVIRONMENT"]);
    for (name, effect) in [
        ("SHARDLAB_KIT", "A checkout for course and grade to use instead of the bundled sources."),
        ("XDG_CACHE_HOME", "The bundled sources are built in its shardlab subdirectory."),
    ] {
        roff.control("TP", []).text([bold(name)]).text([roman(effect)]);
    }
    let manual = "The manual is in docs in the source tree, or share/doc/shardlab in an archive.";
    roff.control("SH", ["SEE ALSO"]).text([roman(manual)]);
    text + &roff.to_roff()
}

/// Text that keeps its line breaks.
fn verbatim(text: &str) -> String {
    Roff::new().control("PP", []).control("nf", []).text([roman(text)]).control("fi", []).to_roff()
}

fn render(man: &Man, section: fn(&Man, &mut dyn Write) -> io::Result<()>) -> String {
    let mut text = Vec::new();
    section(man, &mut text).expect("a vector takes any text");
    String::from_utf8_lossy(&text).into_owned()
}
