//! `/v1/agent/host` (`adapters/agent/docs/http.md#agent`). Unavailable values are zero or empty.

use std::collections::BTreeMap;

use nix::sys::utsname::uname;
use serde_json::{Map, Value, json};
use tidings_agent_runtime::os::{self, DiskUsage, HostInfo};
use tidings_agent_runtime::util::hostname::hostname;
use tidings_agent_runtime::util::unix_time;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::Response;

use crate::consul::api::ConsulApi;

/// Memory figures: the name in the API, and the name in [`HostInfo::memory`].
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

pub(crate) async fn host(api: &ConsulApi, _: &Request) -> Response {
    let (now, info) = (unix_time::now(), os::host_info());
    Response::json(json!({
        "Memory": memory(&info.memory),
        "CPU": processors(&info.processors),
        "Host": system(api, &info, now.as_secs()),
        "Disk": disk(),
        "CollectionTime": u64::try_from(now.as_nanos()).unwrap_or(u64::MAX),
        "Errors": null,
    }))
}

fn memory(figures: &BTreeMap<String, u64>) -> Value {
    let of = |name: &str| figures.get(name).copied().unwrap_or(0);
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

fn processors(all: &[BTreeMap<String, String>]) -> Value {
    let each = all.iter().map(|processor| {
        let of = |name: &str| processor.get(name).map_or("", String::as_str);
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

fn system(api: &ConsulApi, info: &HostInfo, now: u64) -> Value {
    let uptime = info.uptime.as_secs();
    let of = |name: &str| info.release.get(name).map_or("", String::as_str);
    json!({
        "hostname": hostname(),
        "uptime": uptime,
        "bootTime": now.saturating_sub(uptime),
        "procs": info.processes,
        "os": os::NAME,
        "platform": of("ID"),
        "platformFamily": of("ID_LIKE"),
        "platformVersion": of("VERSION_ID"),
        "kernelVersion": uname().map(|names| names.release().to_string_lossy().into_owned()).unwrap_or_default(),
        "kernelArch": std::env::consts::ARCH,
        "virtualizationSystem": "",
        "virtualizationRole": "",
        "hostid": api.catalog.node().config().registry.node.as_ref().map_or("", |info| &info.id),
    })
}

/// The file system the agent was started in.
fn disk() -> Value {
    let path = std::env::current_dir().unwrap_or_else(|_| "/".into());
    let Some(DiskUsage { total, used, available: free, inodes, inodes_free }) = os::disk_usage(&path) else {
        return json!({ "path": path });
    };
    let inodes_used = inodes.saturating_sub(inodes_free);
    json!({
        "path": path,
        "fstype": "",
        "total": total,
        "free": free,
        "used": used,
        "usedPercent": percent(used, used + free),
        "inodesTotal": inodes,
        "inodesUsed": inodes_used,
        "inodesFree": inodes_free,
        "inodesUsedPercent": percent(inodes_used, inodes),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_are_converted_to_the_fields_of_the_api() {
        let figures = [("MemTotal", 1_024_000), ("MemAvailable", 256_000), ("HugePages_Total", 3)];
        let all = memory(&figures.map(|(name, value)| (name.into(), value)).into());
        assert_eq!((&all["total"], &all["used"]), (&json!(1_024_000), &json!(768_000)));
        assert_eq!((&all["usedPercent"], &all["hugepagestotal"]), (&json!(75.0), &json!(3)));
        assert_eq!(memory(&BTreeMap::new())["total"], json!(0));
        let first = [("processor", "0"), ("model name", "A B"), ("cpu MHz", "2400.5"), ("flags", "x y")];
        let all =
            processors(&[first.map(|(name, value)| (name.into(), value.into())).into(), BTreeMap::new()]);
        assert_eq!(all.as_array().map(Vec::len), Some(2));
        assert_eq!((&all[0]["modelName"], &all[0]["mhz"]), (&json!("A B"), &json!(2400.5)));
        assert_eq!(all[0]["flags"], json!(["x", "y"]));
        assert_eq!(processors(&[]), json!([]));
    }
}
