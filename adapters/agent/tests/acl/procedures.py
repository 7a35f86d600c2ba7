"""Runs the manual's rotations and recoveries from its own text, on a secured cluster whose clients keep running.

Usage: procedures.py PATH_TO_TIDINGS native|consul|bundles [PROCEDURE...]
"""

import json
import shutil
import sys
import time

from expiry import shorten
from hosts import cluster, instances, until
from secured import HAS_BUNDLES, IS_CONSUL, Host, SecuredCluster, create_ca, documented

INSTALL_CERTIFICATE = documented("security.md", "server.key /etc/tidings/tls/")
if HAS_BUNDLES:
    INSTALL_CERTIFICATE = "cat server.pem server.key > /etc/tidings/setup/cert-and-key.pem; systemctl reload"


def accessor_id(it: SecuredCluster, secret: str) -> str:
    return it.reader.call("GET", "acl/token/self", secret)[1]["AccessorID"]


def deploy_dns_token(it: SecuredCluster, secret: str, hosts: list[Host]) -> None:
    it.dns_token = secret
    for host in hosts:
        host.configure(secret)
        host.run("systemctl reload")


def rotate_gossip_key(it: SecuredCluster) -> None:
    it.owner.run(documented("production.md" if HAS_BUNDLES else "encryption.md", "keys -rotate"))
    it.restart_client()


def replace_leaked_gossip_key(it: SecuredCluster) -> None:
    (old,), new = json.loads((it.owner.data / "keyring").read_text()), it.owner.run("tidings keygen").strip()
    for keys in [old, new], [new, old], [new]:
        for host in it.hosts:
            it.may_fail = host == it.reader
            host.run(f"systemctl stop; echo '{json.dumps(keys)}' > /var/lib/tidings/keyring")
            host.start()
            it.await_lookups(host)
            it.await_lookups(it.reader)
            it.await_redundancy()
    it.may_fail = False


def replace_rpc_key(it: SecuredCluster) -> None:
    """Consul mode has no RPC server, and bundles have no key."""
    for host in [] if IS_CONSUL or HAS_BUNDLES else it.hosts:
        old = (host.etc / "rpc.hcl").read_text().split('"')[1]
        members = f"env -u TIDINGS_HTTP_TOKEN_FILE tidings members -rpc-auth={old}"
        host.run(members)
        host.replace_rpc_key()
        host.run(f"systemctl reload; ! {members}")


def replace_tokens(it: SecuredCluster) -> None:
    old_dns, old_web = accessor_id(it, it.dns_token), accessor_id(it, it.web_token)
    it.reader.run(documented("acl-api.md", "token clone", OLD_ID=old_web))
    it.web_token = it.secret("new")
    it.reader.run(documented("acl-api.md", "token clone", OLD_ID=old_dns))
    forgotten = it.owner
    deploy_dns_token(it, it.secret("new"), [host for host in it.hosts if host != forgotten])
    it.restart_client()
    for old in old_web, old_dns:
        printed = it.reader.run(documented("acl-api.md", "delete -accessor-id=OLD_ID", OLD_ID=old), check=False)
    assert f"{forgotten.name} (dns)" in printed and instances(forgotten.ip, it.web_token) == (-1, 2), printed
    it.assert_reported("dns", forgotten)
    deploy_dns_token(it, it.dns_token, [forgotten])


def renew_certificates(it: SecuredCluster) -> None:
    if HAS_BUNDLES:
        it.deploy_bundles("tidings init -renew -offline cluster")
        return
    for host in it.hosts:
        host.issue_certificate()
        host.run(INSTALL_CERTIFICATE)


def replace_ca(it: SecuredCluster) -> None:
    if HAS_BUNDLES:
        for stage in documented("production.md", "-replace-ca").splitlines():
            it.deploy_bundles(stage)
            it.restart_client()
        return
    create_ca(it.site)
    for host in it.hosts:
        host.run(documented("security.md", "cat ca.pem >>"))
    renew_certificates(it)
    it.restart_client()
    for host in it.hosts:
        host.run(documented("security.md", "cat ca.pem > ") + "tidings kv get hello")


def shorten_certificates(it: SecuredCluster, hosts: list[Host], seconds: int) -> None:
    """Installs certificates that are about to expire."""
    end = time.monotonic() + seconds
    for host in hosts:
        host.issue_certificate()
        shorten(it.site.folder / "server.pem", it.site.folder / "consul-agent-ca-key.pem", end - time.monotonic())
        host.run(INSTALL_CERTIFICATE)


def await_store_errors(it: SecuredCluster, host: Host) -> None:
    until("store requests fail", lambda: host.call("GET", "kv/hello", it.secret())[0] == 500)


def expired_certificates(it: SecuredCluster) -> None:
    shorten_certificates(it, [it.owner], 3600)
    it.assert_reported("store-tls-expiry", it.owner)
    shorten_certificates(it, [it.owner], 5)
    await_store_errors(it, it.owner)
    it.assert_reported("store-requests", it.owner)
    shorten_certificates(it, it.hosts, 15)
    await_store_errors(it, it.reader)
    it.assert_reported("store-tls", it.servers[0])
    it.restart_client(is_cold=False)
    renew_certificates(it)


def lost_management_token(it: SecuredCluster) -> None:
    lost = accessor_id(it, it.secret())
    it.reader.run("rm root.token")
    it.restart_client()
    if HAS_BUNDLES:
        it.reader.run("rm cluster/operator.token; tidings init -update cluster")
        it.reader.run(it.reader.first_token() + " | awk '/^SecretID/ { print $2 }' > operator.token")
    for server in [] if HAS_BUNDLES else reversed(it.servers):
        server.run(documented("acl-api.md", "acl-bootstrap-reset"))
        assert not (server.data / "acl-bootstrap-reset").exists()
        if it.secret("operator"):
            break
    it.reader.run("mv operator.token root.token")
    it.reader.run(f"tidings acl token delete -accessor-id={lost}; ! tidings acl bootstrap")


def restore_backup(it: SecuredCluster) -> None:
    revoked = it.acl("token", {"Description": "revoked"})["AccessorID"]
    it.owner.run(documented("backup.md", "tidings backup store.snap"))
    it.owner.run(f"tidings acl token delete -accessor-id={revoked}; tidings kv delete hello")
    later = it.acl("token", {"Description": "later"})["AccessorID"]
    printed = it.owner.run(documented("backup.md", "restore -check"))
    assert f"work again: 1\n  {revoked}  revoked\nTokens that would stop working: 1\n  {later}  later\n" in printed, printed
    it.restart_client()
    it.owner.run(documented("backup.md", "tidings restore store.snap"))
    it.owner.run(f"tidings acl token read -accessor-id={revoked}; ! tidings acl token read -accessor-id={later}")


def replace_servers(it: SecuredCluster, lost: list[Host]) -> None:
    (host,) = it.servers
    for old in lost:
        remove = documented("recovery.md", "tidings force-leave NAME", NAME=old.name)
        until("the server has joined", lambda: it.reader.name in host.run("tidings members", check=False).split())
        host.run(remove)
    for _ in range(2):
        it.add_host(is_server=True).start()


def lost_quorum(it: SecuredCluster) -> None:
    survivor, *lost = it.servers
    it.lose(*lost)
    await_store_errors(it, it.reader)
    it.restart_client()
    it.assert_reported("store-leaderless")
    assert lost[0].name in survivor.run(documented("recovery.md", "tidings store status"), check=False)
    survivor.run(documented("backup.md", "backup -stale", FILE="stale.snap"))
    survivor.run("exec <<< yes\n" + documented("recovery.md", "store recover -data-dir"))
    replace_servers(it, lost)


def lost_servers(it: SecuredCluster) -> None:
    it.owner.run(documented("backup.md", "tidings backup store.snap"))
    lost = it.servers
    it.lose(*lost)
    await_store_errors(it, it.reader)
    it.assert_reported("store-leaderless")
    it.restart_client(is_cold=False)
    host = it.add_host(is_server=True)
    host.start()
    assert "is intact" in host.run(documented("recovery.md", "for file in"))
    assert "Restored" in host.run(documented("recovery.md", "restore -data-dir", FILE="store.snap"))
    host.start()
    replace_servers(it, lost)


def breach(it: SecuredCluster, stolen: Host) -> None:
    """Follows "If a host is compromised", and then tries every secret on the stolen disk."""
    operator, tokens = it.reader, [it.dns_token, it.web_token]
    tls_files = ["setup/cert-and-key.pem"] if HAS_BUNDLES else ["tls/server.pem", "tls/server.key"]
    if stolen.is_server:
        it.acl("token", {"Description": "intruder", "Policies": [{"Name": "global-management"}]})
        key = stolen.run(f"openssl pkey -pubout -in /etc/tidings/{tls_files[-1]}")
        config = {"JWTValidationPubKeys": [key], "JWTSupportedAlgs": ["ES256"]}
        it.acl("auth-method", {"Name": "intruder", "Type": "jwt", "Config": config})
        listed = operator.call("GET", "acl/tokens", it.secret())[1]
        tokens = [token["SecretID"] for token in listed if token.get("Source") != "file" and token["SecretID"] != "anonymous"]
        tokens += [it.secret("cluster/operator")] if HAS_BUNDLES else []
    assert all(operator.call("GET", "catalog/services", token)[0] == 200 for token in tokens)
    it.lose(stolen)
    until("the host has failed", lambda: f"{stolen.name} " in operator.run("tidings members -status=failed", check=False))
    operator.run(documented("security.md", "force-leave HOST", HOST=stolen.name))
    members = operator.run(documented("security.md", "tidings members"))
    assert members.split().count("alive") == len(it.hosts), members
    rotate_gossip_key(it)
    if stolen.is_server:
        if HAS_BUNDLES:
            it.deploy_bundles(documented("security.md", "-replace-tokens"))
        with it.lookups_may_fail():
            printed = operator.run(documented("acl-api.md", "new-operator.txt") + "mv new-operator.token root.token")
            assert printed.count("AccessorID") == (4 if HAS_BUNDLES else 2), printed
            assert operator.call("GET", "acl/auth-methods", it.secret()) == (200, [])
            it.web_token = it.acl("token", {"ServiceIdentities": [{"ServiceName": "web"}]})["SecretID"]
            deploy_dns_token(it, it.acl("token", {"Policies": [{"Name": "lookup"}]})["SecretID"], it.hosts)
    else:
        replace_tokens(it)
    replace_rpc_key(it)
    replace_ca(it)
    rotate_gossip_key(it)
    if stolen.is_server:
        it.add_host(is_server=True).start()
    it.await_health()

    for host in it.hosts:
        assert all(host.call("GET", "catalog/services", token)[0] == 403 for token in tokens), host.name
    (stolen_key,) = json.loads((stolen.data / "keyring").read_text())
    keys = operator.call("GET", "operator/keyring", it.secret())[1][0]["Keys"]
    assert stolen_key not in keys and list(keys.values()) == [len(it.hosts)], keys
    # The certificate must fail even on a member that has all other secrets.
    insider = it.add_host(is_server=False)
    for file in tls_files:
        shutil.copy(stolen.etc / file, insider.etc / file)
    insider.start()
    until("the certificate is rejected", lambda: any(f'certificate of "{insider.name}" is not signed' in it.site.log(host.name)
                                                     for host in it.servers))
    await_store_errors(it, insider)
    insider.run("systemctl stop")
    it.hosts.remove(insider)


def compromised_client(it: SecuredCluster) -> None:
    stolen = it.add_host(is_server=False)
    stolen.start()
    it.await_lookups(stolen)
    breach(it, stolen)


def compromised_server(it: SecuredCluster) -> None:
    breach(it, it.servers[0])


PROCEDURES = [rotate_gossip_key, replace_rpc_key, replace_tokens, replace_ca, expired_certificates, lost_management_token,
              restore_backup, compromised_client, compromised_server, lost_quorum, lost_servers, replace_leaked_gossip_key]

with cluster(sys.argv[1], None) as site:
    secured = SecuredCluster(site)
    for procedure in [globals()[name] for name in sys.argv[3:]] or PROCEDURES:
        start, secured.lookups = time.monotonic(), []
        procedure(secured)
        secured.await_health()
        # One of the two instances may be restarting.
        wrong = [it for it in secured.lookups if not set(it) <= {1, 2}]
        assert secured.lookups and not wrong, f"{procedure.__name__}: {wrong}"
        print(f"{procedure.__name__}: {len(secured.lookups)} correct lookups in {time.monotonic() - start:.0f} s", flush=True)
