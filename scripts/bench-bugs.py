#!/usr/bin/env python3
"""Measure the CPU seconds that `hunt` takes to find each planted bug, on seeds drawn afresh.

Several programs take turns on each bug that they all have. A hunt that gives up counts with the
time that it has used. The time includes starting the program and writing the report.
"""

import argparse
import json
import os
import random
import statistics
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

VIOLATED = 1
# More seeds than a hunt has time for.
SEEDS = 10**6


class Bug(NamedTuple):
    suite: str
    name: str


class Hunt(NamedTuple):
    seconds: float
    found: bool


def planted_bugs(program: str) -> set[Bug]:
    listed = subprocess.check_output([program, "list", "bugs", "--json"])
    # The services also list the bugs of their Raft. Each bug is hunted in its first suite.
    suites = {row["name"]: row["suite"] for row in reversed(json.loads(listed))}
    return {Bug(suite, name) for name, suite in suites.items()}


def hunt(program: str, bug: Bug, first_seed: int, limit: int) -> Hunt:
    command = [program, "hunt", bug.suite, "--bug", bug.name, "--for", f"{limit}s", "--jobs", "1"]
    command += ["--seeds", f"{first_seed}..{first_seed + SEEDS}", "--no-save", "--quiet"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
        _, status, usage = os.wait4(process.pid, 0)
    code = os.waitstatus_to_exitcode(status)
    if code not in (0, VIOLATED):
        print(f"warning: exit code {code} of {' '.join(command)}", file=sys.stderr)
    return Hunt(usage.ru_utime + usage.ru_stime, code == VIOLATED)


def summarize(program: str, hunts: dict[Bug, list[Hunt]]) -> None:
    means = sorted(statistics.mean(it.seconds for it in each) for each in hunts.values())
    missed = [bug.name for bug, each in hunts.items() if not any(it.found for it in each)]
    slowest_fifth = sum(means[len(means) * 4 // 5 :])
    print(
        f"{program}: found {len(hunts) - len(missed)} of {len(hunts)} in {sum(means):.1f} s; "
        f"median {statistics.median(means):.2f} s, slowest fifth {slowest_fifth:.1f} s"
    )
    if missed:
        print("  missed:", *missed)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", nargs="+", metavar="PROGRAM", help="a release build")
    parser.add_argument("--limit", type=int, default=10, help="seconds after which a hunt gives up")
    parser.add_argument("--rounds", type=int, default=1, help="hunts for each bug")
    parser.add_argument("--jobs", type=int, default=1, help="hunts at once; at most one per core")
    parser.add_argument("--only", nargs="+", metavar="NAME", help="only these suites or bugs")
    parser.add_argument("--each", action="store_true", help="also print the time of each hunt")
    args = parser.parse_args()
    bugs = sorted(set.intersection(*map(planted_bugs, args.programs)))
    bugs = [bug for bug in bugs if not args.only or set(bug) & set(args.only)]
    if not bugs:
        parser.error("there is no such suite or bug (see `shardlab list bugs`)")

    def measure(bug: Bug) -> list[Hunt]:
        first_seed = random.randrange(10**9, 10**12)
        return [hunt(program, bug, first_seed, args.limit) for program in args.programs]

    results: list[dict[Bug, list[Hunt]]] = [{} for _ in args.programs]
    tasks = bugs * args.rounds
    with ThreadPoolExecutor(args.jobs) as pool:
        for bug, hunts in zip(tasks, pool.map(measure, tasks), strict=True):
            for result, one in zip(results, hunts, strict=True):
                result.setdefault(bug, []).append(one)
            if args.each:
                times = (f"{it.seconds:.2f}{'' if it.found else '+'}" for it in hunts)
                print(*bug, *times, flush=True)
    for program, result in zip(args.programs, results, strict=True):
        summarize(program, result)


if __name__ == "__main__":
    main()
