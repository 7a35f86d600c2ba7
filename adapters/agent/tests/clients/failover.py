"""Patroni, unchanged, with two real PostgreSQL servers: one is elected, is killed, and is followed by the other.

Usage: failover.py HOST:PORT HOST:PORT - the HTTP interfaces of two agents of one cluster, one for each member. The
members are at the addresses in the variable `ADDRESSES`, which nobody else uses. Needs `patroni[consul]`, `psycopg` and
PostgreSQL, which does not run as root: then it runs as the user `postgres`.

With `--stay` before the addresses, no member is killed. The caller instead kills other agents, and writes a line to standard
input after each one. The leader must remain the primary.
"""

import glob
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request

import psycopg
import yaml

PATIENCE = 120
# The shortest times that Patroni accepts.
FASTEST = {"ttl": 20, "loop_wait": 1, "retry_timeout": 3}
# Patroni's default timeouts, with more frequent requests.
DEFAULT = {"ttl": 30, "loop_wait": 1, "retry_timeout": 10}
ROOT = os.geteuid() == 0
# Python and its packages may be where only root looks.
AS_POSTGRES = ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups", "--inh-caps=+dac_read_search",
               "--ambient-caps=+dac_read_search"] if ROOT else []


def until(what, read):
    """Reads until there is something, and gives it."""
    end = time.monotonic() + PATIENCE
    while time.monotonic() < end:
        try:
            found = read()
        except (OSError, psycopg.Error):
            found = None
        if found:
            return found
        time.sleep(0.2)
    raise AssertionError(f"not within {PATIENCE} s: {what}")


class Member:
    def __init__(self, name, agent, ip, port, folder, programs, timings):
        self.name, self.agent, self.ip, self.port = name, agent, ip, port
        access = {"superuser": {"username": "postgres", "password": "s"},
                  "replication": {"username": "replica", "password": "r"}}
        config = {
            "scope": "demo",
            "name": name,
            "consul": {"host": agent, "register_service": True},
            "restapi": {"listen": f"{ip}:8008", "connect_address": f"{ip}:8008"},
            "bootstrap": {
                "dcs": timings,
                "initdb": [{"encoding": "UTF8"}, {"locale": "C"}, "no-sync"],
                "pg_hba": ["host all all 127.0.0.1/32 md5", "host replication replica 127.0.0.1/32 md5"],
            },
            "postgresql": {
                "listen": f"{ip}:{port}",
                "connect_address": f"{ip}:{port}",
                "data_dir": f"{folder}/{name}",
                "bin_dir": programs,
                "authentication": access,
                "parameters": {"unix_socket_directories": folder, "fsync": "off"},
            },
        }
        path = f"{folder}/{name}.yml"
        with open(path, "w", encoding="utf-8") as file:
            yaml.safe_dump(config, file)
        self.log = open(f"{folder}/{name}.log", "w+b")
        self.process = subprocess.Popen(
            [*AS_POSTGRES, sys.executable, "-m", "patroni", path], stdout=self.log, stderr=subprocess.STDOUT,
            cwd=folder, start_new_session=True, env={**os.environ, "HOME": folder},
        )

    def status(self) -> dict:
        try:
            with urllib.request.urlopen(f"http://{self.ip}:8008/patroni", timeout=5) as answer:
                return json.load(answer)
        except urllib.error.HTTPError as error:
            return json.load(error)

    def role(self):
        return self.status().get("role")

    def query(self, text):
        where = f"host={self.ip} port={self.port} user=postgres password=s dbname=postgres connect_timeout=5"
        with psycopg.connect(where, autocommit=True) as connection:
            found = connection.execute(text)
            return found.fetchall() if found.description else True

    def kill(self):
        """As the machine would fail: Patroni and PostgreSQL at once."""
        try:
            with open(f"{self.log.name.removesuffix('.log')}/postmaster.pid", encoding="ascii") as file:
                os.kill(int(file.readline()), signal.SIGKILL)
        except (FileNotFoundError, ProcessLookupError):
            pass
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()


def instances(agent, tag):
    with urllib.request.urlopen(f"http://{agent}/v1/health/service/demo?passing&tag={tag}", timeout=5) as answer:
        return [entry["Service"]["Port"] for entry in json.load(answer)]


def fail_over(leader: Member, other: Member, agent: str) -> None:
    leader.kill()
    until("another leader", lambda: other.role() in ("primary", "master"))
    until("a server that can be written", lambda: other.query("INSERT INTO kept VALUES (43)"))
    assert other.query("SELECT n FROM kept ORDER BY n") == [(42,), (43,)]
    until("its service", lambda: other.port in instances(agent, "primary"))


def stay(leader: Member) -> None:
    started = leader.query("SELECT pg_postmaster_start_time()")
    print("ready", flush=True)
    for _ in sys.stdin:
        killed = time.time()
        until("the leader reaches the store again", lambda: leader.status()["dcs_last_seen"] > killed + 3)
        leader.query("INSERT INTO kept VALUES (43)")
        print("still primary", flush=True)
    # A demotion restarts the server, and a promotion starts a new timeline.
    assert leader.query("SELECT pg_postmaster_start_time()") == started
    assert leader.status()["timeline"] == 1


def main(agents, stays):
    programs = sorted(glob.glob("/usr/lib/postgresql/*/bin"))[-1]
    folder = tempfile.mkdtemp(dir="/tmp")
    if ROOT:
        shutil.chown(folder, "postgres", "postgres")
    members = []
    try:
        # Their sockets in the folder are told apart by the ports.
        for name, agent, ip, port in zip(["one", "two"], agents, os.environ["ADDRESSES"].split(), [5432, 5433]):
            members.append(Member(name, agent, ip, port, folder, programs, DEFAULT if stays else FASTEST))
        leader = until("a leader", lambda: next((it for it in members if it.role() in ("primary", "master")), None))
        other = next(it for it in members if it is not leader)
        until("a table", lambda: leader.query("CREATE TABLE IF NOT EXISTS kept (n int)"))
        leader.query("INSERT INTO kept VALUES (42)")
        until("a replica with the row", lambda: other.query("SELECT n FROM kept") == [(42,)])
        until("services", lambda: instances(agents[0], "replica") == [other.port])
        if stays:
            stay(leader)
        else:
            fail_over(leader, other, agents[0])
        print("done")
    except BaseException:
        for member in members:
            member.log.seek(0)
            sys.stderr.write(f"--- {member.name}\n{member.log.read().decode(errors='replace')[-6000:]}\n")
        raise
    finally:
        for member in members:
            member.kill()
        shutil.rmtree(folder, ignore_errors=True)


if __name__ == "__main__":
    main(sys.argv[-2:], "--stay" in sys.argv)
