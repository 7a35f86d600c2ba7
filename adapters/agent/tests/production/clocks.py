"""Moves all clocks of a cluster from `init` nine years ahead. `.ci/long automation` runs this.

Usage: clocks.py PATH_TO_PACKAGE [--one-year]

libfaketime moves the wall clock of the agents and of every command, and leaves the monotonic clock alone.
With `--one-year`, the certificates last a year, and the same steps must fail. That shows that the test can see an expiry.
"""

import sys
import time
from email.utils import parsedate_to_datetime
from pathlib import Path

from fleet import SERVERS, BootedHost, Fleet, enter_sandbox, follow, shut_down
from guide import Host, until

DAYS = 9 * 365 + 3
(LIBRARY,) = Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1")
VARIABLES = [f"LD_PRELOAD={LIBRARY}", "FAKETIME_TIMESTAMP_FILE=/etc/clock", "FAKETIME_CACHE_DURATION=1",
             "FAKETIME_DONT_FAKE_MONOTONIC=1", "NO_FAKE_STAT=1"]


def agent_time(host: Host) -> float:
    """The time that the agent itself sees."""
    script = "import urllib.request as it; print(it.urlopen('http://127.0.0.1:8500/v1/catalog/nodes').headers['Date'])"
    return parsedate_to_datetime(host.run(f'python3 -c "{script}"')).timestamp()


class Clocks(Fleet):
    def __init__(self, flags: str) -> None:
        super().__init__()
        self.set_clocks("+0")
        for host in [self.laptop, *self.hosts.values()]:
            host.write("etc/systemd/system/tidings.service.d/clock.conf", f"[Service]\nEnvironment={' '.join(VARIABLES)}\n")
            host.run("systemctl daemon-reload")
            host.enter += VARIABLES
        self.init(flags)
        self.install_bundles()
        self.create_application()
        self.await_hosts()
        self.await_doctor()
        self.operate("tidings kv put old value")

    def set_clocks(self, offset: str) -> None:
        for host in [self.laptop, *self.hosts.values()]:
            host.write("etc/clock.new", f"{offset}\n")
            Path(host.name, "etc/clock.new").replace(Path(host.name, "etc/clock"))

    def check_clocks(self) -> None:
        for host in self.hosts.values():
            assert agent_time(host) - time.time() > (DAYS - 1) * 86400, f"the agent of {host.name} has the real time"

    def nine_years_pass(self) -> None:
        self.set_clocks(f"+{DAYS}d")
        time.sleep(2)
        self.check_clocks()
        # Long enough for the agents' periodic work to see the new time.
        end = time.monotonic() + 70
        while time.monotonic() < end:
            for host in self.hosts.values():
                self.check_host(host)

    def hosts_reboot(self) -> None:
        """Open connections outlive their certificates, so only new ones prove that the certificates are valid."""
        for host in self.hosts.values():
            shut_down(host, host.name)
        for number in self.hosts:
            host = self.hosts[number] = BootedHost(number, f"host{number}")
            host.enter += VARIABLES
            host.boot()
        self.laptop.run("ip neighbor flush all")
        self.await_hosts()
        self.check_clocks()
        assert self.hosts[12].run("tidings kv get -token-file=cluster/operator.token old") == "value\n"

    def https_is_renewed(self) -> None:
        def read(number: int) -> str:
            return f"source cluster/operator.env; tidings kv get -http-addr=https://10.0.0.{number}:8501 old"

        for number in SERVERS:
            self.laptop.fails(f"({read(number)})", "expired")
        self.laptop.fails("tidings init -renew-https cluster", "-offline")
        self.laptop.run("tidings init -renew-https -offline cluster")
        for number in SERVERS:
            host = self.hosts[number]
            host.run(f"tidings setup -wait=1m {self.bundle(host)}")
            assert self.laptop.run(read(number)) == "value\n"
        for host in self.hosts.values():
            self.check_host(host)
        until("no client needs a new bundle", lambda: self.laptop.run("tidings init -update -require-installed cluster"))
        self.await_doctor()

    def short_certificates_fail(self) -> None:
        try:
            follow(self.nine_years_pass, self.hosts_reboot)
        except (AssertionError, TimeoutError) as error:
            print(f"Failed as expected: {error}", flush=True)
        else:
            raise AssertionError("the test passes with expired certificates")
        self.check_clocks()
        self.hosts[1].fails("tidings doctor", "expired")


if __name__ == "__main__":
    enter_sandbox(Path(sys.argv[1]).resolve())
    if sys.argv[2:] == ["--one-year"]:
        follow(Clocks("-cert-days=365").short_certificates_fail)
    else:
        test = Clocks("")
        follow(test.nine_years_pass, test.hosts_reboot, test.https_is_renewed)
