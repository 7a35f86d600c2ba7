"""Runs the benchmarks, and prints their tables with the versions and the hardware."""

import argparse
import os
import platform
import re
import subprocess
import sys
import tomllib
from pathlib import Path

import render
from measure import TABLES, run

SETUP_PAGE = "benches/README.md"


def setup() -> str:
    def version(command: str) -> str:
        return re.findall(r"\d+\.\d+\.\d+", run(command))[0]

    packages = tomllib.loads(Path("benches/peers/Cargo.lock").read_text())["package"]
    libraries = [f"{it['name']} {it['version']}" for it in packages if it["name"] in ("foca", "chitchat", "memberlist-proto")]
    models = re.findall(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text()) or [platform.machine()]
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30
    # Serf 0.9.4 calls itself 0.8.2, so its version comes from the package.
    return (
        f"- **Tidings:** {version('tidings version')}, in the `release` profile, built with Rust {version('rustc --version')}\n"
        f"- **Other systems:** Serf {version('dpkg-query --show serf')}, Consul {version('consul version')}, etcd {version('etcd --version')}\n"
        f"- **Other libraries:** {', '.join(libraries)}\n"
        f"- **Hardware:** {models[0]}, {len(os.sched_getaffinity(0))} cores, {memory:.0f} GiB of memory"
    )


def cpu_ticks() -> tuple[int, int]:
    """The time that the hypervisor has withheld from this machine, and all the time in which a core had work to do."""
    user, nice, system, _idle, _iowait, irq, softirq, steal = map(int, Path("/proc/stat").read_text().split()[1:9])
    return steal, user + nice + system + irq + softirq + steal


def write(page: str, name: str, text: str) -> None:
    start, end = f"<!-- results: {name} -->\n", "<!-- end -->"
    before, found, rest = Path(page).read_text().partition(start)
    if not found or end not in rest:
        raise ValueError(f"{page} lacks {start.strip()} or its {end}")
    Path(page).write_text(f"{before}{start}\n{text}\n\n{rest[rest.index(end):]}")


def main() -> None:
    parser = argparse.ArgumentParser(prog=".ci/benchmarks", description=__doc__)
    parser.add_argument("tables", nargs="*", metavar="TABLE", help=f"{', '.join(TABLES)}; the default is all of them")
    parser.add_argument("--write", action="store_true", help="replace the tables in the manual")
    # Checks the arguments before the long builds.
    parser.add_argument("--list", action="store_true", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    names = arguments.tables or list(TABLES)
    if unknown := set(names) - set(TABLES):
        parser.error(f"unknown table {min(unknown)!r}; choose from: {', '.join(TABLES)}")
    if arguments.list:
        print("Tables:", *names, file=sys.stderr)
        return

    # A launcher such as pyenv's puts Python's own directory first, which also has a program named `idle`.
    builds = [os.path.abspath(path) for path in ("target/release", "target/peers/release")]
    os.environ["PATH"] = os.pathsep.join([*builds, os.environ["PATH"]])
    run("ip link set lo up")
    versions, failed = setup(), []
    if arguments.write and arguments.tables and versions not in Path(SETUP_PAGE).read_text():
        sys.exit("The manual's tables are from other versions or hardware. Run all tables, or omit --write.")
    print(versions, flush=True)
    if arguments.write:
        write(SETUP_PAGE, "setup", versions)
        # A failed or interrupted run must not leave old figures under the new versions.
        for name in names:
            write(TABLES[name].page, name, "Not measured.")
    for name in names:
        table, before = TABLES[name], cpu_ticks()
        try:
            cells = [cell for cell in table.measure() if not re.search(table.omitted, cell.row)]
            if not cells:
                raise ValueError("nothing was measured")
        except (subprocess.SubprocessError, ValueError) as error:
            print(f"Table {name} failed: {error}", file=sys.stderr)
            failed.append(name)
            continue
        text = render.table(cells, table.corner)
        stolen, busy = (now - then for now, then in zip(cpu_ticks(), before))
        print(f"\n### {name}\n\n{text}\n\nSteal time: {stolen / max(busy, 1):.0%}", flush=True)
        if arguments.write:
            write(table.page, name, text)
    if failed:
        sys.exit(f"These tables failed: {' '.join(failed)}")


if __name__ == "__main__":
    main()
