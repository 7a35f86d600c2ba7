//! How commands and the agent behave on a host from `tidings setup`. The tests of `setup` itself are in `bundles`.

mod advice;
mod selection;
