"""Runs the benchmark programs. Each function in TABLES returns the cells of one table."""

import json
import os
import re
import resource
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import NamedTuple

from render import RATE, Cell

TIMEOUT_SECONDS = 3600


def run(command: str, **environment: str) -> str:
    """Returns the output, and copies it to stderr, since it has details that the tables omit."""
    print(f"$ {command}", file=sys.stderr)
    done = subprocess.run(
        command.split(), env=os.environ | environment, stdout=subprocess.PIPE, text=True, timeout=TIMEOUT_SECONDS
    )
    print(done.stdout, file=sys.stderr)
    done.check_returncode()
    return done.stdout


def recorded(command: str, column: str = "Tidings") -> list[Cell]:
    """Runs a program that reports through `benches/src/results.rs`."""
    with tempfile.NamedTemporaryFile("r") as results:
        run(command, TIDINGS_RESULTS=results.name)
        lines = [line.rstrip("\n").split("\t") for line in results]
    if not lines:
        raise ValueError(f"`{command}` recorded no results")
    return [Cell(system or column, row, float(value), unit) for system, row, value, unit in lines]


def number(pattern: str, output: str) -> float:
    """The number at the place of # in the pattern."""
    found = re.search(pattern.replace("#", r"([\d.]+)"), output)
    if not found:
        raise ValueError(f"the output lacks {pattern!r}")
    return float(found[1])


def serf() -> Iterator[Cell]:
    yield from recorded("detect 50 10 --serf", "Serf")
    for command in ("storm 100 8", "spread 50 1000 50", "idle 50 30", "crowd 1000 30"):
        yield from recorded(command)
        yield from recorded(f"{command} --serf", "Serf")


def churn() -> Iterator[Cell]:
    # Each kind is a separate command, because all of them together take longer than the timeout.
    yield from recorded("churn --only instances --consul consul")
    # Overloaded agents need more memory, by an amount that depends on the machine, so this run has a higher limit.
    unpaced = recorded("churn 150000 64 1000000 --only instances")
    yield from (it._replace(row="Replacing instances at full speed: client") for it in unpaced if it.row.endswith(": client"))
    for kind in ("members", "keys", "sessions", "tokens", "events"):
        yield from recorded(f"churn --only {kind}")


def store() -> Iterator[Cell]:
    cells = recorded("store 2 3 --consul consul --etcd etcd") + recorded("store --delete 50000 --consul consul")
    single = {"on the store host": "Tidings, single host", "through another agent": "Tidings, forwarded to it"}
    return (cell._replace(column=single.get(cell.column, cell.column)) for cell in cells)


def largest() -> Iterator[Cell]:
    for data, column in (("keys", "A million keys, 115 MiB"), ("values", "1,020 keys, 510 MiB")):
        for cell in recorded(f"taskset --cpu-list 0 store --large {data}", column):
            if cell.row.startswith("Reading all"):
                yield cell._replace(row="Reading everything")
            elif cell.row.startswith(("The ", "Deleting", "Slowest")):
                yield cell._replace(row=cell.row.removeprefix("The "))


def criterion(bench: str, selected: str = ".") -> list[Cell]:
    cells = []
    with tempfile.TemporaryDirectory() as home:
        run(
            f"cargo bench -q --frozen --manifest-path benches/peers/Cargo.toml --target-dir target/peers --bench {bench} "
            f"-- --warm-up-time 0.5 --measurement-time 1 --nresamples 2000 {selected}",
            CRITERION_HOME=home,
        )
        for path in sorted(Path(home).rglob("new/benchmark.json"), key=os.path.getmtime):
            names = json.loads(path.read_text())
            group, function, parameter = names["group_id"], names["function_id"], names["value_str"]
            time = json.loads(path.with_name("estimates.json").read_text())["median"]["point_estimate"]
            if parameter.isdigit():
                cells.append(Cell(function, f"{group}: {parameter} members", time, "ns"))
            else:
                cells.append(Cell(parameter, f"{group}: {function}", time, "ns"))
    return cells


def properties() -> Iterator[Cell]:
    for system, column in (("tidings", "Tidings"), ("chitchat-1000", "chitchat, 1 s"), ("chitchat-200", "chitchat, 200 ms")):
        yield from recorded(f"properties {system}", column)


def minimal() -> Iterator[Cell]:
    def cpu_seconds() -> float:
        usage = resource.getrusage(resource.RUSAGE_CHILDREN)
        return usage.ru_utime + usage.ru_stime

    for profile, suffix in (("release", ""), ("small", ", optimized for size")):
        for library in ("Tidings", "foca", "chitchat"):
            with tempfile.TemporaryDirectory() as target:
                name, before = library.lower(), cpu_seconds()
                run(
                    f"cargo build -q --profile {profile} --frozen --manifest-path benches/peers/minimal/Cargo.toml "
                    f"--features {name} --bin {name}",
                    CARGO_TARGET_DIR=target,
                )
                size = Path(target, profile, name).stat().st_size
                yield Cell(library, f"CPU time of a release build{suffix}", cpu_seconds() - before, "s")
                yield Cell(library, f"Size of the stripped binary{suffix}", size / 1e6, "MB")


def simulator() -> Iterator[Cell]:
    for row, arguments, phase in (
        ("1000 idle members", "quiet-1000", "quiet"),
        ("1000 members, 10 of which crash", "crash-1000", "crash"),
        ("The same, with all invariants checked", "crash-1000 --checked", "crash"),
        ("10000 idle members", "quiet-1000 --members 10000 --quiet 5s", "quiet"),
        ("100000 members, one of which crashes", "quiet-100000", "crash"),
    ):
        output = run(f"tidings-sim bench {arguments}")
        virtual, wall = (number(rf" {phase} .*?{time}", output) for time in ("# s of virtual", "time in # s"))
        yield Cell("Virtual time", row, virtual, "s")
        yield Cell("Wall time", row, wall, "s")
        yield Cell("Events", row, number(rf" {phase} .*?# M events", output) * 1e6, RATE)


def catalog() -> Iterator[Cell]:
    for arguments in (
        "spread",
        "expiry --instances 200",
        "partition --hosts 10 --lasts 8s",
        "storm --members 1000 --services 10000 --hosts 50",
    ):
        output, row = run(f"tidings-sim registry {arguments}"), f"`{arguments}`"
        for share in ("50%", "99%", "100%"):
            yield Cell(share, row, number(f" {share}: # s", output), "s")
        yield Cell("Wall time", row, number("virtual time in # s", output), "s")
        yield Cell("Memory", row, number("# MiB peak", output), "MiB")


class Table(NamedTuple):
    measure: Callable[[], Iterable[Cell]]
    # Matches the rows that are not worth publishing.
    omitted: str = "^$"
    corner: str = "Measurement"
    page: str = "benches/README.md"


TABLES = {
    "serf": Table(serf),
    "consul": Table(lambda: recorded("load 2 --consul consul")),
    "fleet": Table(lambda: recorded("fleet 100 1000 5 10 --consul consul"), "^(registering|per).*memory"),
    "churn": Table(churn, "^Replacing (?!instances).*afterward"),
    "store": Table(store),
    "watches": Table(lambda: recorded("watches 50 1000"), "with (12500|25000|37500) "),
    "mixed": Table(lambda: recorded("load 10 --mixed --consul consul")),
    "largest": Table(largest),
    "packet": Table(lambda: criterion("packet", "/10+$")),
    "codec": Table(lambda: criterion("codec")),
    "state": Table(lambda: criterion("state")),
    "cluster": Table(lambda: recorded("cluster 1000")),
    "properties": Table(properties, "^peak|^new member|UDP datagrams"),
    "minimal": Table(minimal),
    "simulator": Table(simulator, corner="Scenario"),
    "catalog": Table(catalog, corner="Arguments", page="sim/docs/catalog-at-scale.md"),
}
