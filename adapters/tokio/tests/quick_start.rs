//! Runs the test at the top of the README and of the API documentation.
#![allow(dead_code, reason = "the example has a `main` function")]

include!("../docs/quick-start/main.rs");
include!("../docs/quick-start/test.rs");

#[test]
fn the_readme_shows_the_tested_code() {
    for code in [
        include_str!("../docs/quick-start/main.rs"),
        include_str!("../docs/quick-start/test.rs"),
        include_str!("../docs/quick-start/dependencies.toml"),
    ] {
        assert!(include_str!("../README.md").contains(code), "copy this to the README:\n{code}");
    }
}
