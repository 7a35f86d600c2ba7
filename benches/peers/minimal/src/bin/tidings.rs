//! A Tidings member that prints the cluster size every second. Arguments: its address and a seed address.

use std::time::Duration;

use tidings_tokio::core::{Config, Seeds};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arg = |n| std::env::args().nth(n).ok_or("usage: ADDRESS SEED_ADDRESS");
    let node = tidings_tokio::spawn(Config::lan(arg(1)?, arg(1)?.parse()?), Default::default())?;
    node.seek(Seeds::new([arg(2)?], Duration::from_secs(1))).await?;
    loop {
        tokio::time::sleep(Duration::from_secs(1)).await;
        println!("{} members", node.view().len());
    }
}
