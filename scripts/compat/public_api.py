"""Lists the public paths of a workspace's libraries, from the JSON output of rustdoc."""

import json
import os
import subprocess
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

Json = dict[str, Any]

# Packages in these directories serve only the repository's own tests and tasks.
PRIVATE_DIRECTORIES = {"scripts", "tests", "testkit", "xtask"}

# JSON output is an unstable option. Only rustdoc sees the variable that unlocks it: build scripts
# react to the variable, so Cargo would build the dependencies again.
RUSTDOC = """#!/bin/sh
RUSTC_BOOTSTRAP=1 exec rustdoc "$@" -Z unstable-options --output-format json --cap-lints allow
"""


@dataclass(frozen=True)
class Library:
    """A package with a library. `directory` is relative to the root of the workspace."""

    package: str
    crate: str
    directory: Path
    features: list[str]


@dataclass(frozen=True)
class Item:
    """An item in the documentation of one crate."""

    crate: Json
    json: Json

    @property
    def name(self) -> str:
        return str(self.json["name"])

    @property
    def kind(self) -> str:
        return str(next(iter(self.json["inner"])))

    @property
    def inner(self) -> Any:
        return self.json["inner"][self.kind]

    def children(self, ids: list[int | None]) -> list["Item"]:
        """The items with these ids. Private and hidden items are absent from the index."""
        index = self.crate["index"]
        return [Item(self.crate, index[str(id_)]) for id_ in ids if str(id_) in index]


def cargo(source: Path, arguments: list[str], **variables: str) -> str:
    """Runs Cargo in `source`, and returns its standard output."""
    return subprocess.run(
        ["cargo", *arguments],
        cwd=source,
        env=os.environ | variables,
        check=True,
        stdout=subprocess.PIPE,
        text=True,
    ).stdout


def document(source: Path) -> tuple[list[Library], dict[str, Json]]:
    """Returns the libraries, and the documentation of each crate with all features."""
    metadata = json.loads(cargo(source, ["metadata", "--no-deps", "--format-version", "1"]))
    libraries = []
    for package in sorted(metadata["packages"], key=lambda package: package["name"]):
        directory = Path(package["manifest_path"]).parent.relative_to(metadata["workspace_root"])
        crates = [target["name"] for target in package["targets"] if "lib" in target["kind"]]
        if crates and PRIVATE_DIRECTORIES.isdisjoint(directory.parts[:1]):
            features = sorted(set(package["features"]) - {"default"})
            libraries.append(Library(package["name"], crates[0], directory, features))
    target = Path(metadata["target_directory"])
    target.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=target) as scratch:
        rustdoc = Path(scratch, "rustdoc")
        rustdoc.write_text(RUSTDOC)
        rustdoc.chmod(0o755)
        command = ["doc", "--locked", "--no-deps", "--lib", "--all-features"]
        packages = [f"--package={library.package}" for library in libraries]
        cargo(source, command + packages, RUSTDOC=str(rustdoc))
    files = {library.crate: target / "doc" / f"{library.crate}.json" for library in libraries}
    return libraries, {name: json.loads(file.read_text()) for name, file in files.items()}


class Api:
    """The public items of several crates, which may re-export each other's items."""

    def __init__(self, crates: dict[str, Json]) -> None:
        self.crates = crates
        self.definitions = {
            (summary["kind"], *summary["path"]): Item(crate, crate["index"][id_])
            for crate in crates.values()
            for id_, summary in crate["paths"].items()
            if summary["crate_id"] == 0 and id_ in crate["index"]
        }

    def paths(self, crate_name: str) -> Iterator[tuple[str, Item | None]]:
        """All paths of a crate. The item is `None` if the workspace does not define it."""
        crate = self.crates[crate_name]
        yield from self.walk(crate_name, Item(crate, crate["index"][str(crate["root"])]))

    def walk(self, prefix: str, module: Item) -> Iterator[tuple[str, Item | None]]:
        for name, item in sorted(self.names(module), key=lambda named: named[0]):
            path = f"{prefix}::{name}"
            yield path, item
            # A re-exported crate has its own list.
            if item and item.kind == "module" and not item.inner["is_crate"]:
                yield from self.walk(path, item)

    def names(self, parent: Item) -> Iterator[tuple[str, Item | None]]:
        """The names in a module, or those that a glob imports from an enum."""
        for child in parent.children(parent.inner.get("items") or parent.inner.get("variants", [])):
            if child.kind != "use":
                yield child.name, child
                continue
            target = self.resolve(child)
            if not child.inner["is_glob"]:
                if child.inner["name"] != "_":
                    yield child.inner["name"], target
            elif target:
                yield from self.names(target)

    def resolve(self, use: Item) -> Item | None:
        if local := use.children([use.inner["id"]]):
            return local[0]
        summary = use.crate["paths"].get(str(use.inner["id"]))
        return self.definitions.get((summary["kind"], *summary["path"])) if summary else None
