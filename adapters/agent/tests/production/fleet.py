"""What the scripts of `.ci/long automation` share: hosts with real systemd, and the checks that they work."""

import json
import os
import re
import shutil
import tempfile
import time
from collections.abc import Callable, Iterable
from pathlib import Path

import guide
from guide import Host, Machine, install, until

SERVERS, CLIENTS = (1, 2, 3), (11, 12)


def documented(text: str) -> str:
    """The code block in automation.md that contains this text."""
    return guide.documented(text, "automation.md", language=r"\w+")


def enter_sandbox(package: Path) -> None:
    """Moves to a new working directory. New hosts install its `tidings.deb`."""
    assert os.getpid() == 1, "run this with `.ci/long`"
    os.chdir(tempfile.mkdtemp(prefix="tidings-automation-", dir="/tmp"))
    shutil.copy(package, "tidings.deb")
    os.environ["PATH"] = "/usr/sbin:/usr/bin:/sbin:/bin"
    print(f"The logs are in {os.getcwd()}", flush=True)
    install({}, None)


def follow(*steps: Callable[[], None]) -> None:
    for step in steps:
        start = time.monotonic()
        step()
        print(f"ok: {step.__name__} ({time.monotonic() - start:.0f} s)", flush=True)


def shut_down(host: Host, image: str) -> None:
    """Stops the host, and saves all that it can write as an image. `/run/upper` has its changes to `/usr`."""
    host.run(f"""
        systemctl stop tidings
        tar -cf {image}.tar -C / --exclude={{etc/hosts,etc/machine-id,var/log/systemd.log}} etc var run/upper
    """)
    host.lose()


class BootedHost(Host):
    def __init__(self, number: int, image: str) -> None:
        """Creates a host from an image. Its units wait for `boot`."""
        shutil.rmtree(f"host{number}", ignore_errors=True)
        Machine.__init__(self, number)
        self.run(f"""
            tar -xf {image}.tar -C /
            mkdir /run/work
            mount -t overlay -o lowerdir=/usr,upperdir=/run/upper,workdir=/run/work none /usr
            systemctl daemon-reload
        """)

    def boot(self, *targets: str) -> None:
        """Starts the enabled units."""
        self.run(f"systemctl start multi-user.target {' '.join(targets)}")


class Fleet:
    """The operator's machine, and three servers and two clients that have only the package so far."""

    def __init__(self) -> None:
        self.laptop = Host(100)
        self.hosts = {number: Host(number) for number in SERVERS + CLIENTS}
        self.writes = 0

    def init(self, flags: str = "") -> None:
        self.laptop.run(f"tidings init -servers=10.0.0.1,10.0.0.2,10.0.0.3 {flags} cluster")

    def operate(self, script: str) -> str:
        return self.laptop.run(f"source cluster/operator.env\n{script}")

    def bundle(self, host: Host, directory: str = "cluster") -> str:
        own = f"{directory}/{host.ip}.bundle"
        return own if Path(own).exists() else f"{directory}/client.bundle"

    def install_bundles(self) -> None:
        for host in self.hosts.values():
            host.run(f"tidings setup {self.bundle(host)}")

    def create_application(self) -> None:
        """Issues `web.token` from the store, and registers one instance of `web`."""
        until("the store is complete", lambda: "can lose 1 of" in self.operate("tidings store status"))
        self.operate("""
            tidings acl policy create -name=web -rules='key_prefix "web/" { policy = "write" } session_prefix "" { policy = "write" }'
            tidings acl token create -service-identity=web -policy-name=web | awk '/^SecretID/ { print $2 }' > web.token
        """)
        until("web is registered", lambda: self.hosts[11].run("tidings register -token-file=web.token -name=web -port=80"))

    def check_host(self, host: Host) -> None:
        """Uses keys, a lock and both kinds of lookup on one host, without any retry."""
        self.writes += 1
        printed = host.run(f"""
            export TIDINGS_HTTP_TOKEN_FILE=web.token
            tidings kv put web/key {self.writes} > /dev/null
            tidings kv get web/key
            tidings lock -timeout=10s web/lock echo locked | grep -x locked
            PYTHONPATH={guide.HERE.parent}/acl python3 -B -c 'import hosts; print(*hosts.instances("127.0.0.1", ""))'
        """)
        assert printed.splitlines() == [str(self.writes), "locked", "1 1"], f"{host.name}: {printed}"

    def await_hosts(self, hosts: Iterable[Host] | None = None) -> None:
        for host in hosts or self.hosts.values():
            until(f"{host.name} serves keys, locks and lookups", lambda host=host: self.check_host(host) is None)

    def await_doctor(self) -> None:
        until("doctor finds nothing", lambda: "No problems found" in self.operate("tidings doctor"))

    def secrets(self) -> list[str]:
        """The gossip key, and a line from each private key in the bundles."""
        bundles = [it.read_text() for it in Path("cluster").glob("*.bundle")]
        keys = [key for it in bundles for key in re.findall(r"PRIVATE KEY-----\\n[^\\]+\\n([^\\]{40})", it)]
        assert len(keys) >= len(bundles)
        return [json.loads(bundles[0])["content"]["gossip_key"], *keys]
