#!/usr/bin/python3 -S
"""Stands in for systemd on a test host. It runs the unit files that the guide and the test write."""

import os
import signal
import subprocess
import sys
import time
from pathlib import Path

UNITS = Path("/etc/systemd/system")
# Python and its packages may be where only root can read them.
READ_ANYWHERE = ["--inh-caps=+dac_read_search", "--ambient-caps=+dac_read_search"]
# What a unit prints when it has started.
READY = {"tidings": "Log data will now stream", "tidings-mirror": "Mirroring", "web": "registered"}


def assignments(text: str) -> dict[str, str]:
    return dict(line.split("=", 1) for line in text.splitlines() if "=" in line)


def settings(unit: str) -> dict[str, str]:
    files = [UNITS / f"{unit}.service", *UNITS.glob(f"{unit}.service.d/*.conf")]
    return assignments("\n".join(file.read_text() for file in files))


def start(unit: str) -> None:
    service, log = settings(unit), Path(f"/var/log/{unit}.log")
    variables = {"PATH": os.environ["PATH"], "CHECKPOINT_DISABLE": "1", **assignments(service.get("Environment", ""))}
    if "EnvironmentFile" in service:
        variables |= assignments(Path(service["EnvironmentFile"]).read_text())
    user = service.get("User", "root")
    subprocess.run(["install", "-d", "-o", user, f"/var/lib/{unit}"], check=True)
    command = ["setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups", *(READ_ANYWHERE if user == "postgres" else []),
               *service["ExecStart"].removeprefix("/usr/bin/").split()]
    with log.open("w") as output:
        process = subprocess.Popen(command, env=variables, cwd="/", stdout=output, stderr=output, start_new_session=True)
    Path(f"/var/{unit}.pid").write_text(str(process.pid))
    while READY.get(unit, "") not in log.read_text():
        assert process.poll() is None, log.read_text()
        time.sleep(0.1)


def main_pid(unit: str) -> str:
    return Path(f"/var/{unit}.pid").read_text()


def stop(unit: str) -> None:
    os.kill(int(main_pid(unit)), signal.SIGTERM)
    while os.path.exists(f"/proc/{main_pid(unit)}"):
        time.sleep(0.1)


def reload(unit: str) -> None:
    subprocess.run(settings(unit)["ExecReload"].replace("$MAINPID", main_pid(unit)).split(), check=True)


ACTIONS = {"start": [start], "enable": [start], "stop": [stop], "disable": [stop], "restart": [stop, start], "reload": [reload]}

if __name__ == "__main__":
    verb, *units = (word for word in sys.argv[1:] if word != "--now")
    for name in units:
        for action in ACTIONS[verb]:
            action(name)
