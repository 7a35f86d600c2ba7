"""Clones hosts by the recipe in docs/automation.md, with real cloud-init. `.ci/long automation` runs this.

Usage: images.py PATH_TO_PACKAGE PATH_TO_CLOUD_INIT_PACKAGE

cloud-init exists only inside the test's hosts, which have no route to any other network. It reads its data from files.
"""

import base64
import sys
from pathlib import Path

from fleet import BootedHost, Fleet, documented, enter_sandbox, follow, shut_down
from guide import UNITS, Host, shell, until

# Without `fs_label`, NoCloud does not search the disks. The other modules manage disks, users and packages, which these hosts lack.
CLOUD_CONFIG = """
datasource_list: [NoCloud]
datasource: {NoCloud: {fs_label: null}}
network: {config: disabled}
cloud_init_modules: [set_hostname, update_hostname]
cloud_config_modules: [runcmd]
cloud_final_modules: [scripts-user, final-message]
"""
SEED = "/var/lib/cloud/seed/nocloud"


def clone(number: int, image: str, user_data: str = "user-data") -> Host:
    """Boots a host from an image, and returns when cloud-init has finished."""
    host = BootedHost(number, image)
    # With any other data source, cloud-init would search for a metadata service.
    assert host.run("grep -rh ^datasource_list /etc/cloud") == "datasource_list: [NoCloud]\n"
    assert [line.split()[0] for line in host.run("ip route").splitlines()] == ["10.0.0.0/24"]
    host.run(f"""
        hostname template
        install -D -m 600 {user_data} {SEED}/user-data
        echo '{{instance-id: i-{number}, local-hostname: {host.name}}}' > {SEED}/meta-data
    """)
    host.boot("cloud-init.target")
    assert f"DataSourceNoCloud [seed={SEED}]" in host.run("cat /run/cloud-init/result.json")
    assert not any("url_helper" in line for line in host.log("cloud-init")), "cloud-init has sent a request"
    return host


class Images(Fleet):
    def __init__(self) -> None:
        super().__init__()
        self.init()
        self.install_bundles()
        self.create_application()
        self.laptop.run(documented("#cloud-config"))
        self.node_ids = {self.node_id(host) for host in self.hosts.values()}

    def node_id(self, host: Host) -> str:
        return host.run("cat /var/lib/tidings/node-id")

    def traces(self) -> str:
        """Arguments for grep that match the secrets, and the bundle as the user data has it."""
        encoded = base64.b64encode(Path("cluster/client.bundle").read_bytes()).decode()
        return "-F " + " ".join(f"-e '{it}'" for it in [*self.secrets(), encoded[300:400]])

    def launch(self, image: str, *numbers: int) -> None:
        assert shell(f"grep -c {self.traces()} {image}.tar || true") == "0\n", "the image has a secret"
        for number in numbers:
            host = self.hosts[number] = clone(number, image)
            assert "status: done" in host.run(documented("cloud-init status"))
            host.run("tidings kv put -token-file=cluster/operator.token hello world")
            assert self.node_id(host) not in self.node_ids
            self.node_ids.add(self.node_id(host))
            assert host.run(f"grep -rl {self.traces()} /var/log || true") == ""
            assert host.run(f"sudo -u nomad grep -rls {self.traces()} /etc /var /run/cloud-init || true") == ""
            until("the clone is a member", lambda host=host: f"{host.ip}:7946" in self.operate(f"tidings members -name={host.name}"))
        self.await_hosts()

    def image_with_only_the_package(self) -> None:
        template = Host(20)
        template.write("etc/cloud/cloud.cfg.d/99-test.cfg", CLOUD_CONFIG)
        template.run(f"""
            cp -a cloud-init/{{usr,etc}} /
            cp /usr/lib/os-release /etc
            cp cloud-init/lib/systemd/system/* {UNITS}
            systemctl enable cloud-init-local cloud-init cloud-config cloud-final
        """)
        shut_down(template, "blank")
        # Amazon EC2 allows no more.
        assert Path("user-data").stat().st_size < 16_000
        self.launch("blank", 21, 22)
        self.await_doctor()

    def image_of_a_used_host(self) -> None:
        template = self.hosts.pop(22)
        template.run("tidings register -token-file=cluster/operator.token -name=inherited -port=80")
        until("the service is known", lambda: "inherited" in self.operate("tidings services"))
        template.run(documented("cloud-init clean"))
        shut_down(template, "used")
        self.launch("used", 23, 24)
        assert "inherited" not in self.operate("tidings services")
        self.await_doctor()

    def outdated_user_data(self) -> None:
        """This step comes last, because `doctor` remembers a wrong gossip key for three minutes."""
        self.operate("tidings keys -rotate; tidings init -update cluster; sed s/-wait=5m/-wait=20s/ user-data > outdated")
        host = self.hosts[25] = clone(25, "blank", "outdated")
        host.fails(documented("cloud-init status"), "status: error")
        assert any("outdated gossip key" in line for line in host.log("cloud-init-output"))
        self.install_bundles()
        self.laptop.run(documented("#cloud-config"))
        self.launch("blank", 26)


if __name__ == "__main__":
    package, cloud_init = (Path(it).resolve() for it in sys.argv[1:])
    enter_sandbox(package)
    shell(f"dpkg-deb --extract {cloud_init} cloud-init")
    test = Images()
    follow(test.image_with_only_the_package, test.image_of_a_used_host, test.outdated_user_data)
