#!/usr/bin/env python3
"""Measures how often, and how soon, `elenchus hunt` finds the bugs in published_bugs.toml.

    benches/hunts.py run target/release/elenchus etcd-3.4.23 postgres-12.3=/path/to/postgres
    benches/hunts.py table    # rewrites these servers' rows in docs/project/findings.md

Run it on an idle machine. A hunt ends early once it has found every bug of its server. The same command resumes.
"""

import argparse
import json
import re
import signal
import statistics
import subprocess
import sys
import tomllib
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
BUGS = tomllib.loads((ROOT / "benches/published_bugs.toml").read_text())["bug"]
PAGE = ROOT / "docs/project/findings.md"
HEAD = "| server | bug | hunts that found it | median time |\n|---|---|---|---|\n"


def server_of(bug: dict) -> str:
    return "-".join([bug["system"], bug["version"], *([bug["nemesis"]] if "nemesis" in bug else [])])


def rows(hunt: Path) -> list[dict]:
    """The finished trials. The first line is a header, and the last may be incomplete."""
    files = hunt.glob("*/hunt-*/results.jsonl")
    return [json.loads(line) for file in files for line in file.read_text().split("\n")[1:-1]]


def minutes_to_find(bug: dict, hunt: Path) -> float | None:
    def shows_it(row: dict) -> bool:
        logs = hunt.glob(f"*/hunt-*/{row['trial']:05}-*/logs/*/output.log")
        why = re.search(bug.get("why", ""), row.get("why", ""))
        log = bug.get("log", "").format(*why.groups()) if why else ""
        return (
            row["end"] == "invalid"
            and any(re.search(bug["signature"], f"{it['checker']}/{it['class']}") for it in row["found"])
            and all(re.search(bug.get(key, ""), row[key]) for key in ["why", "again"])
            and (not log or any(re.search(log, it.read_text(errors="replace")) for it in logs))
        )

    return min((row["spent-ms"] / 60_000 for row in rows(hunt) if shows_it(row)), default=None)


def run_hunt(program: str, server: str, seed: int, args: argparse.Namespace) -> None:
    name, _, binary = server.partition("=")
    bugs, hunt = [bug for bug in BUGS if server_of(bug) == name], args.store / name / str(seed)
    if not bugs:
        sys.exit(f"unknown server {name}: expected one of {', '.join(sorted(set(map(server_of, BUGS))))}")
    if (hunt / "done").exists():
        return
    hunt.mkdir(parents=True, exist_ok=True)
    command = [program, "hunt", "--system", bugs[0]["system"], *(["--binary", binary] if binary else [])]
    command += ["--nemesis", bugs[0]["nemesis"]] if "nemesis" in bugs[0] else []
    command += bugs[0].get("flags", [])
    command += ["--budget", args.budget, "--seed", str(seed), "--store", str(hunt)]
    log, has_all = hunt / "output.log", False
    with log.open("w") as output, subprocess.Popen(command, stdout=output, stderr=output) as process:
        while process.poll() is None and not has_all:
            try:
                process.wait(2)
            except subprocess.TimeoutExpired:
                has_all = all(minutes_to_find(bug, hunt) is not None for bug in bugs)
            version = re.search(r"^server: .*\n", log.read_text(), re.MULTILINE)
            if version and bugs[0]["version"] not in version[0]:
                process.send_signal(signal.SIGINT)
                sys.exit(f"this is not {name}: {version[0]}")
        process.send_signal(signal.SIGINT)
    if not has_all and (not rows(hunt) or process.returncode < 0):
        sys.exit(f"the hunt failed: see {log}")
    (hunt / "done").touch()
    print(name, f"seed {seed}:", [minutes_to_find(bug, hunt) for bug in bugs], flush=True)


def table_row(bug: dict, store: Path) -> str:
    times = [minutes_to_find(bug, done.parent) for done in (store / server_of(bug)).glob("*/done")]
    found = [time for time in times if time is not None]
    start = f"| {bug['system']} {bug['version']} | {bug['name']} |"
    if not times:
        earlier = (line for line in PAGE.read_text().splitlines(keepends=True) if line.startswith(start))
        return next(earlier, f"{start} not run | - |\n")
    median = f"{statistics.median(found):.1f} min" if found else "-"
    return f"{start} {len(found)} of {len(times)} | {median} |\n"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--store", type=Path, default=ROOT / "target/hunts")
    commands = parser.add_subparsers(dest="command", required=True)
    commands.add_parser("table")
    run = commands.add_parser("run")
    run.add_argument("program")
    run.add_argument("servers", nargs="+", metavar="SYSTEM-VERSION[-NEMESIS][=BINARY]")
    run.add_argument("--hunts", type=int, default=2)
    run.add_argument("--budget", default="20m")
    args = parser.parse_args()
    if args.command == "run":
        for seed in range(1, args.hunts + 1):
            for server in args.servers:
                run_hunt(args.program, server, seed, args)
    else:
        table = HEAD + "".join(table_row(bug, args.store) for bug in BUGS)
        PAGE.write_text(re.sub(re.escape(HEAD) + r"(\|.*\n)*", lambda _: table, PAGE.read_text()))


if __name__ == "__main__":
    main()
