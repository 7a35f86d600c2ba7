"""Follows docs/kubernetes.md against a real control plane. `.ci/long kubernetes` runs this in new namespaces.

Usage: install.py PATH_TO_TIDINGS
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
from pathlib import Path

from kubelet import GATEWAY, NODES, Kubelet, get, run

AGENT = Path(__file__).resolve().parents[2]
PROGRAM = Path(sys.argv[1]).resolve()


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


def documented(text: str) -> str:
    """The shell block on the page that contains this text."""
    (block,) = (it for it in re.findall(r"```sh\n(.*?)```", (AGENT / "docs/kubernetes.md").read_text(), re.S) if text in it)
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


def check_cluster(kubelet: Kubelet, service: str) -> Callable[..., str]:
    """Waits until the cluster works, registers a service and resolves it. Returns a function that runs the CLI."""
    def is_rolled_out() -> bool:
        workloads = ["statefulset/tidings-store", "daemonset/tidings"]
        statuses = [run("kubectl", "-n", "tidings", "rollout", "status", "--watch=false", it) for it in workloads]
        return not any("Waiting" in status for status in statuses)

    wait("all pods are ready", is_rolled_out, kubelet.sync)
    http = kubelet.route("tidings")
    kubelet.route("tidings-dns")

    def tidings(command: str, *words: str) -> str:
        return run(PROGRAM, *command.split(), f"-http-addr={http}:8500", "-token-file=manifests/operator.token", *words)

    wait("the store has three voters", lambda: "can lose 1 of its 3 voters" in tidings("store status"), kubelet.sync)
    members = {it["name"]: it["status"] for it in json.loads(tidings("members", "-format=json"))["members"]}
    assert members == dict.fromkeys([*NODES, *(f"tidings-store-{n}" for n in range(3))], "alive"), members
    tidings("register", f"-name={service}", "-address=10.244.0.200", "-port=80")
    for transport in ["+notcp", "+tcp"]:
        query = ["dig", f"@{GATEWAY}", "+short", transport, f"{service}.service.consul"]
        wait(f"CoreDNS resolves the service ({transport})", lambda: run(*query) == "10.244.0.200\n")
    anonymous = subprocess.run([PROGRAM, "kv", "put", f"-http-addr={http}:8500", "a", "b"], text=True, capture_output=True)
    assert anonymous.returncode != 0 and "key:write" in anonymous.stderr, anonymous
    return tidings


def main() -> None:
    run("ip", "link", "set", "lo", "up")
    run("mount", "-t", "tmpfs", "none", "/run")
    start_control_plane()
    kubelet = Kubelet(PROGRAM)

    shutil.copytree(AGENT / "packaging/kubernetes", "manifests")
    run("bash", "-ec", "cd manifests\n" + documented("create secret"))
    # This fails on unknown fields, and on any violation of the Pod Security Standard.
    run("kubectl", "apply", "--dry-run=server", "--validate=strict", "--warnings-as-errors", "-f", "manifests")
    version = run(PROGRAM, "version").split()[1].lstrip("v")
    for workload in [get("daemonset", "tidings"), get("statefulset", "tidings-store")]:
        assert workload["spec"]["template"]["spec"]["containers"][0]["image"] == f"tidings:{version}", version

    stub = run("bash", "-ec", "cd manifests\n" + documented("TIDINGS_DNS_IP"))
    Path("Corefile").write_text(stub + ".:53 {\n errors\n kubernetes cluster.local {\n kubeconfig kubeconfig test\n }\n}\n")
    serve("coredns -conf Corefile")
    tidings = check_cluster(kubelet, "web")
    tidings("kv put", "key", "value")
    print(tidings("doctor"))

    def sync_and_read() -> None:
        """Reads through a running replica, which needs a quorum, to show that the store is available throughout."""
        kubelet.sync()
        pod = next(it for it in kubelet.pods.values() if "store" in it.name and it.is_ready and not it.is_stopping)
        run(PROGRAM, "kv", "get", f"-http-addr={pod.ip}:8500", "-token-file=manifests/operator.token", "key")

    config = Path("manifests/10-config.yaml")
    config.write_text(config.read_text() + "    store_bootstrap = false\n")
    run("kubectl", "apply", "-f", config)
    old_pods = set(kubelet.pods)
    run("bash", "-ec", documented("rollout restart"))
    wait("all pods are replaced", lambda: old_pods.isdisjoint(kubelet.pods), sync_and_read)
    assert check_cluster(kubelet, "api")("kv get", "key") == "value\n"


if __name__ == "__main__":
    assert os.getpid() == 1, "run this with `.ci/long kubernetes`"
    os.chdir(tempfile.mkdtemp(prefix="tidings-kubernetes-"))
    os.environ.update(KUBECONFIG=os.path.abspath("kubeconfig"), HOME=os.getcwd(), PATH=f"{PROGRAM.parent}:{os.environ['PATH']}")
    print(f"The logs are in {os.getcwd()}", flush=True)
    main()
