//! Address templates. The expected addresses are the ones that Consul 1.7.3 chooses on the same host.

use super::host::{self, VETH};
use crate::support::{assert_contains, needs};

const HOST: &str = "
ip link add a0 type veth peer name b0 && ip link set a0 up && ip link set b0 up
ip addr add 10.1.0.5/24 dev a0 && ip addr add 10.2.0.5/16 dev a0
ip addr add 192.168.0.5/24 dev b0 && ip addr add 11.1.1.1/24 dev b0
ip route add default via 192.168.0.1
until ip link show b0 | grep -q 'state UP'; do sleep 0.05; done
";

#[test]
fn templates_work_in_every_address_setting() {
    needs!(IP, VETH);
    let script = r#"
cat > a.hcl <<'END'
bind          = "{{ GetInterfaceIP \"a0\" }}"
advertise     = "{{ GetPrivateIP }}:7000"
rpc_addr      = "{{ GetPrivateIP }}:7373"
http_addr     = "{{ GetPrivateIP }}"
rest_addr     = "{{ GetPrivateIP }}:81"
dns_addr      = "{{ GetInterfaceIP `a0` }}:53"
recursors     = ["{{ GetPrivateIP }}"]
wan_bind      = "{{ GetPublicIP }}"
wan_advertise = "{{ GetPublicIP }}"
http_token    = "secret"
datacenter    = "x"
END
tidings agent -node=a -config-file=a.hcl -wan-encrypt="$(tidings keygen)" > a.log &
await 'Log data' a.log; cat a.log
tidings reload -config-file=a.hcl
tidings agent -node=b -bind='{{ GetPrivateIP }}:1' -rpc-addr=off -join='{{ GetInterfaceIP "a0" }}:7946' > b.log &
await 'Log data' b.log; cat b.log
"#;
    let output = host::run(&format!("{HOST}{script}"));
    assert_contains(
        &output,
        &[
            "Bind addr: '10.2.0.5:7946'",
            "Advertise addr: '192.168.0.5:7000'",
            "RPC addr: '192.168.0.5:7373'",
            "HTTP addr: '192.168.0.5:8500'",
            "Rest addr: '192.168.0.5:81'",
            "DNS addr: '10.2.0.5:53'",
            "WAN addr: '11.1.1.1:8302'",
            "Configuration reloaded",
            "Join completed",
        ],
    );
}

#[test]
fn a_list_of_templates_in_consuls_bind_addr_must_select_one_address() {
    needs!(IP, VETH);
    let script = r#"
present='{{ GetInterfaceIP "a0" }}' absent='{{ GetInterfaceIP "eth0" }}'
tidings migrate config -data-dir=d -bind="$present $absent" -serf-lan-port=1
tidings migrate config -data-dir=d -bind="$absent $present" -serf-lan-port=2 -advertise="$absent $present"
tidings agent -consul -check-config -data-dir=d -bind="$absent $absent"
tidings agent -consul -check-config -data-dir=d -bind="$present "'{{ GetInterfaceIPs "lo" }}'
echo done
"#;
    let output = host::run(&format!("{HOST}{script}"));
    assert_contains(
        &output,
        &[
            r#""bind": "10.2.0.5:1""#,
            r#""bind": "10.2.0.5:2""#,
            r#""advertise": "10.2.0.5""#,
            "GetInterfaceIP \"eth0\" found no address",
            "addresses, but this setting takes one",
        ],
    );
}

#[test]
fn unusable_templates_get_advice_and_no_dns_lookup() {
    needs!(IP, VETH);
    let script = r#"
tidings agent -bind='{{ range GetPrivateInterfaces }}{{ end }}'
tidings agent -bind='{{ GetInterfaceIP "eth0" }}'
tidings agent -check-config -retry-join='{{ $secret := "S3CRET" }}'
dns_queries
"#;
    let output = host::run(&format!("{HOST}{script}"));
    assert_contains(
        &output,
        &[
            "Invalid bind address: unsupported address template; use {{ GetInterfaceIP \"NAME\" }}",
            "GetInterfaceIP \"eth0\" found no address",
            "10.2.0.5 (a0)",
            "address 1 of 'retry_join': unsupported address template",
            "DNS queries: 0",
        ],
    );
    assert!(!output.contains("S3CRET"), "{output}");
}

#[test]
fn a_pipeline_must_select_one_bind_address() {
    needs!(IP, VETH);
    let script = r#"
pipeline='GetPrivateInterfaces | include "network" "10.0.0.0/8" | sort "-size"'
tidings agent -bind="{{ $pipeline | join \"address\" \" \" }}"
tidings agent -bind="{{ $pipeline | attr \"address\" }}" > a.log &
await 'Log data' a.log; cat a.log
"#;
    let output = host::run(&format!("{HOST}{script}"));
    assert_contains(
        &output,
        &["selects 2 addresses, but this setting takes one", "Bind addr: '10.1.0.5:7946'"],
    );
}
