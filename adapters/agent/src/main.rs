//! The program `tidings`.

use std::process::ExitCode;

/// musl's allocator has one lock for all threads, which can triple the CPU time of a request. glibc's is slow to free
/// what another thread has allocated. A program that embeds the agent keeps its own allocator.
#[cfg(any(target_env = "gnu", target_env = "musl"))]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    ExitCode::from(tidings::cli::run_process())
}
