//! `/v1/agent/host`: host information from Linux's files (`adapters/agent/docs/http.md#agent`). Unavailable values are
//! zero or empty.

use std::fs;

use nix::sys::statvfs::statvfs;
use serde_json::{Map, Value, json};

use crate::consul::api::ConsulApi;
use crate::util::hostname::hostname;
use crate::util::unix_time;
use crate::web::request::Request;
use crate::web::response::Response;

/// Memory figures: the API's name, and that in `/proc/meminfo` (in KiB).
const MEMORY: [(&str, &str); 32] = [
    ("total", "MemTotal"),
    ("available", "MemAvailable"),
    ("free", "MemFree"),
    ("active", "Active"),
    ("inactive", "Inactive"),
    ("wired", ""),
    ("laundry", ""),
    ("buffers", "Buffers"),
    ("cached", "Cached"),
    ("writeback", "Writeback"),
    ("dirty", "Dirty"),
    ("writebacktmp", "WritebackTmp"),
    ("shared", "Shmem"),
    ("slab", "Slab"),
    ("sreclaimable", "SReclaimable"),
    ("sunreclaim", "SUnreclaim"),
    ("pagetables", "PageTables"),
    ("swapcached", "SwapCached"),
    ("commitlimit", "CommitLimit"),
    ("committedas", "Committed_AS"),
    ("hightotal", "HighTotal"),
    ("highfree", "HighFree"),
    ("lowtotal", "LowTotal"),
    ("lowfree", "LowFree"),
    ("swaptotal", "SwapTotal"),
    ("swapfree", "SwapFree"),
    ("mapped", "Mapped"),
    ("vmalloctotal", "VmallocTotal"),
    ("vmallocused", "VmallocUsed"),
    ("vmallocchunk", "VmallocChunk"),
    ("hugepagestotal", "HugePages_Total"),
    ("hugepagesfree", "HugePages_Free"),
];

/// Reads a few files in `/proc`, which does not block.
pub(crate) async fn host(api: &ConsulApi, _: &Request) -> Response {
    let now = unix_time::now();
    Response::json(json!({
        "Memory": memory(&read("/proc/meminfo")),
        "CPU": processors(&read("/proc/cpuinfo")),
        "Host": system(api, now.as_secs()),
        "Disk": disk(),
        "CollectionTime": u64::try_from(now.as_nanos()).unwrap_or(u64::MAX),
        "Errors": null,
    }))
}

fn read(path: &str) -> String {
    fs::read_to_string(path).map(|text| text.trim_end().to_owned()).unwrap_or_default()
}

/// The resident memory of this process; 0 if it is unknown.
pub(super) fn resident_bytes() -> u64 {
    quantity(&read("/proc/self/status"), "VmRSS")
}

/// The number in a `name: number [kB]` line, with kilobytes converted to bytes; 0 if there is no such line.
fn quantity(text: &str, name: &str) -> u64 {
    let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    let mut words = line.unwrap_or_default().split_whitespace();
    let number: u64 = words.next().and_then(|word| word.parse().ok()).unwrap_or(0);
    if words.next() == Some("kB") { number * 1024 } else { number }
}

fn memory(text: &str) -> Value {
    let of = |name: &str| quantity(text, name);
    let mut all: Map<String, Value> =
        MEMORY.iter().map(|(name, known)| ((*name).into(), json!(of(known)))).collect();
    let (total, available) = (of("MemTotal"), of("MemAvailable"));
    let used = total.saturating_sub(available);
    all.insert("used".into(), json!(used));
    all.insert("usedPercent".into(), json!(percent(used, total)));
    all.insert("hugepagesize".into(), json!(of("Hugepagesize")));
    all.into()
}

fn percent(part: u64, sum: u64) -> f64 {
    if sum == 0 { 0.0 } else { part as f64 * 100.0 / sum as f64 }
}

/// Each processor is a paragraph of `name : value` lines.
fn processors(text: &str) -> Value {
    let each = text.split("\n\n").filter(|part| part.contains("processor")).map(|part| {
        let of = |name: &str| {
            let lines = part.lines().filter_map(|line| line.split_once(':'));
            lines.into_iter().find(|(key, _)| key.trim() == name).map_or("", |(_, value)| value.trim())
        };
        let number =
            |name: &str| of(name).split(' ').next().and_then(|it| it.parse().ok()).unwrap_or(0.0_f64);
        let integer = |name: &str| number(name) as i64;
        json!({
            "cpu": integer("processor"),
            "vendorId": of("vendor_id"),
            "family": of("cpu family"),
            "model": of("model"),
            "stepping": integer("stepping"),
            "physicalId": of("physical id"),
            "coreId": of("core id"),
            "cores": 1,
            "modelName": of("model name"),
            "mhz": number("cpu MHz"),
            "cacheSize": integer("cache size"),
            "flags": of("flags").split_whitespace().collect::<Vec<_>>(),
            "microcode": of("microcode"),
        })
    });
    each.collect()
}

fn system(api: &ConsulApi, now: u64) -> Value {
    let uptime = read("/proc/uptime");
    let uptime = uptime.split(['.', ' ']).next().and_then(|it| it.parse::<u64>().ok()).unwrap_or(0);
    let release = read("/etc/os-release");
    let of = |name: &str| {
        let line = release.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('='));
        line.unwrap_or_default().trim_matches('"').to_owned()
    };
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    let processes =
        processes.filter(|it| it.file_name().to_string_lossy().bytes().all(|b| b.is_ascii_digit()));
    json!({
        "hostname": hostname(),
        "uptime": uptime,
        "bootTime": now.saturating_sub(uptime),
        "procs": processes.count(),
        "os": std::env::consts::OS,
        "platform": of("ID"),
        "platformFamily": of("ID_LIKE"),
        "platformVersion": of("VERSION_ID"),
        "kernelVersion": read("/proc/sys/kernel/osrelease"),
        "kernelArch": std::env::consts::ARCH,
        "virtualizationSystem": "",
        "virtualizationRole": "",
        "hostid": api.catalog.node().config().registry.node.as_ref().map_or("", |info| &info.id),
    })
}

/// The file system the agent was started in.
fn disk() -> Value {
    let path = std::env::current_dir().unwrap_or_else(|_| "/".into());
    let Ok(found) = statvfs(&path) else { return json!({ "path": path }) };
    let block = found.fragment_size();
    let (total, free) = (found.blocks() * block, found.blocks_available() * block);
    let used = (found.blocks() - found.blocks_free()) * block;
    let inodes_used = found.files() - found.files_free();
    json!({
        "path": path,
        "fstype": "",
        "total": total,
        "free": free,
        "used": used,
        "usedPercent": percent(used, used + free),
        "inodesTotal": found.files(),
        "inodesUsed": inodes_used,
        "inodesFree": found.files_free(),
        "inodesUsedPercent": percent(inodes_used, found.files()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn system_files_are_parsed() {
        let all = memory(
            "MemTotal:       1000 kB\nMemFree:  10 kB\nMemAvailable:    250 kB\nHugePages_Total:       3\n",
        );
        assert_eq!((&all["total"], &all["used"]), (&json!(1_024_000), &json!(768_000)));
        assert_eq!((&all["usedPercent"], &all["hugepagestotal"]), (&json!(75.0), &json!(3)));
        assert_eq!(memory("nonsense")["total"], json!(0));
        let text = "processor\t: 0\nmodel name\t: A B\ncpu MHz\t\t: 2400.5\nflags : x y\n\nprocessor\t: 1\n";
        let all = processors(text);
        assert_eq!(all.as_array().map(Vec::len), Some(2));
        assert_eq!((&all[0]["modelName"], &all[0]["mhz"]), (&json!("A B"), &json!(2400.5)));
        assert_eq!(all[0]["flags"], json!(["x", "y"]));
        assert_eq!(processors(""), json!([]));
    }
}
