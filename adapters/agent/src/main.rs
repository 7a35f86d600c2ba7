//! The program `tidings`.

use std::process::ExitCode;

/// musl's allocator has one lock for all threads, which can triple the CPU time of a request. glibc's is slow to free
/// what another thread has allocated. A program that embeds the agent keeps its own allocator.
#[cfg(any(target_env = "gnu", target_env = "musl"))]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Has the allocator return freed memory to the system sooner. With its defaults, the agent's memory would grow with the
/// rate of changes, and a burst of large messages would take more than the agent's limits allow for.
#[cfg(any(target_env = "gnu", target_env = "musl"))]
fn release_memory_promptly() {
    use mimalloc::sys::{
        mi_option_arena_purge_immediate_size, mi_option_generic_collect, mi_option_page_full_retain,
        mi_option_purge_delay, mi_option_set,
    };

    for (option, value) in [
        // In KiB. Larger buffers are returned as soon as they are freed.
        (mi_option_arena_purge_immediate_size, 500),
        // In milliseconds. With 10, uncached lookups take a quarter more CPU time, to fault their pages in again.
        (mi_option_purge_delay, 100),
        // A thread collects its empty pages after this many slow allocations.
        (mi_option_generic_collect, 1000),
        // A thread does not keep its full pages to itself.
        (mi_option_page_full_retain, 0),
    ] {
        // SAFETY: the call takes no pointers. It is not thread-safe, and `main` makes it before starting any thread.
        unsafe { mi_option_set(option, value) };
    }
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
    release_memory_promptly();
    ExitCode::from(tidings::cli::run_process())
}
