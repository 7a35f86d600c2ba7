"""Compares Tidings' HCL parser with real Consul's on generated strings, heredocs, numbers, comments and repeated keys.

Tidings must read the same value as Consul. It may report an error instead only for text that is not UTF-8, for a
setting that a lone carriage return hides in a comment, and for a key that is both an integer and a float.

Needs a network namespace. `.ci/long configurations` runs it.
"""

import argparse
import http.client
import json
import random
import re
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from config_agents import enter_network, running, send

PIECES = [
    "a", "m", "ü", "€", " ", "\t", "$", "%", "{", "}", "${", "$${", "%{", "${x}", "#", "//", "/*", "'", "\r",
    r"\n", r"\t", r"\\", r"\"", r"\/", r"\a", r"\033", r"\101", r"\303\274", r"\400", r"\x41", r"\xc3\xbc", r"\xfc",
    r"\x+1", r"\u00fc", r"\U0001f600", r"\ud800", r"${a\n}", '${f("a")}', r"${\"}", "${\n}", "${{}}",
]  # fmt: skip
NUMBERS = ["0", "80", "0443", "010", "00", "089", "0x1f", "0X1F", "1e3", "80.0", "080.0", "1_0", "+80", "0o17", "-0"]
COMMENTS = ["", "", "# port = 1\n", "// port = 1\n", "/* port = 1 */", "/*/ port = 1 /*/", "# a\rport = 1\n", "# a\r\n"]


def heredoc(rng: random.Random) -> str:
    def indent() -> str:
        return rng.choice(["", "  ", "  ", "    ", "\t"])

    lines = [indent() + rng.choice(["a", "b ${x}", "", r"\n", "EOF ", "EOFX"]) for _ in range(rng.randint(0, 3))]
    return rng.choice(["\n", "\n", "\r\n"]).join([rng.choice(["<<EOF", "<<-EOF"]), *lines, f"{indent()}EOF", ""])


def generate(seed: int) -> str:
    rng = random.Random(seed)

    def tags() -> str:
        text = heredoc(rng) if rng.random() < 0.3 else f'"{"".join(rng.choices(PIECES, k=rng.randint(1, 4)))}"'
        return f"tags = [{text}]\n"

    ports = [f"port = {rng.choice(NUMBERS)}\n" for _ in range(rng.choice([0, 1, 1, 1, 2]))]
    entries = [tags() for _ in range(rng.choice([0, 1, 1, 1, 2]))] + ports + [rng.choice(COMMENTS)]
    rng.shuffle(entries)
    return f'service {{\nname = "s"\n{"".join(entries)}\n}}\n'


def has_mixed_numbers(text: str) -> bool:
    """Whether `port` is both an integer and a float. Consul then reads the second in the type of the first."""
    return len({bool(re.search("[.e]", it)) for it in re.findall("port = (.*)", re.sub(r"/\*.*\*/|(#|// ).*", "", text))}) > 1


def value(service: dict[str, Any]) -> dict[str, Any]:
    fields = {key.lower(): it for key, it in service.items()}
    return {"tags": fields.get("tags") or [], "port": int(fields.get("port") or 0)}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    for name in ["tidings", "consul"]:
        parser.add_argument(name, type=lambda path: str(Path(path).resolve()))
    parser.add_argument("--seeds", default="0..2000", help="FIRST..END")
    parser.add_argument("--record", type=Path, help="file for the results that the ordinary tests replay")
    options = parser.parse_args()
    seeds = range(*map(int, options.seeds.split("..")))
    enter_network()
    failed, recorded = 0, []
    with tempfile.TemporaryDirectory() as work:
        directory, flags = Path(work), ["-bind=127.0.0.1", "-config-file=s.hcl"]
        (directory / "s.hcl").touch()
        command = [options.consul, "agent", "-data-dir=consul", "-hcl=disable_update_check=true", *flags]
        with running(command, {}, directory, "Consul agent running!") as agent:
            client = http.client.HTTPConnection("127.0.0.1", 8500, timeout=30)
            for seed in seeds:
                text = generate(seed)
                (directory / "s.hcl").write_bytes(text.encode())
                if send(client, "PUT", "/v1/agent/reload", None, "")[0] != 200:
                    assert agent.process.poll() is None, agent.output()
                    continue
                theirs = value(json.loads(send(client, "GET", "/v1/agent/services", None, "")[1])["s"])
                command = [options.tidings, "migrate", "config", "-data-dir=tidings", *flags]
                ours = subprocess.run(command, cwd=directory, capture_output=True, text=True, check=False)
                found = value(json.loads(ours.stdout)["services"][0]) if ours.returncode == 0 else ours.stderr
                may_refuse = "\ufffd" in "".join(theirs["tags"]) or "# a\rport" in text or has_mixed_numbers(text)
                if found != theirs and not (may_refuse and ours.returncode):
                    failed += 1
                    print(f"seed {seed}: {text!r}: Tidings has {found!r}, and Consul has {theirs!r}")
                recorded.append(json.dumps({"text": text, "consul": theirs, "may_refuse": may_refuse}) + "\n")
    if options.record:
        options.record.write_text("".join(recorded))
    print(f"Consul rejected {len(seeds) - len(recorded)} of {len(seeds)} files")
    print(f"{len(recorded) - failed} passed, {failed} failed")
    return int(failed > 0 or len(recorded) < len(seeds) / 4)


if __name__ == "__main__":
    sys.exit(main())
