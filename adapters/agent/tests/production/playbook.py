"""Runs the playbook of docs/automation.md with real Ansible. `.ci/long automation` runs this.

Usage: playbook.py PATH_TO_PACKAGE PATH_TO_ANSIBLE_PLAYBOOK

Ansible has one fork, which is the worst case for servers that wait for each other. A script takes the place of ssh.
"""

import re
import shlex
import socket
import subprocess
import sys
import threading
from pathlib import Path

from fleet import Fleet, documented, enter_sandbox, follow
from guide import HERE, Host, shell, until

CONFIG = """
[defaults]
forks = 1
verbosity = 3
interpreter_python = /usr/bin/python3
[ssh_connection]
ssh_executable = ./ssh
ssh_args = -C
transfer_method = piped
"""
SSH = """#!/bin/bash
exec "./enter-${@: -2:1}" HOME=/var/tmp sh -c "${@: -1}"
"""
# Everything that a second run could disturb, apart from the agent's memory.
STATE = """
    systemctl show --property=MainPID,ActiveState,UnitFileState tidings
    find /etc/tidings /var/lib -type f '(' -path '/etc/*' -o -name keyring -o -name installed.json ')' -printf '%p %i %C@\\n' | sort
"""


def write_script(name: str, text: str) -> None:
    Path(name).write_text(text)
    Path(name).chmod(0o755)


class Playbook(Fleet):
    def __init__(self, programs: Path) -> None:
        super().__init__()
        self.programs = programs
        self.system_log: list[bytes] = []
        self.check_command, self.command = (it.split("#")[0] for it in documented("ansible-playbook").splitlines())
        Path("ansible.cfg").write_text(CONFIG)
        Path("inventory.ini").write_text(documented("[tidings]"))
        Path("tidings.yml").write_text(documented("hosts: tidings"))
        write_script("ssh", SSH)
        for host in self.hosts.values():
            self.connect(host)
        self.init()

    def connect(self, host: Host) -> None:
        """Lets Ansible reach the host, and collects the host's system log."""
        write_script(f"enter-{host.ip}", f'#!/bin/sh\nexec {shlex.join(host.enter)} "$@"\n')
        log = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        log.bind(f"/proc/{host.enter[1].removeprefix('--target=')}/root/dev/log")
        threading.Thread(target=lambda: self.system_log.extend(iter(lambda: log.recv(1 << 20), b"")), daemon=True).start()

    def add(self, number: int, variables: str = "") -> None:
        self.hosts[number] = Host(number)
        self.connect(self.hosts[number])
        with open("inventory.ini", "a") as inventory:
            inventory.write(f"10.0.0.{number} {variables}\n")

    def play(self, command: str, changed: set[int], failed: frozenset[int] = frozenset()) -> str:
        """Checks which hosts Ansible reports as changed and as failed, and that no log has a secret."""
        environment = {"PATH": f"{self.programs}:/usr/bin:/usr/sbin", "HOME": str(Path.cwd()), "LC_ALL": "C.UTF-8"}
        done = subprocess.run(["sh", "-c", command], env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, timeout=900, check=False)
        with open("ansible.log", "a") as log:
            log.write(f"$ {command}\n{done.stdout}")
        recap = re.findall(r"^10\.0\.0\.(\d+) +: ok=\d+ +changed=(\d+) +unreachable=0 +failed=(\d+)", done.stdout, re.MULTILINE)
        found = [{int(row[0]) for row in recap if row[column] != "0"} for column in (1, 2)]
        assert (len(recap), found, done.returncode != 0) == (len(self.hosts), [changed, failed], bool(failed)), done.stdout[-3000:]
        assert self.system_log, "sudo has logged nothing"
        for name, text in [("Ansible's output", done.stdout), ("the system log", b"".join(self.system_log).decode())]:
            assert not any(secret in text for secret in self.secrets()), f"{name} has a secret"
        return done.stdout

    def states(self) -> list[str]:
        return [host.run(STATE) for host in self.hosts.values()]

    def preview(self) -> None:
        before = self.states()
        assert "Would " in self.play(self.check_command, changed=set(self.hosts))
        assert self.states() == before

    def first_run(self) -> None:
        self.preview()
        self.play(self.command, changed=set(self.hosts))
        for host in self.hosts.values():
            host.run("tidings kv put -token-file=cluster/operator.token hello world")
        self.create_application()
        self.await_hosts()
        self.await_doctor()
        for host in self.applications():
            host.start("clients", f"/usr/bin/python3 -B {HERE}/clients.py {Path.cwd()}/web.token")
            host.start("lock", f"/usr/bin/tidings lock -token-file={Path.cwd()}/web.token web/{host.name}-lock sleep infinity")

    def applications(self) -> list[Host]:
        return [self.hosts[1], self.hosts[11]]

    def check_applications(self) -> None:
        for host in self.applications():
            done = len(host.log("clients"))
            until("the application makes progress", lambda host=host, done=done: len(host.log("clients")) > done + 2)
            failed = [line for line in host.log("clients") if "failed" in line]
            assert not failed, failed
            host.run("systemctl is-active lock")

    def second_run(self) -> None:
        # A reload would drop both the tag and the token.
        for host in self.hosts.values():
            host.fails("tidings kv get web/key", "key:read")
            host.run("tidings tags -set role=canary; tidings acl set-agent-token -token-file=cluster/operator.token default @web.token")
        before = self.states()
        self.play(self.check_command, changed=set())
        self.play(self.command, changed=set())
        assert self.states() == before
        for host in self.hosts.values():
            assert "role=canary" in host.run(f"tidings members -name={host.name}; tidings kv get web/key")
        self.check_applications()

    def run_after_a_change(self) -> None:
        require_installed = documented("-require-installed")
        self.operate("tidings init -renew -add-server=10.0.0.4 cluster")
        self.add(4, "tidings_bundle=10.0.0.4.bundle")
        self.laptop.fails(require_installed, "host12")
        self.preview()
        self.play(self.command, changed=set(self.hosts))
        until("every member has the bundle", lambda: self.laptop.run(require_installed))
        self.await_hosts()
        self.await_doctor()
        self.check_applications()

    def encrypted_bundles(self) -> None:
        shell(f"""
            mkdir -p repository/cluster; cp cluster/*.bundle repository/cluster; cp tidings.yml repository; echo secret > password
            HOME=$PWD LC_ALL=C.UTF-8 {self.programs}/ansible-vault encrypt --vault-password-file=password repository/cluster/* < /dev/null
        """)
        self.play(self.command.replace("tidings.yml", "repository/tidings.yml --vault-password-file=password"), changed=set())

    def bundles_in_python_notation(self) -> None:
        Path("converted.yml").write_text(documented("hosts: tidings").replace(" | string", ""))
        self.play(self.check_command.replace("tidings.yml", "converted.yml"), changed=set())

    def failures(self) -> None:
        """The play names the cause for an outdated gossip key, a missing bundle, and the bundle of another host."""
        self.operate("tidings keys -rotate")
        self.add(13)
        self.add(14, "tidings_bundle=missing.bundle")
        self.add(15, "tidings_bundle=10.0.0.1.bundle")
        Path("tidings.yml").write_text(documented("hosts: tidings").replace("-wait=2m", "-wait=20s"))
        printed = self.play(self.command, changed={13}, failed=frozenset({13, 14, 15}))
        for number, cause in [(13, "outdated gossip key"), (14, "missing.bundle"), (15, "does not have that address")]:
            assert re.search(rf'fatal: \[10.0.0.{number}\]: FAILED! => {{\s+"changed": false,\s+"msg": ".*{cause}', printed), printed
        self.check_applications()


if __name__ == "__main__":
    package, ansible = (Path(it).absolute() for it in sys.argv[1:])
    enter_sandbox(package)
    test = Playbook(ansible.parent)
    follow(test.first_run, test.second_run, test.run_after_a_change, test.encrypted_bundles, test.bundles_in_python_notation,
           test.failures)
