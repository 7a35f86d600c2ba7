"""An unchanged Nomad deploys a job whose service has health checks, and whose template reads a key and a service.

Usage: nomad.py TIDINGS NOMAD open|acl, as root. Nomad itself runs as `nobody`.
"""

import shutil
import sys
from typing import Any

from sandbox import AGENTS, Cluster, call, cluster, documented, until

NOMAD = "127.0.0.1:4646"
CONFIG = """
data_dir             = "FOLDER/nomad/data"
bind_addr            = "127.0.0.1"
disable_update_check = true
advertise {
  http = "127.0.0.1"
  rpc  = "127.0.0.1"
  serf = "127.0.0.1"
}
server {
  enabled          = true
  bootstrap_expect = 1
}
client {
  enabled           = true
  network_interface = "lo"
  cpu_total_compute = 1000
  options           = { "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,vault" }
}
plugin "raw_exec" {
  config { enabled = true }
}
consul { address = "AGENT" }
"""
JOB = """
job "NAME" {
  update { min_healthy_time = "1s" }
  group "web" {
    network {
      port "http" {}
    }
    task "server" {
      driver = "raw_exec"
      config {
        command = "/usr/bin/python3"
        args    = ["-m", "http.server", "-b", "127.0.0.1", "-d", "local", "${NOMAD_PORT_http}"]
      }
      IDENTITY
      template {
        destination = "local/index.html"
        change_mode = "noop"
        data        = "{{ key \\"config/greeting\\" }}{{ range service \\"db\\" }} {{ .Port }}{{ end }}"
      }
      service {
        name = "NAME"
        port = "http"
        tags = ["v1"]
        check {
          name                     = "page"
          type                     = "http"
          path                     = "/"
          interval                 = "1s"
          timeout                  = "1s"
          failures_before_warning  = 1
          failures_before_critical = 30
        }
        check {
          name     = "port"
          type     = "tcp"
          interval = "1s"
          timeout  = "1s"
        }
        check {
          name     = "script"
          type     = "script"
          command  = "/bin/true"
          interval = "1s"
          timeout  = "1s"
        }
      }
    }
  }
}
"""
IDENTITY = """identity {
  name = "consul_default"
  aud  = ["consul.io"]
  ttl  = "1h"
}"""


def nomad(method: str, path: str, body: object = None) -> Any:
    status, response = call(method, f"{NOMAD}/v1/{path}", body)
    if status != 200:
        raise OSError(f"{method} {path}: {status} {response}")
    return response


def start(agents: Cluster, program: str, token: str) -> None:
    folder = agents.folder
    folder.chmod(0o755)
    (folder / "nomad").mkdir()
    shutil.chown(folder / "nomad", "nobody")
    # The program may be in a directory that only root can read.
    program = shutil.copy(program, folder / "nomad")
    (folder / "nomad.hcl").write_text(CONFIG.replace("FOLDER", str(folder)).replace("AGENT", AGENTS[1]))
    as_nobody = ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups"]
    variables = {"CONSUL_HTTP_TOKEN": token} if token else {}
    agents.spawn("nomad", [*as_nobody, program, "agent", "-config=nomad.hcl"], variables)
    until("Nomad is ready", lambda: [node["Status"] for node in nomad("GET", "nodes")] == ["ready"])


def submit(name: str, identity: str = "") -> None:
    text = JOB.replace("NAME", name).replace("IDENTITY", identity)
    nomad("POST", "jobs", {"Job": nomad("POST", "jobs/parse", {"JobHCL": text, "Canonicalize": True})})


def survives_a_store_outage(agents: Cluster, page: str) -> None:
    agents.store_host.kill()
    agents.store_host.wait()
    # A consistent read fails after 7 s, and so would the template's blocking query.
    assert agents.call("GET", "kv/config/greeting", agent=AGENTS[1])[0] == 500
    agents.start_agent(0)
    # The store is reachable before its host has rejoined, but until then that agent knows no services.
    until("the store host has rejoined", lambda: agents.passing("web", "v1"))
    assert agents.call("PUT", "kv/config/greeting", "back")[0] == 200
    until("the template follows the key again", lambda: call("GET", page) == (200, "back 5432"))
    assert "No cluster leader" not in agents.log("nomad")


def deploys_a_job(agents: Cluster) -> None:
    assert agents.call("PUT", "kv/config/greeting", "hello")[0] == 200
    assert agents.call("PUT", "agent/service/register", {"Name": "db", "Port": 5432}, AGENTS[2])[0] == 200
    submit("web")
    until("a successful deployment", lambda: (nomad("GET", "job/web/deployment") or {}).get("Status") == "successful")
    [instance] = until("a passing instance", lambda: agents.passing("web", "v1"))
    assert sorted(check["Type"] for check in instance["Checks"] if check["ServiceID"]) == ["http", "tcp", "ttl"]
    page = f"127.0.0.1:{instance['Service']['Port']}/"
    until("the rendered template", lambda: call("GET", page) == (200, "hello 5432"))
    assert agents.call("PUT", "kv/config/greeting", "goodbye")[0] == 200
    until("the template follows the key", lambda: call("GET", page) == (200, "goodbye 5432"))
    survives_a_store_outage(agents, page)

    # A directory that the server cannot list makes only the HTTP check fail.
    [local] = agents.folder.glob("nomad/data/alloc/*/server/local")
    local.chmod(0)
    until("a warning", lambda: [it["Type"] for it in agents.call("GET", "health/state/warning")[1]] == ["http"])
    local.chmod(0o777)
    nomad("DELETE", "job/web")
    until("the instance is deregistered", lambda: agents.call("GET", "health/service/web")[1] == [])


def explains_workload_identities() -> None:
    submit("identified", IDENTITY)

    def messages() -> Any:
        tasks = [task for it in nomad("GET", "job/identified/allocations") for task in (it["TaskStates"] or {}).values()]
        return [event["DisplayMessage"] for task in tasks for event in task["Events"] or []]

    until("the task's events name the alternative", lambda: any("CONSUL_HTTP_TOKEN" in it for it in messages()))


def main(tidings: str, program: str, mode: str) -> None:
    access = documented("vault-and-nomad.md", 'access {\n  policy "nomad"') if mode == "acl" else None
    with cluster(tidings, access) as agents:
        token = agents.create_token("nomad", "nomad")
        agents.start()
        start(agents, program, token)
        until("Nomad registers itself", lambda: agents.passing("nomad", "rpc") and agents.passing("nomad-client", "http"))
        deploys_a_job(agents)
        assert agents.rejected_requests() == [], agents.rejected_requests()
        warnings = [line for line in agents.log("nomad").splitlines() if "[WARN]" in line and "consul:" in line]
        assert warnings == [], warnings
        if agents.has_acls:
            explains_workload_identities()


if __name__ == "__main__":
    main(*sys.argv[1:])
