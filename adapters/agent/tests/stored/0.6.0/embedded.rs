//! Wrote the directory `embedded`, as an example of `tidings-tokio` at commit e1c94e04. Both are frozen.
//!
//! The agent does not use `Options::data_dir`, so `write.sh` cannot cover that format.

use tidings_core::registry::command::RegistryCommand;
use tidings_core::registry::service::Service;
use tidings_core::{Config, KeyCommand};
use tidings_tokio::{Options, spawn};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let [old, new, spare] = [1, 2, 3].map(|byte| vec![byte; 16]);
    let start = |name: &str, addr: &str, data_dir: Option<&str>| {
        let mut config = Config::lan(name, addr.parse().unwrap());
        config.registry.enabled = true;
        config.security.keys = vec![old.clone().into(), spare.clone().into()];
        let mut options = Options::default();
        options.data_dir = data_dir.map(Into::into);
        spawn(config, options)
    };
    let peer = start("beta", "127.0.0.1:18501", None)?;
    let node = start("alpha", "127.0.0.1:18500", Some("embedded"))?;
    node.join(vec![peer.local_addr().to_string()], false).await?;
    node.keys(KeyCommand::Install(new.clone().into())).await?;
    node.keys(KeyCommand::Use(new.into())).await?;
    node.keys(KeyCommand::Remove(old.into())).await?;
    node.set_property("shard", "7").await?;
    let service = Service { name: "greeter".into(), port: 80, ..Service::default() };
    let id = "greeter-1".into();
    node.register(RegistryCommand::Register { id, service, checks: vec![], replace_checks: false }).await?;
    Ok(node.shutdown().await?)
}
