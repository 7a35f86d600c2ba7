"""Follows docs/kubernetes.md against a real control plane. `.ci/long kubernetes` runs this in new namespaces.

Usage: install.py PATH_TO_TIDINGS [RELEASED_TIDINGS RELEASED_MANIFESTS]

With a release, the script installs that release first and tests the upgrade and the rollback.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from http.client import HTTPConnection
from pathlib import Path

from kubelet import GATEWAY, NODES, PODS, Kubelet, Pod, get, run

AGENT = Path(__file__).resolve().parents[2]
MANIFESTS = AGENT / "packaging/kubernetes"
PROGRAM, *RELEASE = (Path(path).resolve() for path in sys.argv[1:])
REPLICAS = [f"tidings-store-{n}" for n in range(3)]


def serve(command: str) -> subprocess.Popen[bytes]:
    with open(f"{command.split()[0]}.out", "a") as log:
        return subprocess.Popen(command.split(), stdout=log, stderr=log)


def wait(what: str, condition: Callable[[], object], meanwhile: Callable[[], None] = lambda: None) -> None:
    """Waits until the condition is true. It may fail an assertion in the meantime."""
    start, last = time.monotonic(), None
    while time.monotonic() < start + 400:
        meanwhile()
        try:
            if condition():
                return print(f"{what}: {time.monotonic() - start:.0f} s", flush=True)
        except AssertionError as error:
            last = error
        time.sleep(1)
    raise TimeoutError(f"{what}: {last}")


def documented(text: str, agent: Path = AGENT) -> str:
    """The shell block on the page that contains this text."""
    (block,) = (it for it in re.findall(r"```sh\n(.*?)```", (agent / "docs/kubernetes.md").read_text(), re.S) if text in it)
    return block


def start_control_plane() -> None:
    Path("tokens.csv").write_text("admin,admin,admin,system:masters\n")
    run("openssl", "genrsa", "-out", "accounts.key", "2048")
    serve("etcd --data-dir=etcd")
    serve(
        "kube-apiserver --etcd-servers=http://127.0.0.1:2379 --cert-dir=certificates --token-auth-file=tokens.csv"
        " --service-account-key-file=accounts.key --service-account-signing-key-file=accounts.key"
        " --service-account-issuer=https://localhost --endpoint-reconciler-type=none --advertise-address=127.0.0.1"
        " --service-cluster-ip-range=10.96.0.0/16 --disable-admission-plugins=TaintNodesByCondition"
    )
    run("kubectl", "config", "set-cluster", "test", "--server=https://127.0.0.1:6443", "--insecure-skip-tls-verify")
    run("kubectl", "config", "set-credentials", "test", "--token=admin")
    run("kubectl", "config", "set-context", "test", "--cluster=test", "--user=test")
    run("kubectl", "config", "use-context", "test")
    wait("the API server is ready", lambda: run("kubectl", "get", "--raw", "/readyz"))
    serve(
        "kube-controller-manager --kubeconfig=kubeconfig --leader-elect=false --secure-port=0"
        " --controllers=daemonset,statefulset,endpoint,endpointslice,serviceaccount,disruption"
    )


def ready_replicas(kubelet: Kubelet) -> list[Pod]:
    return [it for it in kubelet.pods.values() if it.name in REPLICAS and it.is_ready and not it.is_stopping]


def delete_pods(kubelet: Kubelet, *names: str) -> None:
    old = {uid for uid, pod in kubelet.pods.items() if pod.name in names}
    run("kubectl", "-n", "tidings", "delete", "pod", "--wait=false", *names)
    wait(f"{', '.join(names)} stopped", lambda: old.isdisjoint(kubelet.pods), kubelet.sync)


def may_evict(name: str) -> bool:
    """Whether the disruption budget would let `kubectl drain` stop this pod."""
    eviction = json.dumps({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}})
    command = ["kubectl", "create", "--raw", f"{PODS}/{name}/eviction?dryRun=All", "-f", "-"]
    done = subprocess.run(command, input=eviction, text=True, capture_output=True)
    assert done.returncode == 0 or "disruption budget" in done.stderr, done
    return done.returncode == 0


def check_cluster(kubelet: Kubelet, service: str) -> Callable[..., str]:
    """Waits until the cluster works, registers a service and resolves it. Returns a function that runs the CLI."""
    def is_rolled_out() -> bool:
        agents = run("kubectl", "-n", "tidings", "rollout", "status", "--watch=false", "daemonset/tidings")
        return "Waiting" not in agents and len(ready_replicas(kubelet)) == len(REPLICAS)

    wait("all pods are ready", is_rolled_out, kubelet.sync)
    http = kubelet.route("tidings")
    kubelet.route("tidings-dns")

    def tidings(command: str, *words: str) -> str:
        return run(PROGRAM, *command.split(), f"-http-addr={http}:8500", "-token-file=manifests/operator.token", *words)

    wait("the store has three voters", lambda: "can lose 1 of its 3 voters" in tidings("store status"), kubelet.sync)
    members = {it["name"]: it["status"] for it in json.loads(tidings("members", "-format=json"))["members"]}
    assert members == dict.fromkeys([*NODES, *REPLICAS], "alive"), members
    tidings("register", f"-name={service}", "-address=10.244.0.200", "-port=80")
    for transport in ["+notcp", "+tcp"]:
        query = ["dig", f"@{GATEWAY}", "+short", transport, f"{service}.service.consul"]
        wait(f"CoreDNS resolves the service ({transport})", lambda: run(*query) == "10.244.0.200\n")
    anonymous = subprocess.run([PROGRAM, "kv", "put", f"-http-addr={http}:8500", "a", "b"], text=True, capture_output=True)
    assert anonymous.returncode != 0 and "key:write" in anonymous.stderr, anonymous
    return tidings


def install(kubelet: Kubelet, agent: Path = AGENT) -> None:
    run("bash", "-ec", "cd manifests\n" + documented("create secret", agent))
    # This fails on unknown fields, and on any violation of the Pod Security Standard.
    run("kubectl", "apply", "--dry-run=server", "--validate=strict", "--warnings-as-errors", "-f", "manifests")

    stub = run("bash", "-ec", "cd manifests\n" + documented("TIDINGS_DNS_IP"))
    Path("Corefile").write_text(stub + ".:53 {\n errors\n kubernetes cluster.local {\n kubeconfig kubeconfig test\n }\n}\n")
    serve("coredns -conf Corefile")
    tidings = check_cluster(kubelet, "web")
    tidings("kv put", "key", "value")
    print(tidings("doctor"))


def assert_tls_is_required(kubelet: Kubelet) -> None:
    headers = {"X-Consul-Token": Path("manifests/operator.token").read_text().strip()}
    for pod in kubelet.pods.values():
        connection = HTTPConnection(pod.ip, 8500, timeout=10)
        connection.request("GET", "/metrics", headers=headers)
        assert b"\ntidings_store_tls_required 1\n" in connection.getresponse().read(), pod.name


def sync_and_read(kubelet: Kubelet) -> None:
    """Reads through a running replica, which needs a quorum, to show that the store is available throughout."""
    kubelet.sync()
    running = [it for it in kubelet.pods.values() if it.name in REPLICAS and not it.is_stopping]
    assert len(running) >= 2, f"two replicas are down: {running}"
    run(PROGRAM, "kv", "get", f"-http-addr={running[0].ip}:8500", "-token-file=manifests/operator.token", "key")


class Rollout:
    """Runs the page's commands for a restart in the background."""

    def __init__(self, kubelet: Kubelet) -> None:
        self.kubelet, self.old_pods, self.log = kubelet, set(kubelet.pods), Path("rollout.out")
        with self.log.open("w") as log:
            self.script = subprocess.Popen(["bash", "-ec", documented("rollout restart")], stdout=log, stderr=log)

    def finish(self) -> None:
        wait("the rollout is complete", lambda: self.script.poll() is not None, lambda: sync_and_read(self.kubelet))
        assert self.script.returncode == 0 and self.old_pods.isdisjoint(self.kubelet.pods), self.log.read_text()
        assert check_cluster(self.kubelet, "api")("kv get", "key") == "value\n"


def roll_out_with_a_pending_replica(kubelet: Kubelet) -> None:
    wait("a replica may be evicted", lambda: may_evict(REPLICAS[2]), kubelet.sync)
    kubelet.unschedulable = {REPLICAS[0]}
    delete_pods(kubelet, REPLICAS[0])
    wait("no second replica may be evicted", lambda: not may_evict(REPLICAS[2]), kubelet.sync)

    config = Path("manifests/10-config.yaml")
    config.write_text(config.read_text() + "    store_bootstrap = false\n")
    run("kubectl", "apply", "-f", config)
    # A changed pod template must not make Kubernetes stop a replica either.
    run("kubectl", "-n", "tidings", "rollout", "restart", "statefulset/tidings-store")
    rollout = Rollout(kubelet)
    wait("the rollout keeps waiting", lambda: rollout.log.read_text().count("ServiceUnavailable") >= 10, lambda: sync_and_read(kubelet))
    kubelet.unschedulable = set()
    rollout.finish()


def restart_all_replicas(kubelet: Kubelet) -> None:
    """The last replica returns first. It has no quorum, so it is not ready, but it must still serve as a seed."""
    kubelet.unschedulable = set(REPLICAS[:2])
    delete_pods(kubelet, *(pod.name for pod in kubelet.pods.values()))

    def agents_are_ready() -> bool:
        return sum(bool(it.is_ready) for it in kubelet.pods.values() if it.name not in REPLICAS) == len(NODES)

    wait("new agents join without a quorum", agents_are_ready, kubelet.sync)
    assert not ready_replicas(kubelet)
    kubelet.unschedulable = set()
    assert check_cluster(kubelet, "db")("kv get", "key") == "value\n"


def upgrade(kubelet: Kubelet, program: Path, manifests: Path) -> None:
    # Between releases, both sets of manifests name the same version.
    kubelet.images["tidings:released"] = program
    for file in Path(shutil.copytree(manifests, "manifests")).glob("*.yaml"):
        file.write_text(re.sub("image: .*", "image: tidings:released", file.read_text()))
    # The agents of 0.3.0 do not tolerate taints.
    if not any("tolerations:" in file.read_text() for file in manifests.glob("*.yaml")):
        run("kubectl", "taint", "node", NODES[-1], "dedicated-")
    install(kubelet, manifests.parents[1])
    run("kubectl", "apply", "-f", MANIFESTS)
    Rollout(kubelet).finish()
    assert all(pod["spec"]["containers"][0]["image"] != "tidings:released" for pod in get("pods")["items"])


def roll_back(kubelet: Kubelet) -> None:
    old_pods = set(kubelet.pods)
    run("kubectl", "apply", "-f", "manifests")
    # The manifests of 0.3.0 restart the replicas with a rolling update. Later ones leave that to the operator.
    if get("statefulset/tidings-store")["spec"]["updateStrategy"]["type"] == "OnDelete":
        Rollout(kubelet).finish()
    wait("the rollback is complete", lambda: old_pods.isdisjoint(kubelet.pods), lambda: sync_and_read(kubelet))
    assert check_cluster(kubelet, "db")("kv get", "key") == "value\n"
    assert all(pod["spec"]["containers"][0]["image"] == "tidings:released" for pod in get("pods")["items"])


def main() -> None:
    run("ip", "link", "set", "lo", "up")
    run("mount", "-t", "tmpfs", "none", "/run")
    start_control_plane()
    # No pod starts unless the manifests name this version.
    version = run(PROGRAM, "version").split()[1].lstrip("v")
    kubelet = Kubelet({f"tidings:{version}": PROGRAM})
    if RELEASE:
        upgrade(kubelet, *RELEASE)
        return roll_back(kubelet)
    shutil.copytree(MANIFESTS, "manifests")
    install(kubelet)
    assert_tls_is_required(kubelet)
    roll_out_with_a_pending_replica(kubelet)
    restart_all_replicas(kubelet)


if __name__ == "__main__":
    assert os.getpid() == 1, "run this with `.ci/long kubernetes`"
    os.chdir(tempfile.mkdtemp(prefix="tidings-kubernetes-"))
    os.environ.update(KUBECONFIG=os.path.abspath("kubeconfig"), HOME=os.getcwd(), PATH=f"{PROGRAM.parent}:{os.environ['PATH']}")
    print(f"The logs are in {os.getcwd()}", flush=True)
    main()
