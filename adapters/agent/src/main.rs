//! The program `tidings`.

use std::process::ExitCode;

/// musl's allocator has one lock for all threads, which can triple the CPU time of a request. glibc's is slow to free
/// what another thread has allocated. A program that embeds the agent keeps its own allocator.
#[cfg(any(target_env = "gnu", target_env = "musl"))]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Has the allocator return large buffers to the system as soon as they are freed. By default it keeps them for a
/// while, so a burst of large messages would take more memory than the agent's limits allow for.
#[cfg(any(target_env = "gnu", target_env = "musl"))]
fn release_large_buffers_promptly() {
    use mimalloc::sys::{mi_option_arena_purge_immediate_size, mi_option_set};

    const LARGE_KIB: std::ffi::c_long = 1024;
    // SAFETY: the call takes no pointers. It is not thread-safe, and `main` makes it before starting any thread.
    unsafe { mi_option_set(mi_option_arena_purge_immediate_size, LARGE_KIB) };
}

/// The allocator turns off transparent huge pages before `main` runs. Whether they were on must be read even earlier.
#[cfg(any(target_env = "gnu", target_env = "musl"))]
mod huge_pages {
    use std::sync::atomic::{AtomicBool, Ordering};

    use nix::sys::prctl::get_thp_disable;

    static WERE_ALLOWED: AtomicBool = AtomicBool::new(false);

    // SAFETY: the function makes one system call and sets an atomic, so it needs nothing to be initialized. Constructors
    // run in the order of their numbers, and the allocator's has 101.
    #[used]
    #[unsafe(link_section = ".init_array.00100")]
    static CONSTRUCTOR: extern "C" fn() = record;

    extern "C" fn record() {
        WERE_ALLOWED.store(get_thp_disable() == Ok(false), Ordering::Relaxed);
    }

    pub(super) fn restore_in_children() {
        if WERE_ALLOWED.load(Ordering::Relaxed) && get_thp_disable() == Ok(true) {
            tidings::restore_huge_pages_in_children();
        }
    }
}

fn main() -> ExitCode {
    #[cfg(any(target_env = "gnu", target_env = "musl"))]
    huge_pages::restore_in_children();
    #[cfg(any(target_env = "gnu", target_env = "musl"))]
    release_large_buffers_promptly();
    ExitCode::from(tidings::cli::run_process())
}
