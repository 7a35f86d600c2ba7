"""Compares the alerts that reach Alertmanager with what clients see, for the whole length of a test.

- When a client keeps failing, a critical alert fires, and one keeps firing until that client works again.
- No alert resolves while things get worse.
- A critical alert needs a failing client, an expired certificate or a blind Prometheus. A warning needs at least a fault.
"""

import contextlib
import threading
import time
from collections.abc import Callable, Iterator

from hosts import Cluster, call, run, until
from prometheus import MINUTE, Alert, Prometheus

# Seconds that the agents need to notice a failure or a recovery. They are not scaled.
AGENT_DELAY = 15
# The slowest critical alerts about failing clients fire after three minutes, plus a scrape and an evaluation.
DEADLINE = 3.5 * MINUTE + AGENT_DELAY
# Long enough for Alertmanager to drop an alert that Prometheus has forgotten.
EXPIRY = 4.5 * MINUTE


class Client:
    """Repeats a request in the background. The alerts of `job` must notice when it keeps failing."""

    def __init__(self, name: str, works: Callable[[], bool], job: str) -> None:
        self.name, self.works, self.job = name, works, job
        self.failing_since: float | None = None
        # When the latest failed request was sent.
        self.last_failure = 0.0
        # Whether a critical alert has fired during the current failure, and since when none has.
        self.was_reported = False
        self.unreported_since: float | None = None
        threading.Thread(target=self.repeat, daemon=True).start()

    def repeat(self) -> None:
        while not threading.Event().wait(0.5):
            start = time.monotonic()
            try:
                works = self.works()
            except OSError as error:
                if isinstance(getattr(error, "reason", error), ConnectionError):
                    # The test is restarting this client's agent.
                    continue
                works = False
            if works:
                self.failing_since = None
            else:
                self.last_failure, self.failing_since = start, self.failing_since or start

    def violation(self, firing: set[Alert]) -> str | None:
        since, is_reported = self.failing_since, any(it.is_critical and it.job == self.job for it in firing)
        if since is None or is_reported:
            self.was_reported, self.unreported_since = since is not None, None
            return None
        self.unreported_since = self.unreported_since or time.monotonic()
        if self.was_reported:
            is_late = self.last_failure > self.unreported_since + 5
            return f"the last critical alert resolved, but {self.name} still fail" if is_late else None
        return f"{self.name} keep failing, and no critical alert fires" if self.last_failure > since + DEADLINE else None


class Monitor:
    def __init__(self, site: Cluster, client_ip: str) -> None:
        self.site, self.prometheus = site, Prometheus(site)
        self.firing = self.prometheus.alertmanager.firing
        self.clients: list[Client] = []
        self.violations: list[str] = []
        self.jobs = {"tidings"}
        # What has happened since the cluster was last healthy.
        self.has_fault = self.has_outage = False
        self.must_keep_firing: set[Alert] = set()
        self.watch_store(client_ip)
        threading.Thread(target=self.compare, daemon=True).start()
        self.await_quiet()

    def watch(self, name: str, works: Callable[[], bool], job: str = "tidings") -> None:
        self.clients.append(Client(name, works, job))

    def watch_store(self, ip: str, job: str = "tidings") -> None:
        """Uses the operator's token, which warms no cache. After a replacement, the host may still have an earlier one."""
        tokens: dict[str, None] = {}

        def works() -> bool:
            with contextlib.suppress(FileNotFoundError):
                tokens[(self.site.folder / "cluster" / "operator.token").read_text().strip()] = None
            statuses = (call("GET", f"{ip}:8500/v1/kv/hello", None, {"X-Consul-Token": it})[0] for it in reversed(tokens))
            return next((it for it in statuses if it != 403), 403) in (200, 404)

        self.watch(f"KV requests on {ip}", works, job)

    def has_expired_certificate(self) -> bool:
        """New connections then fail, although those of the watched clients may last for a while."""
        files = self.site.folder.glob("n*/config/setup/*cert-and-key.pem")
        return any("will expire" in run(self.site, "openssl", "x509", "-checkend", "0", "-in", str(it), check=False).stdout for it in files)

    def compare(self) -> None:
        before: set[Alert] = set()
        timeline: set[str] = set()
        while not threading.Event().wait(0.1):
            firing, now = self.firing(), time.monotonic()
            # A request that fails once, as in an election, excuses no alert.
            self.has_outage |= any(now - (it.failing_since or now) > MINUTE / 2 for it in self.clients)
            found = [it.violation(firing) for it in self.clients]
            found += [f"{it} resolved when things got worse" for it in self.must_keep_firing - firing]
            for alert in firing - before:
                self.has_outage |= alert.name == "TidingsCertificateExpired" and self.has_expired_certificate()
                if alert.job not in self.jobs | {""}:
                    found.append(f"{alert} fired for another job")
                elif not (self.has_outage or (self.has_fault and not alert.is_critical)):
                    found.append(f"{alert} fired, but clients are working")
            self.violations += [it for it in found if it and it not in self.violations]
            current = {*map(str, firing), *(f"{it.name} fail" for it in self.clients if it.failing_since), *self.violations}
            for change, events in ("begins", current - timeline), ("ends", timeline - current):
                for event in sorted(events):
                    print(f"  {time.strftime('%T')} {change}: {event}", flush=True)
            before, timeline = firing, current

    def check(self) -> None:
        assert not self.violations, self.violations
        assert self.prometheus.process.poll() is None and "Evaluating rule failed" not in self.site.log("prometheus")

    def observe(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            self.check()
            time.sleep(0.2)

    def await_state(self, what: str, is_reached: Callable[[], object], seconds: float) -> None:
        end = time.monotonic() + seconds
        while not is_reached():
            assert time.monotonic() < end, f"not within {seconds:.0f} s: {what} (firing: {self.firing()})"
            self.observe(0.2)

    def await_alerts(self, *names: str, minutes: float) -> None:
        """`minutes` is the delay that the manual states."""
        self.await_state(f"{names} fire", lambda: set(names) <= {it.name for it in self.firing()}, (minutes + 1) * MINUTE + AGENT_DELAY)

    def hold_outage(self) -> None:
        """Lets an outage last until it is reported."""
        until("a client fails", lambda: any(it.failing_since for it in self.clients))
        failing = [it for it in self.clients if it.failing_since]
        self.await_state("the outage is reported", lambda: all(it.was_reported or not it.failing_since for it in failing)
                         and any(it.was_reported for it in failing), DEADLINE + 60)
        if any(it.was_reported and it.job == "tidings" for it in failing):
            self.await_state("the dashboard is red", lambda: "red" in self.prometheus.dashboard().values(), MINUTE)

    def assert_blind(self) -> None:
        self.has_outage = True
        self.await_alerts("TidingsClusterUnreachable", minutes=2)
        self.await_state("the graphs end", lambda: not any(self.prometheus.graphs().values()), MINUTE)
        colors = self.prometheus.dashboard()
        assert set(colors.values()) == {"red"}, colors

    @contextlib.contextmanager
    def getting_worse(self, seconds: float = MINUTE) -> Iterator[None]:
        """No alert may resolve during the block, or for `seconds` after it."""
        self.must_keep_firing = self.firing()
        assert self.must_keep_firing
        yield
        self.observe(seconds)
        self.must_keep_firing = set()

    def restart_prometheus(self) -> None:
        """Warnings may start their delay again, but must return."""
        before = self.firing()
        with self.getting_worse(EXPIRY):
            self.must_keep_firing = {it for it in before if it.is_critical}
            self.prometheus.restart()
        self.await_state(f"{before} fire again", lambda: before <= self.firing(), 6 * MINUTE)

    def await_quiet(self) -> None:
        """Call this when the cluster is healthy. A pending alert would fire if the test lasted longer, so it counts too."""
        query, start = self.prometheus.query, time.time()
        scraped = f'count(timestamp(tidings_serf_members{{job="tidings"}}) > {start}) == count(up{{job="tidings"}})'
        self.await_state("all servers are scraped", lambda: query(scraped), MINUTE + AGENT_DELAY)
        self.observe(MINUTE / 4)
        try:
            self.await_state("all alerts resolve", lambda: not (self.firing() or query("ALERTS") or any(it.failing_since for it in self.clients)),
                             6 * MINUTE + AGENT_DELAY)
        except AssertionError as error:
            error.add_note(str(query("ALERTS")))
            raise
        self.await_state("the dashboard is green", lambda: set(self.prometheus.dashboard().values()) == {"green"}, 60)
        self.has_fault = self.has_outage = False
