"""A real Prometheus with the job from `tidings init` and the packaged rules, and a stand-in for Alertmanager.

Every duration in the job, the rules and Prometheus' defaults is divided by TIDINGS_ALERT_SPEEDUP. Set it to 1 to use them unchanged.
TIDINGS_MONITORING_DIR names a directory with another `alerts.yml` and `dashboard.json`.
"""

import datetime
import http.server
import json
import os
import re
import shutil
import signal
import threading
import time
import urllib.parse
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

from hosts import Cluster, call, until

PACKAGED = Path(os.environ.get("TIDINGS_MONITORING_DIR", Path(__file__).resolve().parents[2] / "packaging" / "monitoring"))
PANELS = json.loads((PACKAGED / "dashboard.json").read_text())["panels"]
# The agents keep their timing, so with a higher value an ordinary election would look like an outage.
SPEEDUP = int(os.environ.get("TIDINGS_ALERT_SPEEDUP", "5"))
MINUTE = 60 / SPEEDUP
ADDRESS = "127.0.0.1:9090"
DEFAULTS = {"query.lookback-delta": "5m", "rules.alert.resend-delay": "1m", "rules.alert.for-grace-period": "10m",
            "rules.alert.for-outage-tolerance": "1h"}
# These jobs have similar names, and must never cause an alert. Nothing listens on the second one's port.
OTHER_JOBS = f"""\
  - {{job_name: tidings-prometheus, scrape_interval: 15s, static_configs: [targets: ["{ADDRESS}"]]}}
  - {{job_name: tidings-hosts, scrape_interval: 15s, static_configs: [targets: ["127.0.0.1:9100"]]}}
"""
SETTINGS = """\
global: {evaluation_interval: 15s}
rule_files: [alerts.yml]
alerting: {alertmanagers: [static_configs: [targets: ["127.0.0.1:9093"]]]}
"""


def scaled(text: str) -> str:
    """Shortens the durations in ranges, offsets and settings, and the seconds by which a rate is multiplied."""
    def duration(match: re.Match[str]) -> str:
        seconds = int(match[2]) * {"s": 1, "m": 60, "h": 3600, "d": 86400}[match[3]]
        return f"{match[1]}{seconds * 1000 // SPEEDUP}ms"

    text = re.sub(r"(\[|offset |for: |interval: |=)(\d+)([smhd])\b", duration, text)
    return re.sub(r"(\]\)+ \* )(\d+)", lambda match: f"{match[1]}{int(match[2]) / SPEEDUP}", text)


class Alert(NamedTuple):
    name: str
    job: str
    is_critical: bool
    # The values of the remaining labels.
    subject: str

    def __repr__(self) -> str:
        return f"{self.name}({self.job} {self.subject}".strip() + ")"


class Alertmanager(http.server.HTTPServer):
    """Like the real one, it considers an alert resolved when Prometheus says so, or stops repeating it."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            for alert in json.loads(self.rfile.read(int(self.headers["Content-Length"]))):
                labels = alert["labels"]
                key = Alert(labels.pop("alertname"), labels.pop("job", ""), labels.pop("severity") == "critical", " ".join(labels.values()))
                self.server.ends[key] = datetime.datetime.fromisoformat(alert["endsAt"]).timestamp()
            self.send_response(200)
            self.end_headers()

        def log_message(self, *_: object) -> None:
            pass

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 9093), self.Handler)
        self.ends: dict[Alert, float] = {}
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def firing(self) -> set[Alert]:
        return {alert for alert, end in self.ends.copy().items() if end > time.time()}


class Prometheus:
    def __init__(self, site: Cluster) -> None:
        self.site, self.folder = site, site.folder / "prometheus"
        self.alertmanager = Alertmanager()
        # Entries of `scrape_configs` besides the job from `init`.
        self.more_jobs = ""
        self.copy_files()
        (self.folder / "alerts.yml").write_text(scaled((PACKAGED / "alerts.yml").read_text()))
        self.start()

    def copy_files(self, edit: Callable[[str], str] = str) -> None:
        shutil.copytree(self.site.folder / "cluster" / "prometheus", self.folder, dirs_exist_ok=True)
        job = edit((self.folder / "tidings.yml").read_text())
        (self.folder / "prometheus.yml").write_text(scaled(SETTINGS + job + OTHER_JOBS + self.more_jobs))

    def update(self, edit: Callable[[str], str] = str) -> None:
        """Installs what `init` has written, as the manual asks after a change. `edit` changes the text of the job."""
        self.copy_files(edit)
        self.process.send_signal(signal.SIGHUP)

    def start(self) -> None:
        flags = [f"--config.file={self.folder}/prometheus.yml", f"--storage.tsdb.path={self.folder}/data", f"--web.listen-address={ADDRESS}"]
        self.process = self.site.spawn("prometheus", ["prometheus", *flags, *(scaled(f"--{name}={it}") for name, it in DEFAULTS.items())])
        until("Prometheus is ready", lambda: call("GET", f"{ADDRESS}/-/ready")[0] == 200)

    def restart(self) -> None:
        self.process.terminate()
        self.process.wait(60)
        self.start()

    def query(self, expression: str) -> list[Any]:
        status, response = call("GET", f"{ADDRESS}/api/v1/query?query={urllib.parse.quote(expression)}")
        assert status == 200, (expression, response)
        return response["data"]["result"]

    def values(self, target: dict[str, str]) -> list[float]:
        """The result of one of the dashboard's queries."""
        expression = target["expr"].replace("$job", "tidings").replace("$instance", ".*")
        return [float(it["value"][1]) for it in self.query(expression.replace("[$__rate_interval]", scaled("[1m]")))]

    def graphs(self) -> dict[str, bool]:
        """Whether each query of the dashboard's graphs has data."""
        return {f"{panel['title']}: {it['legendFormat']}": bool(self.values(it))
                for panel in PANELS if panel["type"] != "stat" for it in panel["targets"]}

    def dashboard(self) -> dict[str, str]:
        """The color of each number on the dashboard. Without data, Grafana uses the first threshold."""
        colors = {}
        for panel in PANELS:
            if panel["type"] == "stat":
                values = self.values(panel["targets"][0])
                first, *steps = panel["fieldConfig"]["defaults"]["thresholds"]["steps"]
                colors[panel["title"]] = [first, *(it for it in steps if values and values[0] >= it["value"])][-1]["color"]
        return colors
