//! Tells someone who runs `cargo test -p tidings-core` where the unit tests are.

fn main() {
    eprintln!(
        "The core's unit tests are in another package. Run them with `cargo test -p tidings-core-tests`.\n"
    );
}
