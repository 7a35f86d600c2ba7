//! The program `tidings`.

use std::process::ExitCode;

fn main() -> ExitCode {
    ExitCode::from(tidings::cli::run_process())
}
