#!/usr/bin/env python3
"""Compares the CPU time of `elenchus check` with that of another checker, on the same files.

    benches/peers.py --own 'elenchus check --consistency {level} {file}' --peer 'awdit check -i {level} {file}' \\
        --valid 'Consistent\\.' --levels read-committed,read-atomic,causal FILE...

A cell has the ratio of the medians of five alternating runs, and the time of Elenchus. The verdicts must agree.
"""

import argparse
import re
import shlex
import sys
from pathlib import Path
from statistics import geometric_mean, median

from resources import run


def medians(options: argparse.Namespace, file: str, level: str) -> list[float]:
    words = [[word.format(file=file, level=level) for word in shlex.split(it)] for it in (options.own, options.peer)]
    pairs = [[run(command) for command in words] for _ in range(5)]
    for own, peer in pairs:
        if own.code != (0 if re.search(options.valid, peer.output) else 1):
            sys.exit(f"the verdicts on {file} differ:\n{own.output}\n{peer.output[:1000]}")
    return [median(used.seconds for used in runs) for runs in zip(*pairs)]


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--own", required=True, help="the command of Elenchus")
    parser.add_argument("--peer", required=True, help="the command of the other checker")
    parser.add_argument("--valid", required=True, help="a pattern that the other checker prints for a valid history")
    parser.add_argument("--levels", default="linearizable", type=lambda text: text.split(","))
    parser.add_argument("files", nargs="+")
    options, ratios = parser.parse_args(), []
    print(f"| History | {' | '.join(options.levels)} |\n|---|{'---|' * len(options.levels)}")
    for path in options.files:
        times = [medians(options, path, level) for level in options.levels]
        ratios += [own / peer for own, peer in times]
        cells = (f"{own / peer:.2f} ({own * 1000:.0f} ms)" for own, peer in times)
        print(f"| {Path(path).stem} | {' | '.join(cells)} |", flush=True)
    print(f"\ngeometric mean {geometric_mean(ratios):.2f}, worst {max(ratios):.2f}")
