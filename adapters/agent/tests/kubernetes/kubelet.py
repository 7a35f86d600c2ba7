"""A stand-in for the scheduler, the kubelet and kube-proxy. It runs each pod's process in Linux namespaces."""

import base64
import itertools
import json
import os
import re
import shutil
import signal
import subprocess
import urllib.request
from dataclasses import dataclass
from pathlib import Path
from typing import Any

Object = dict[str, Any]

NODES = ["node-a", "node-b", "node-c"]
# The address of the bridge that connects the pods. CoreDNS listens on it.
GATEWAY = "10.244.0.1"
PODS = "/api/v1/namespaces/tidings/pods"


def run(*words: object, stdin: str = "") -> str:
    done = subprocess.run([str(word) for word in words], input=stdin, text=True, capture_output=True, timeout=120)
    assert done.returncode == 0, f"{words}: {done.stdout}{done.stderr}"
    return done.stdout


def get(kind: str, *name: str) -> Object:
    return json.loads(run("kubectl", "-n", "tidings", "get", kind, *name, "-o", "json"))


@dataclass
class Pod:
    name: str
    ip: str
    process: subprocess.Popen[bytes]
    is_ready: bool | None = None
    is_stopping: bool = False


class Kubelet:
    def __init__(self, images: dict[str, Path]) -> None:
        # The program in each image.
        self.images = images
        # The names of pods that stay pending, as if no node had room for them.
        self.unschedulable: set[str] = set()
        # By UID, because a StatefulSet reuses names.
        self.pods: dict[str, Pod] = {}
        # Every pod gets a new address, as it would in a real cluster.
        self.numbers = itertools.count(2)
        run("ip", "link", "add", "pods", "type", "bridge")
        run("ip", "address", "add", f"{GATEWAY}/24", "dev", "pods")
        run("ip", "link", "set", "pods", "up")
        run("ip", "route", "add", "default", "dev", "pods")
        for node in NODES:
            run("kubectl", "create", "-f", "-", stdin=json.dumps({"apiVersion": "v1", "kind": "Node", "metadata": {"name": node}}))
        # The DaemonSet's controller skips a tainted node unless the agent tolerates the taint.
        run("kubectl", "taint", "node", NODES[-1], "dedicated=gpu:NoSchedule")

    def sync(self) -> None:
        """Starts, probes and stops the pods that the controllers have asked for."""
        for spec in get("pods")["items"]:
            metadata = spec["metadata"]
            pod = self.pods.get(metadata["uid"])
            if "deletionTimestamp" in metadata:
                self.stop(metadata, pod)
            elif "nodeName" not in spec["spec"]:
                if metadata["name"] not in self.unschedulable:
                    self.schedule(spec)
            elif pod is None:
                self.pods[metadata["uid"]] = self.start(spec)
            else:
                assert pod.process.poll() is None, f"{pod.name} has exited"
                self.probe(spec, pod)

    def schedule(self, spec: Object) -> None:
        name, affinity = spec["metadata"]["name"], spec["spec"]["affinity"].get("nodeAffinity")
        if affinity:
            terms = affinity["requiredDuringSchedulingIgnoredDuringExecution"]["nodeSelectorTerms"]
            node = terms[0]["matchFields"][0]["values"][0]
        else:
            node = NODES[int(name[-1])]
        binding = {"apiVersion": "v1", "kind": "Binding", "metadata": {"name": name}, "target": {"name": node}}
        run("kubectl", "create", "--raw", f"{PODS}/{name}/binding", "-f", "-", stdin=json.dumps(binding))

    def start(self, spec: Object) -> Pod:
        number, name = next(self.numbers), spec["metadata"]["name"]
        ip, network = f"10.244.0.{number}", f"pod{number}"
        run("ip", "netns", "add", network)
        run("ip", "link", "add", network, "type", "veth", "peer", "name", "eth0", "netns", network)
        run("ip", "link", "set", network, "master", "pods", "up")
        for command in [f"address add {ip}/24 dev eth0", "link set eth0 up", "link set lo up"]:
            run("ip", "-n", network, *command.split())

        (container,) = spec["spec"]["containers"]
        fields = {"metadata.name": name, "spec.nodeName": spec["spec"]["nodeName"], "status.podIP": ip}
        env = {item["name"]: fields[item["valueFrom"]["fieldRef"]["fieldPath"]] for item in container["env"]}
        args = [re.sub(r"\$\((\w+)\)", lambda match: env[match[1]], arg) for arg in container["args"]]
        root = self.mount_root(Path(network).absolute(), spec)
        user = "{runAsUser}:{runAsGroup}".format(**spec["spec"]["securityContext"])
        # The agent is PID 1, and the first process of a PID namespace is a child of `unshare`.
        words = ["ip", "netns", "exec", network, "unshare", "--pid", "--fork", f"--mount-proc={root}/proc"]
        words += ["env", "-i", *(f"{key}={value}" for key, value in env.items())]
        words += [str(shutil.which("chroot")), f"--userspec={user}", str(root), "/tidings", *args]
        with open(f"{name}.log", "a") as log:
            return Pod(name, ip, subprocess.Popen(words, stdout=log, stderr=log))

    def mount_root(self, root: Path, spec: Object) -> Path:
        """Builds the container's file system. Like the image, it has only the program and what is needed to load it."""
        (container,), group = spec["spec"]["containers"], spec["spec"]["securityContext"]["fsGroup"]
        for directory in ["etc", "proc", *(mount["mountPath"][1:] for mount in container["volumeMounts"])]:
            (root / directory).mkdir(parents=True, exist_ok=True)
        (root / "tidings").touch()
        program = self.images[container["image"]]
        libraries = subprocess.run(["ldd", program], text=True, capture_output=True).stdout
        for library in re.findall(r"/\S+", libraries):
            run("cp", "--parents", "--dereference", library, root)
        search = "tidings.svc.cluster.local svc.cluster.local cluster.local"
        (root / "etc/resolv.conf").write_text(f"nameserver {GATEWAY}\nsearch {search}\noptions ndots:5\n")
        bind(root, root, container["securityContext"]["readOnlyRootFilesystem"])
        bind(program, root / "tidings", True)
        volumes = {volume["name"]: volume for volume in spec["spec"]["volumes"]}
        for mount in container["volumeMounts"]:
            volume = volumes[mount["name"]]
            claim = volume.get("persistentVolumeClaim")
            source = Path(claim["claimName"] if claim else f"{root.name}-{mount['name']}")
            source.mkdir(exist_ok=True)
            os.chown(source, 0, group)
            source.chmod(0o2775)
            project(volume, source, group)
            bind(source, root / mount["mountPath"][1:], mount.get("readOnly", False))
        return root

    def probe(self, spec: Object, pod: Pod) -> None:
        (container,) = spec["spec"]["containers"]
        probe = container["readinessProbe"]["httpGet"]
        (port,) = (port["containerPort"] for port in container["ports"] if port["name"] == probe["port"])
        try:
            is_ready = urllib.request.urlopen(f"http://{pod.ip}:{port}{probe['path']}", timeout=1).status == 200
        except OSError:
            is_ready = False
        # A pod is reported as not ready first. Its address must be published in that state, or no pod can join.
        is_ready = is_ready and pod.is_ready is not None
        if is_ready != pod.is_ready:
            pod.is_ready = is_ready
            condition = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": run("date", "-u", "+%FT%TZ").strip()}
            status = {"phase": "Running", "podIP": pod.ip, "podIPs": [{"ip": pod.ip}], "conditions": [condition]}
            run("kubectl", "-n", "tidings", "patch", "pod", pod.name, "--subresource=status", "-p", json.dumps({"status": status}))

    def stop(self, metadata: Object, pod: Pod | None) -> None:
        if pod and not pod.is_stopping:
            pod.is_stopping = True
            agent = Path(f"/proc/{pod.process.pid}/task/{pod.process.pid}/children").read_text()
            os.kill(int(agent), signal.SIGTERM)
        if pod is None or pod.process.poll() is not None:
            assert pod is None or pod.process.returncode == 0, f"{metadata['name']} did not stop cleanly"
            self.pods.pop(metadata["uid"], None)
            run("kubectl", "-n", "tidings", "delete", "pod", metadata["name"], "--force", "--wait=false")

    def route(self, name: str) -> str:
        """Forwards a service's ports to one of its ready endpoints, and returns its cluster IP."""
        service = get("service", name)["spec"]
        (endpoints,) = get("endpointslices", f"--selector=kubernetes.io/service-name={name}")["items"]
        pod = next(it["addresses"][0] for it in endpoints["endpoints"] if it["conditions"]["ready"])
        targets = {port["name"]: port["port"] for port in endpoints["ports"]}
        rules = "".join(
            f"ip daddr {service['clusterIP']} {port['protocol'].lower()} dport {port['port']} dnat to {pod}:{targets[port['name']]};"
            for port in service["ports"]
        )
        table = f"table ip {name}"
        run("nft", "-f", "-", stdin=f"{table}\nflush {table}\n{table} {{ chain out {{ type nat hook output priority 0; {rules} }}; }}")
        return service["clusterIP"]


def bind(source: Path, target: Path, is_read_only: bool) -> None:
    run("mount", "--bind", source, target)
    run("mount", "-o", "remount,bind," + ("ro" if is_read_only else "rw"), target)


def project(volume: Object, directory: Path, group: int) -> None:
    """Writes a ConfigMap or Secret as the kubelet does, with symbolic links into a hidden directory."""
    if source := volume.get("configMap"):
        files = {name: text.encode() for name, text in get("configmap", source["name"])["data"].items()}
    elif source := volume.get("secret"):
        files = {name: base64.b64decode(text) for name, text in get("secret", source["secretName"])["data"].items()}
    else:
        return
    (directory / "..version").mkdir()
    (directory / "..data").symlink_to("..version")
    for name, content in files.items():
        file = directory / "..version" / name
        file.write_bytes(content)
        os.chown(file, 0, group)
        file.chmod(source["defaultMode"])
        (directory / name).symlink_to(f"..data/{name}")
