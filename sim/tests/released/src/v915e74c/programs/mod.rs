//! The examples of the client library. They need an agent, and are only compiled.

mod balanced;
#[path = "../../../../../../adapters/client/examples/cron.rs"]
mod cron;
#[path = "../../../../../../adapters/client/examples/grpc/main.rs"]
mod grpc;
mod http;
mod moving;
