"""Writes the program of a release: see record-program.sh.

The program has one line for each use of the interface. Such a use has a key, by which `lost.txt`
can exclude it:

    a::b         the item or module, with everything in it
    a::T::m      a method, a constant or a variant
    a::T.f       a field
    a::T{}       a pattern with all fields of the struct, or a match with all variants of the enum
    a::T::V{}    a pattern with all fields of the variant

Rust cannot name a member of a generic type, or a generic method, without its arguments. So the
program omits these, except for variants.
"""

import json
import re
import subprocess
import sys
import tomllib
from collections.abc import Iterator
from pathlib import Path

from public_api import Api, Item, Library, document

ROOT = Path(__file__).resolve().parents[2]

# A key without the path of its type, and a statement. In the statement, the type is `It`, and `it`
# refers to a value.
Use = tuple[str, str]


def is_generic(item: Item) -> bool:
    parameters = item.inner.get("generics", {}).get("params", [])
    return any("lifetime" not in parameter["kind"] for parameter in parameters)


def is_exhaustive(item: Item) -> bool:
    return "non_exhaustive" not in json.dumps(item.json["attrs"])


def pattern(item: Item, ids: list[int | None], is_complete: bool) -> str:
    fields = [f"{field.name}: _" for field in item.children(ids)]
    rest = [] if is_complete and is_exhaustive(item) else [".."]
    return "{ " + ", ".join(fields + rest) + " }"


def field_ids(item: Item) -> tuple[list[int | None], bool]:
    """The fields of a struct or a variant, and whether all of them are public."""
    kind = item.inner["kind"]
    if isinstance(kind, str):
        return [], True
    if "tuple" in kind:
        return kind["tuple"], None not in kind["tuple"]
    (named,) = kind.values()
    return named["fields"], not named["has_stripped_fields"]


def struct_uses(item: Item) -> Iterator[Use]:
    ids, is_complete = field_ids(item)
    for field in item.children(ids):
        yield f".{field.name}", f"let _ = it.{field.name};"
    if is_complete and is_exhaustive(item):
        yield "{}", f"let It {pattern(item, ids, True)} = it;"


def enum_uses(item: Item) -> Iterator[Use]:
    variants = item.children(item.inner["variants"])
    for variant in variants:
        name, (ids, is_complete) = variant.name, field_ids(variant)
        if "struct" in variant.inner["kind"] or not is_exhaustive(variant):
            yield f"::{name}", f"if let It::{name} {{ .. }} = it {{}}"
        else:
            yield f"::{name}", f"let _ = It::{name};"
        if ids:
            fields = pattern(variant, ids, is_complete)
            yield f"::{name}{{}}", f"if let It::{name} {fields} = it {{}}"
    if variants and is_exhaustive(item) and not item.inner["has_stripped_variants"]:
        # An associated constant can stand in for a unit variant, but only without the braces.
        arms = " | ".join(
            f"It::{one.name}" + ("" if one.inner["kind"] == "plain" else " { .. }")
            for one in variants
        )
        yield "{}", f"let ({arms}) = *it;"


def inherent_uses(item: Item) -> Iterator[Use]:
    for block in item.children(item.inner["impls"]):
        if block.inner["trait"] is None and not is_generic(block):
            for member in block.children(block.inner["items"]):
                if not is_generic(member):
                    yield f"::{member.name}", f"let _ = It::{member.name};"


def trait_uses(item: Item) -> Iterator[Use]:
    for member in item.children(item.inner["items"]):
        if member.kind != "assoc_type" and not is_generic(member):
            yield f"::{member.name}", f"let _ = <T as It>::{member.name};"
        elif not member.inner["generics"]["params"]:
            yield f"::{member.name}", f"let _: &<T as It>::{member.name};"


def members(item: Item) -> tuple[str, list[Use]]:
    """The signature of a function, and the uses of the item's members in that function."""
    if item.kind == "enum" and is_generic(item):
        variants = item.children(item.inner["variants"])
        return "()", [(f"::{one.name}{{}}", f"use It::{one.name} as _;") for one in variants]
    if item.kind not in ("struct", "enum", "trait") or is_generic(item):
        return "()", []
    if item.kind == "trait":
        return "<T: It>()", list(trait_uses(item))
    own = struct_uses(item) if item.kind == "struct" else enum_uses(item)
    return "(it: &It)", [*own, *sorted(inherent_uses(item))]


class Lost:
    """The keys in `lost.txt`: the first word of each line that is no comment."""

    def __init__(self, file: Path) -> None:
        lines = file.read_text(encoding="utf-8-sig").splitlines() if file.exists() else []
        self.keys = {line.split()[0] for line in lines if line.strip() and line[0] != "#"}

    def covers(self, key: str) -> bool:
        """Whether the list has the key, or a path that contains the key."""
        parts = key.removesuffix("{}").split("::")
        parents = ("::".join(parts[: end + 1]) for end in range(len(parts)))
        return not self.keys.isdisjoint([key, *parents])

    def unknown(self, items: dict[str, Item | None]) -> Iterator[str]:
        """The keys that name neither one of these items nor a member of a type among them."""
        for key in sorted(self.keys):
            path = key.removesuffix("{}")
            owner = items.get(re.sub(r"(::|\.)\w+$", "", path))
            if path not in items and (owner is None or owner.kind == "module"):
                yield key


def program(api: Api, lost: Lost) -> Iterator[str]:
    """The lines of the program. The members of a type appear once, under its first path."""
    seen = set()
    for crate in api.crates:
        yield ""
        yield f"use {crate} as _;"
        for path, item in api.paths(crate):
            if lost.covers(path):
                continue
            signature, uses = "", list[Use]()
            if item and id(item.json) not in seen:
                seen.add(id(item.json))
                signature, uses = members(item)
            kept = [statement for key, statement in uses if not lost.covers(path + key)]
            if not kept:
                yield f"use {path} as _;"
                continue
            yield f"const _: () = {{ use {path} as It; fn uses{signature} {{"
            yield from (f"    {statement}" for statement in kept)
            yield "}};"


def manifest(release: str, libraries: list[Library]) -> str:
    with (ROOT / "Cargo.toml").open("rb") as file:
        shared = tomllib.load(file)["workspace"]["dependencies"]
    dependencies = ""
    for library in libraries:
        path = Path("../../../..", library.directory)
        source = "workspace = true" if library.package in shared else f'path = "{path}"'
        features = f", features = {json.dumps(library.features)}" if library.features else ""
        dependencies += f"{library.package} = {{ {source}{features} }}\n"
    return f"""# Generated by scripts/compat/record-program.sh.
[package]
name = "program-{release}"
description = "Names the public paths and the features of release {release}."
version.workspace = true
edition.workspace = true
rust-version.workspace = true
license.workspace = true
repository.workspace = true
publish.workspace = true

[[test]]
name = "paths"
path = "paths.rs"
harness = false

[dev-dependencies]
{dependencies}"""


def record(source: Path, out: Path) -> None:
    if not (source / "Cargo.toml").is_file():
        sys.exit(f"cannot record `{source}`: it has no Cargo.toml")
    release = out.resolve().parent.name
    libraries, crates = document(source)
    api, lost = Api(crates), Lost(out / "lost.txt")
    lines = [
        f"//! Names the public paths of release {release}. If this file does not compile, a change",
        "//! breaks programs of that release: restore the path, for example with an alias.",
        "//!",
        "//! Generated by scripts/compat/record-program.sh.",
        "",
        "#![allow(warnings, clippy::all)]",
        "",
        "fn main() {}",
        *program(api, lost),
    ]
    items = {path: item for crate in crates for path, item in api.paths(crate)}
    if unknown := ", ".join(lost.unknown(items)):
        sys.exit(f"`{out}/lost.txt` lists what {release} does not have: {unknown}")
    out.mkdir(parents=True, exist_ok=True)
    (out / "paths.rs").write_text("\n".join(lines) + "\n")
    (out / "Cargo.toml").write_text(manifest(release, libraries))
    (out / "rustfmt.toml").write_text("disable_all_formatting = true\n")


if __name__ == "__main__":
    try:
        record(Path(sys.argv[1]), Path(sys.argv[2]))
    except subprocess.CalledProcessError as error:
        sys.exit(f"cannot record `{sys.argv[1]}`: `{' '.join(error.cmd[:2])}` failed")
