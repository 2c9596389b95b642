#!/usr/bin/env python3
"""Builds the manual as a searchable site. Needs mdBook.

The site contains the pages that docs/README.md links to, in that order, and reference pages that
are generated from the program's `--help` and `list` output.
"""

from __future__ import annotations

import argparse
import html
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
INDEX = Path("docs/README.md")
LINK = re.compile(r"\[([^\[\]]*)\]\(([^()#:\s]+)(#[^()\s]*)?\)")
CODE_BLOCK = re.compile(r"(^ *```.*?^ *```)", re.DOTALL | re.MULTILINE)
LISTS = {
    "scenarios": "Scenarios",
    "checks": "Checks",
    "bugs": "List of planted bugs",
    "features": "Features of the swarms",
    "settings": "Settings",
    "marks": "Coverage marks",
}
CONFIG = """
[book]
title = "shardlab"

[build]
create-missing = false
# The default ones rename README.md, but not the links to it.
use-default-preprocessors = false

[output.html]
no-section-label = true
fold.enable = true
print.enable = false
playground.runnable = false
"""


def output_of(program: str, *arguments: str) -> str:
    return subprocess.check_output([program, *arguments], encoding="utf-8")


def read(page: Path) -> str:
    return (ROOT / page).read_text(encoding="utf-8")


def help_sections(program: str, *command: str) -> str:
    """The help of a command, followed by that of its subcommands."""
    text = output_of(program, *command, "--help")
    name = " ".join(["shardlab", *command])
    level = "###" if len(command) > 1 else "##"
    sections = f"\n{level} `{name}`\n\n```text\n{text}```\n"
    for word in re.findall(r"^  ([a-z][a-z-]*)  +\S", text, re.MULTILINE):
        if word != "help":
            sections += help_sections(program, *command, word)
    return sections


def escaped(text: str) -> str:
    """Keeps Markdown from reading a placeholder such as <key> as HTML."""
    parts = text.split("`")
    parts[::2] = [html.escape(part, quote=False) for part in parts[::2]]
    return "`".join(parts)


def list_page(program: str, what: str) -> str:
    page = f"# {LISTS[what]}\n\nYou can also print this list with `shardlab list {what}`.\n\n"
    suite = None
    for row in json.loads(output_of(program, "list", what, "--json")):
        if isinstance(row, str):
            page += f"- {escaped(row)}\n"
            continue
        if row.get("suite") != suite:
            suite = row["suite"]
            page += f"\n## {suite}\n"
        description = row.pop("about" if "about" in row else "property")
        page += f"\n### `{row.pop('name')}`\n\n{escaped(description)}\n\n"
        for key, value in row.items():
            if value and key != "suite":
                page += f"- {key.capitalize()}: {escaped(value)}\n"
    return page


def resolve(page: Path, link: str) -> Path:
    target = Path(os.path.normpath(page.parent / link))
    if not (ROOT / target).exists():
        sys.exit(f"error: {page} links to `{link}`, which does not exist")
    return target


def linked_pages(page: Path, text: str) -> list[Path]:
    """The pages that the text links to as a whole, rather than to one of their sections."""
    targets = [resolve(page, link[2]) for link in LINK.finditer(text) if not link[3]]
    return [target for target in targets if target.suffix == ".md"]


class Site:
    """The text of each page, and the table of contents in mdBook's format."""

    def __init__(self) -> None:
        self.pages: dict[Path, str] = {}
        self.summary = "# Summary\n\n"

    def add(self, page: Path, text: str, indent: str = "") -> None:
        if page not in self.pages:
            self.pages[page] = text
            title = text.splitlines()[0].lstrip("# ")
            self.summary += f"{indent}- [{title}]({page})\n"

    def add_written_pages(self) -> None:
        for page in [Path("README.md"), INDEX]:
            self.add(page, read(page))
        for line in read(INDEX).splitlines():
            if line.startswith("## "):
                self.summary += f"\n{line[1:]}\n\n"
            for page in linked_pages(INDEX, line):
                self.add(page, read(page))
                if page.parent.name == "decisions":
                    for decision in sorted((ROOT / page.parent).glob("0*.md")):
                        self.add(decision.relative_to(ROOT), read(decision), "  ")
        for file in (ROOT / "docs").rglob("*.md"):
            if file.relative_to(ROOT) not in self.pages:
                sys.exit(f"error: {INDEX} does not link to {file.relative_to(ROOT)}")

    def add_generated_pages(self, program: str) -> None:
        self.summary += "\n# Commands and lists\n\n"
        self.add(Path("generated/command-line.md"), "# Command line\n" + help_sections(program))
        for what in LISTS:
            self.add(Path(f"generated/{what}.md"), list_page(program, what))

    def without_source_links(self, page: Path) -> str:
        """The site does not contain the source code, so a link to it becomes a path."""

        def replace(link: re.Match[str]) -> str:
            target = resolve(page, link[2])
            if target in self.pages or target.parent == Path("docs/images"):
                return link[0]
            if str(target).endswith(link[1].strip("`/")):
                return f"`{target}`"
            return f"{link[1]} (`{target}`)"

        parts = CODE_BLOCK.split(self.pages[page])
        parts[::2] = [LINK.sub(replace, part) for part in parts[::2]]
        return "".join(parts)

    def build(self, out: Path) -> None:
        with tempfile.TemporaryDirectory() as book:
            source = Path(book, "src")
            shutil.copytree(ROOT / "docs/images", source / "docs/images")
            for page in self.pages:
                (source / page).parent.mkdir(parents=True, exist_ok=True)
                (source / page).write_text(self.without_source_links(page), encoding="utf-8")
            (source / "SUMMARY.md").write_text(self.summary, encoding="utf-8")
            Path(book, "book.toml").write_text(CONFIG, encoding="utf-8")
            subprocess.run(["mdbook", "build", book], check=True)
            # mdBook would empty its output directory, which may contain the user's files.
            shutil.copytree(Path(book, "book"), out, dirs_exist_ok=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", help="a build of shardlab with the features net and wasm")
    parser.add_argument("out", type=Path, help="the directory for the site")
    arguments = parser.parse_args()
    if not shutil.which("mdbook"):
        sys.exit("error: mdBook is not installed (run `cargo install mdbook`)")
    try:
        site = Site()
        site.add_written_pages()
        site.add_generated_pages(arguments.program)
        site.build(arguments.out)
    except (OSError, subprocess.CalledProcessError) as error:
        sys.exit(f"error: {error}")
    print(arguments.out / "index.html")


if __name__ == "__main__":
    main()
