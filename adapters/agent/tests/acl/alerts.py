"""Faults that `outages.py` and `procedures.py` do not cause, or end too soon for an alert. Most of them blind Prometheus.

Usage: alerts.py PATH_TO_TIDINGS bundles [DRILL...]
"""

import json
import re
import sys
import time

from expiry import shorten
from hosts import cluster, instances, until
from prometheus import MINUTE
from secured import DNS_TOKEN, Host, SecuredCluster


def shorten_certificates(it: SecuredCluster, hosts: list[Host], seconds: float, prefix: str = "*") -> None:
    """Installs certificates that are about to expire, by default both for the store and for HTTPS."""
    end = time.monotonic() + seconds
    for host in hosts:
        for file in (host.etc / "setup").glob(f"{prefix}cert-and-key.pem"):
            shorten(file, it.site.folder / "cluster" / "ca-key.pem", end - time.monotonic())
        host.run("systemctl reload")


def revive(it: SecuredCluster, *hosts: Host) -> None:
    for host in hosts:
        host.start()
        it.hosts.append(host)


def healthy_cluster(it: SecuredCluster) -> None:
    """Ordinary work causes no alert, and every query of the dashboard has data."""
    for host in it.servers:
        host.run("tidings kv put hello world; tidings kv get hello")
    it.monitor.observe(6 * MINUTE)
    graphs = it.monitor.prometheus.graphs()
    assert all(graphs.values()), [name for name, has_data in graphs.items() if not has_data]


def one_failure_after_another(it: SecuredCluster) -> None:
    leader = it.reader.call("GET", "status/leader", "")[1].split(":")[0]
    servers = sorted(it.servers, key=lambda host: host.ip != leader)
    it.lose(servers[0])
    it.monitor.await_alerts("TidingsMemberFailed", "TidingsStoreDegraded", "TidingsAgentUnreachable", minutes=5)
    it.monitor.observe(2 * MINUTE)
    assert not it.monitor.has_outage
    with it.monitor.getting_worse():
        it.lose(servers[1])
        it.monitor.hold_outage()
    with it.monitor.getting_worse():
        it.lose(servers[2])
        it.monitor.assert_blind()
    with it.monitor.getting_worse():
        it.monitor.prometheus.update(lambda _: "scrape_configs:\n")
        it.monitor.await_alerts("TidingsJobMissing", minutes=6)
    it.monitor.prometheus.update()
    revive(it, *servers)


def targets_vanish_during_an_outage(it: SecuredCluster) -> None:
    lost = it.servers[1:]
    it.lose(*lost)
    it.monitor.hold_outage()
    it.monitor.await_alerts("TidingsAgentUnreachable", minutes=5)
    with it.monitor.getting_worse(2 * MINUTE):
        it.monitor.prometheus.update(lambda job: re.sub(r"targets: .*", "targets: []", job))
        it.monitor.assert_blind()
    revive(it, *lost)
    it.monitor.prometheus.update()


def token_replaced_during_an_outage(it: SecuredCluster) -> None:
    lost = it.servers[1:]
    it.lose(*lost)
    it.monitor.hold_outage()
    with it.monitor.getting_worse():
        it.reader.run("tidings init -offline -replace-tokens cluster")
        for host in it.hosts:
            host.setup()
        it.monitor.assert_blind()
    revive(it, *lost)
    it.deploy_bundles()


def certificates_expire(it: SecuredCluster) -> None:
    it.monitor.has_fault = True
    shorten_certificates(it, it.hosts, 11 * MINUTE + 15)
    it.monitor.await_alerts("TidingsCertificateExpiring", "TidingsStoreCertificateExpiring", minutes=10)
    with it.monitor.getting_worse():
        it.monitor.hold_outage()
    # Only a new connection notices the expiry.
    it.monitor.restart_prometheus()
    it.monitor.assert_blind()
    it.deploy_bundles("tidings init -renew -offline cluster")


def https_certificates_expire(it: SecuredCluster) -> None:
    """Prometheus is the only client that notices."""
    shorten_certificates(it, it.servers, 5, "https-")
    it.monitor.await_alerts("TidingsCertificateExpired", minutes=1)
    it.monitor.restart_prometheus()
    it.monitor.assert_blind()
    assert not any(client.failing_since for client in it.monitor.clients)
    assert not [alert for alert in it.monitor.firing() if alert.name.startswith("TidingsStore")]
    it.deploy_bundles("tidings init -renew-https -offline cluster")


def store_fills_up(it: SecuredCluster) -> None:
    def write(key: str) -> bool:
        return it.reader.call("PUT", f"kv/full/{key}", it.secret(), "x" * 20_000)[0] == 200

    for host in it.servers:
        host.run("echo 'store_quota = 1000000' > /etc/tidings/quota.hcl; systemctl stop")
        host.start()
        it.await_redundancy()
    assert not all(write(str(number)) for number in range(100))
    is_full = True
    it.monitor.watch("KV writes", lambda: not is_full or write("more"))
    it.monitor.hold_outage()
    it.reader.run("tidings kv delete -recurse full/")
    is_full = False


def a_client_that_is_not_scraped_fails(it: SecuredCluster) -> None:
    """Only the servers can tell Prometheus, whose job is the one from `init`."""
    it.owner.configure("d0500000-0000-4000-8000-000000000000")
    is_watched = True
    it.monitor.watch("lookups on a client", lambda: not is_watched or -1 not in instances(it.owner.ip, it.web_token))
    it.owner.run("systemctl reload")
    it.monitor.hold_outage()
    it.monitor.await_alerts("TidingsMembersFailing", minutes=3)
    with it.monitor.getting_worse():
        it.lose(it.owner)
    it.owner.configure(DNS_TOKEN)
    revive(it, it.owner)
    is_watched = False


def a_client_misses_a_renewal(it: SecuredCluster) -> None:
    it.monitor.has_fault = True
    shorten_certificates(it, [it.owner], 3600)
    it.monitor.await_alerts("TidingsMembersExpiring", minutes=10)
    it.deploy_bundles("tidings init -renew -offline cluster")


def a_client_dies_during_an_outage(it: SecuredCluster) -> None:
    """Once the store is back, the dead client is only a warning."""
    lost = it.servers[1:]
    it.lose(*lost)
    it.monitor.hold_outage()
    it.monitor.await_alerts("TidingsMembersFailing", minutes=3)
    it.lose(it.owner)
    revive(it, *lost)
    it.monitor.await_state("no alert is critical", lambda: not any(alert.is_critical for alert in it.monitor.firing()), 6 * MINUTE)
    revive(it, it.owner)


def faults_of_one_client(it: SecuredCluster) -> None:
    """Adds a job that scrapes every agent. The job stays, so this drill must be the last."""
    job = {"job_name": "production", "authorization": {"credentials_file": "tidings-token"},
           "static_configs": [{"targets": [f"{host.ip}:8500" for host in it.hosts]}]}
    it.monitor.jobs.add("production")
    it.monitor.prometheus.more_jobs = f"  - {{scrape_interval: 15s, {json.dumps(job)[1:]}\n"
    it.monitor.prometheus.update()
    it.monitor.watch_store(it.owner.ip, "production")
    it.monitor.watch("lookups on another client", lambda: -1 not in instances(it.owner.ip, it.web_token), "production")
    until("all agents are scraped", lambda: len(it.monitor.prometheus.query('up{job="production"} == 1')) == len(it.hosts))

    it.owner.configure("d0500000-0000-4000-8000-000000000000")
    it.owner.run("systemctl reload")
    it.monitor.hold_outage()
    it.owner.configure(DNS_TOKEN)
    it.owner.run("systemctl reload")
    it.await_health()

    shorten_certificates(it, [it.owner], 5)
    it.monitor.hold_outage()
    it.monitor.await_alerts("TidingsCertificateExpired", "TidingsRequestsFailing", minutes=5)
    it.deploy_bundles("tidings init -renew -offline cluster")


DRILLS = [healthy_cluster, one_failure_after_another, targets_vanish_during_an_outage, token_replaced_during_an_outage,
          certificates_expire, https_certificates_expire, store_fills_up, a_client_that_is_not_scraped_fails,
          a_client_misses_a_renewal, a_client_dies_during_an_outage, faults_of_one_client]

with cluster(sys.argv[1], None) as site:
    secured = SecuredCluster(site)
    for drill in [globals()[name] for name in sys.argv[3:]] or DRILLS:
        start = time.monotonic()
        drill(secured)
        secured.await_health()
        print(f"{drill.__name__}: {time.monotonic() - start:.0f} s", flush=True)
