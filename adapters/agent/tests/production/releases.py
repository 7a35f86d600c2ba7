"""Bundles and directories pass between this version and 0.6.0. `.ci/long automation` runs this.

Usage: releases.py PATH_TO_PACKAGE PATH_TO_RELEASED_PROGRAM
"""

import sys
from pathlib import Path

from fleet import Fleet, enter_sandbox, follow
from guide import Host, shell, until

CONFIGURATION = "find /etc/tidings -type f -exec sha256sum {} + | sort"


def upgrade(host: Host) -> None:
    assert "-wait" not in host.run("tidings setup -help"), f"{host.name} does not have 0.6.0"
    host.run("dpkg --force-depends --install new.deb; systemctl try-restart tidings")


def offer(host: Host, bundle: str) -> bool:
    """Whether a host with 0.6.0 installs the bundle. If not, it must ask for an upgrade, and change nothing."""
    before = host.run(CONFIGURATION)
    printed = host.run(f"tidings setup {bundle} || echo rejected")
    is_installed = not printed.endswith("rejected\n")
    assert is_installed or ("Upgrade Tidings" in printed and host.run(CONFIGURATION) == before), printed
    print(f"0.6.0 on {host.name} {'installs' if is_installed else 'asks for an upgrade for'} {bundle}", flush=True)
    return is_installed


class Releases(Fleet):
    """All hosts start with 0.6.0. One server and one client keep it for as long as they can."""

    def __init__(self) -> None:
        super().__init__()
        self.outdated = [self.hosts[3], self.hosts[12]]
        self.init()
        self.install_bundles()
        self.create_application()
        self.await_hosts()

    def upgrade_agent(self, host: Host) -> None:
        upgrade(host)
        assert host.run("readlink /proc/$(systemctl show --value --property=MainPID tidings)/exe") == "/usr/bin/tidings\n"
        until("the store is complete", lambda: "can lose 1 of" in host.run("tidings store status"))

    def old_bundles_on_new_hosts(self) -> None:
        for number in (1, 2, 11):
            self.upgrade_agent(self.hosts[number])
        self.await_hosts()
        self.hosts[13] = Host(13)
        upgrade(self.hosts[13])
        for number in (1, 2, 11, 13):
            host = self.hosts[number]
            host.run(f"tidings setup -wait=1m {self.bundle(host)}")
            assert host.run(f"tidings setup {self.bundle(host)}").startswith("Already installed")
        self.await_hosts()

    def old_init_changes_new_hosts(self) -> None:
        self.operate("tidings init -renew cluster")
        self.install_bundles()
        self.await_hosts()

    def new_init_reads_the_old_directory(self) -> None:
        upgrade(self.laptop)
        printed = self.operate("tidings init -update cluster")
        assert "Nothing has changed" in printed, printed
        # The hosts must still recognize the bundles that the new version has written again.
        for host in self.hosts.values():
            assert host.run(f"tidings setup {self.bundle(host)}").startswith("Already installed")
        self.operate("tidings init -update -require-installed cluster")

    def bundles_of_a_new_cluster(self) -> None:
        self.laptop.run("tidings init -servers=10.0.0.31 other")
        for host in [Host(31), Host(32)]:
            if offer(host, self.bundle(host, "other")):
                until("the new cluster works", lambda host=host: host.run("tidings kv put -token-file=other/operator.token a b"))
            host.lose()

    def new_init_changes_old_hosts(self) -> None:
        self.operate("tidings init -renew cluster")
        for host in self.hosts.values():
            if host not in self.outdated:
                host.run(f"tidings setup -wait=1m {self.bundle(host)}")
        for host in self.outdated:
            offer(host, self.bundle(host))
        # A restart makes new connections, between hosts with old and with new certificates.
        for host in self.outdated:
            host.run("systemctl restart tidings")
        self.await_hosts()
        for host in self.outdated:
            self.upgrade_agent(host)
            host.run(f"tidings setup -wait=1m {self.bundle(host)}")
        self.await_hosts()
        until("every member has the bundle", lambda: self.operate("tidings init -update -require-installed cluster"))
        self.await_doctor()


if __name__ == "__main__":
    package, released = (Path(it).resolve() for it in sys.argv[1:])
    enter_sandbox(package)
    shell(f"""
        mv tidings.deb new.deb
        dpkg-deb --raw-extract new.deb released
        strip -o released/usr/bin/tidings {released}
        dpkg-deb -Znone --build released tidings.deb
    """)
    test = Releases()
    follow(test.old_bundles_on_new_hosts, test.old_init_changes_new_hosts, test.new_init_reads_the_old_directory,
           test.bundles_of_a_new_cluster, test.new_init_changes_old_hosts)
