//! Released examples whose code has not changed are compiled from where they are, without a copy. A checksum shows
//! that it is still the released code.

/// Release, file, and the checksum of the file in that release. A checksum is never updated.
const EXAMPLES: &[(&str, &str, u32)] = &[
    ("da6d756", "adapters/tokio/examples/embed.rs", 0x1e42_1f4d),
    ("da6d756", "core/examples/own_simulator.rs", 0x0928_7a15),
    ("da6d756", "core/examples/tick.rs", 0xf990_ebef),
    ("da6d756", "sim/examples/rider.rs", 0xd966_56c2),
    ("915e74c", "adapters/client/examples/cron.rs", 0x7729_713b),
    ("915e74c", "adapters/client/examples/grpc/greeter.rs", 0xc955_bc31),
    ("915e74c", "adapters/client/examples/grpc/main.rs", 0xa865_5eba),
    ("442c6c57", "adapters/client/examples/http.rs", 0xa77f_9534),
    ("442c6c57", "sim/examples/lease.rs", 0xe02c_32a8),
    ("94df75ba", "adapters/tokio/examples/shards.rs", 0x3e08_c444),
    ("1d352a54", "adapters/tokio/examples/tls.rs", 0x16b1_9b5e),
    ("e1c94e04", "adapters/tokio/examples/remember.rs", 0x226b_be31),
    ("e1c94e04", "core/examples/minimal.rs", 0xc9ed_07ff),
    ("e1c94e04", "core/examples/mio.rs", 0x0888_2d53),
];

/// CRC-32 of the code, without comment lines and the visibility of `main`.
fn checksum(source: &str) -> u32 {
    let source = source.replace("pub(crate) fn main", "fn main");
    let code: Vec<&str> = source.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
    crc32fast::hash(code.join("\n").as_bytes())
}

#[test]
fn examples_without_a_copy_have_their_released_code() {
    for &(release, file, released) in EXAMPLES {
        let source =
            std::fs::read_to_string(format!("{}/../../../{file}", env!("CARGO_MANIFEST_DIR"))).unwrap();
        assert!(
            checksum(&source) == released,
            "{file} has changed: save `git show {release}:{file}` in the `programs` folder of that release, \
             then remove its `#[path]` there and its row here"
        );
    }
}
