//! Enables huge pages for the heap. With thousands of nodes, memory accesses also stall on page table lookups, and huge
//! pages make the page tables small.

/// Smallest cluster size that benefits from huge pages.
const MEMBERS_MIN: usize = 500;

/// Enables huge pages if the cluster is large enough. May re-execute the process, so call it first.
pub(super) fn enlarge(members: usize) {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    if members >= MEMBERS_MIN {
        glibc::reexec();
    }
    #[cfg(not(all(target_os = "linux", target_env = "gnu")))]
    let _ = members >= MEMBERS_MIN;
}

/// glibc's allocator reads its settings only at process startup, so changing them requires a re-exec.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod glibc {
    use std::env::{self, VarError};
    use std::os::unix::process::CommandExt as _;
    use std::process::Command;

    const SETTINGS: &str = "GLIBC_TUNABLES";
    const PAGES: &str = "glibc.malloc.hugetlb";
    /// Environment variable that marks a re-executed process. `GLIBC_TUNABLES` cannot serve as the marker, because the
    /// system strips it from privileged programs.
    const REEXECUTED: &str = "TIDINGS_SIM_STARTED_ANEW";

    /// Re-executes this process with huge pages. Returns if that fails, was already done, or the user has set
    /// the tunable, even to `0`.
    pub(super) fn reexec() {
        if env::var_os(REEXECUTED).is_some() {
            return;
        }
        let Some(settings) = with_larger_pages(env::var(SETTINGS)) else { return };
        let Ok(program) = env::current_exe() else { return };
        let mut args = env::args_os();
        let mut again = Command::new(program);
        if let Some(name) = args.next() {
            again.arg0(name);
        }
        // Returns only on failure; the process then continues with normal pages.
        let _error = again.args(args).env(SETTINGS, settings).env(REEXECUTED, "1").exec();
    }

    /// Adds the huge page tunable to `settings`. Returns `None` if they already set it or are not valid Unicode.
    fn with_larger_pages(settings: Result<String, VarError>) -> Option<String> {
        match settings {
            Ok(settings) if settings.contains(PAGES) => None,
            Ok(settings) if !settings.is_empty() => Some(format!("{settings}:{PAGES}=1")),
            Ok(_) | Err(VarError::NotPresent) => Some(format!("{PAGES}=1")),
            Err(VarError::NotUnicode(_)) => None,
        }
    }

    #[cfg(test)]
    mod tests {
        use super::*;

        #[test]
        fn settings_of_others_stay_as_they_are() {
            let with = |settings: &str| with_larger_pages(Ok(settings.into()));
            assert_eq!(
                with_larger_pages(Err(VarError::NotPresent)).as_deref(),
                Some("glibc.malloc.hugetlb=1")
            );
            assert_eq!(with("").as_deref(), Some("glibc.malloc.hugetlb=1"));
            assert_eq!(
                with("glibc.malloc.check=3").as_deref(),
                Some("glibc.malloc.check=3:glibc.malloc.hugetlb=1")
            );
            assert_eq!(with("glibc.malloc.hugetlb=0"), None);
        }
    }
}
