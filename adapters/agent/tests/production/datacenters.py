"""Follows docs/datacenters.md to connect two clusters from `init`, on hosts with real systemd.

Usage: datacenters.py PATH_TO_PACKAGE

`.ci/long production` runs this.
"""

import json
import re
import sys
from pathlib import Path

from fleet import enter_sandbox
from guide import Host, documented, until


def step(text: str) -> str:
    """All hosts share one subnet, so Tokyo's addresses move to 10.0.0.21 and up."""
    return documented(text, "datacenters.md").replace("10.0.1.", "10.0.0.2")


def connect() -> None:
    laptop = Host(100)
    servers = {"paris": [Host(it) for it in (1, 2, 3)], "tokyo": [Host(it) for it in (21, 22, 23)]}
    client, web = Host(11), Host(31)
    laptop.run(step("init -datacenter"))
    for datacenter, other in ("paris", client), ("tokyo", web):
        for host in servers[datacenter]:
            host.setup(datacenter)
        other.setup(datacenter, "-wait=2m")
    laptop.run("source paris/operator.env\n" + documented("acl policy create"))
    web.run("tidings register -token-file=tokyo/operator.token -name=web -port=80")
    laptop.run("source tokyo/operator.env; tidings kv put web/city tokyo; tidings kv put private secret")

    laptop.run(step("cat > wan.hcl"))
    for host in servers["paris"] + servers["tokyo"]:
        host.run(step("systemctl restart"))
        until("the store is complete", lambda host=host: host.run("sudo tidings store status"))
    until("doctor finds nothing", lambda: "No problems found" in laptop.run(step("source paris")))
    assert re.search(r"^tokyo +up", laptop.run(step("source paris")), re.MULTILINE)
    assert "Warning" not in servers["paris"][0].setup("paris")

    printed = client.run(step("dig @"))
    assert re.search(r"^web\b", printed, re.MULTILINE) and printed.endswith(f"{web.ip}\n"), printed
    laptop.run(step("/v1/query"))
    until("the query fails over", lambda: client.run("dig @127.0.0.1 -p 8600 +short web.query.consul") == f"{web.ip}\n")

    client.fails(step("-token-file=web.token"), "ACL not found in datacenter tokyo")
    laptop.run(step("source tokyo"))
    until("Tokyo accepts the token", lambda: re.search(r"^web\b", client.run(step("-token-file=web.token")), re.MULTILINE))
    read = "tidings kv get -datacenter=tokyo -token-file=web.token"
    assert client.run(f"{read} web/city") == "tokyo\n"
    client.fails(f"{read} private", "Permission denied")

    token = json.loads(laptop.run("source tokyo/operator.env; tidings acl token read -self -format=json -token-file=web.token"))
    laptop.run(f"source tokyo/operator.env; tidings acl token delete -id={token['AccessorID']}")
    until("Tokyo rejects the token", lambda: "ACL not found" in client.run(f"! {read} web/city"))
    client.run("tidings kv put -token-file=web.token web/city paris")
    print("The datacenters are connected, and their tokens are independent", flush=True)


if __name__ == "__main__":
    enter_sandbox(Path(sys.argv[1]).resolve())
    connect()
