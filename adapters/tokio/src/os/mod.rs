//! Code that differs between operating systems. The public items are only for the other Tidings crates.

#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

#[cfg(unix)]
pub(crate) use unix::{Lock, bind, create_private, create_private_dir, is_same_file, lock};
#[cfg(windows)]
pub use windows::connect;
#[cfg(windows)]
pub(crate) use windows::{Lock, bind, create_private, create_private_dir, is_same_file, lock};

/// Whether an interface is down, or is a bridge to this host's containers or virtual machines.
pub(crate) fn is_bridge_or_down(interface: &if_addrs::Interface) -> bool {
    if cfg!(target_os = "linux") {
        let path = std::path::Path::new("/sys/class/net").join(&interface.name);
        let state = std::fs::read_to_string(path.join("operstate")).unwrap_or_default();
        path.join("bridge").exists() || state.trim() == "down"
    } else {
        !interface.is_oper_up() || is_bridge_name(&interface.name)
    }
}

/// Recognizes the names that macOS, Hyper-V, WSL, VMware and VirtualBox give to their virtual networks.
fn is_bridge_name(name: &str) -> bool {
    const PREFIXES: [&str; 6] = ["bridge", "vmnet", "vboxnet", "vEthernet", "VMware", "VirtualBox"];
    PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use super::is_bridge_name;

    #[test]
    fn virtual_networks_are_recognized_by_name() {
        for name in ["bridge100", "vmnet8", "vEthernet (WSL)", "VMware Network Adapter VMnet1"] {
            assert!(is_bridge_name(name), "{name}");
        }
        for name in ["en0", "utun3", "Ethernet 2", "Wi-Fi"] {
            assert!(!is_bridge_name(name), "{name}");
        }
    }
}
