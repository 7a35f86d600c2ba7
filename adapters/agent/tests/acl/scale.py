"""Usage: scale.py TIDINGS

Measures what 50,000 tokens cost a client agent, and what a cached token adds to a lookup. Needs `wrk`, a release build
and an idle machine. Run it with `isolated` from `.ci/long`.
"""

import http.client
import json
import re
import statistics
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from hosts import ROOT, Agent, cluster, run, until


def private_mib(agent: Agent) -> float:
    status = Path(f"/proc/{agent.process.pid}/status").read_text()
    return round(int(re.findall(r"RssAnon:\s*(\d+)", status)[0]) / 1024, 1)


def cpu_ticks(agent: Agent) -> int:
    return sum(map(int, Path(f"/proc/{agent.process.pid}/stat").read_text().split()[13:15]))


def create_tokens(agent: Agent, count: int) -> list[str]:
    connection, secrets = http.client.HTTPConnection(agent.address), []
    for _ in range(count):
        connection.request("PUT", "/v1/acl/token", b'{"Policies": [{"Name": "lookup"}]}', {"X-Consul-Token": ROOT})
        secrets.append(json.load(connection.getresponse())["SecretID"])
    return secrets


def main(tidings: str) -> None:
    with cluster(tidings, None) as site:
        server = Agent(site, tidings).ready()
        client = Agent(site, tidings, retry_join=[server.ip]).ready()
        without_acls = Agent(site, tidings, retry_join=[server.ip], acl={"enabled": False})
        rules = 'node_prefix "" { policy = "read" }\nservice_prefix "" { policy = "read" }'
        server.ok("PUT", "acl/policy", {"Name": "lookup", "Rules": rules})
        for number in range(10):
            server.ok("PUT", "agent/service/register", {"Name": "web", "ID": f"web{number}"})
        until("all agents have joined", lambda: len(without_acls.call("GET", "health/service/web")[1]) == 10)

        def report(step: str) -> None:
            print(f"{step}: client {private_mib(client)} MiB, server {private_mib(server)} MiB", flush=True)

        report("No tokens")
        started = time.monotonic()
        with ThreadPoolExecutor(4) as pool:
            secrets = sum(pool.map(create_tokens, [server] * 4, [12_500] * 4), [])
        report(f"50,000 tokens, created in {time.monotonic() - started:.0f} s")
        assert all(len(client.call("GET", "health/service/web", token=it)[1]) == 10 for it in secrets[:1000])
        report("1,000 of them in use")

        def cost(agent: Agent) -> float:
            url, before = f"http://{agent.address}/v1/health/service/web", cpu_ticks(agent)
            output = run(site, "wrk", "-t1", "-c16", "-d2", "-H", f"X-Consul-Token: {secrets[0]}", url).stdout
            assert "Non-2xx" not in output, output
            return (cpu_ticks(agent) - before) / int(re.findall(r"(\d+) requests in", output)[0])

        # Both agents run at once, because the speed of a shared machine drifts by more than their difference.
        with ThreadPoolExecutor(2) as pool:
            ratios = [on / off for on, off in (pool.map(cost, [client, without_acls]) for _ in range(61))]
        print("CPU time per lookup, relative to no ACLs (quartiles):", [round(it, 3) for it in statistics.quantiles(ratios)])
        assert len(client.ok("GET", "acl/tokens")) == 50_002
        report("After listing all tokens")


if __name__ == "__main__":
    main(sys.argv[1])
