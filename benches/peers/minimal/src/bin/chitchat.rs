//! A chitchat member that prints the cluster size every second. Arguments: its address and a seed address.

use std::time::Duration;

use chitchat::transport::UdpTransport;
use chitchat::{ChitchatConfig, ChitchatId, ProtocolVersion, spawn_chitchat};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arg = |n| std::env::args().nth(n).ok_or("usage: ADDRESS SEED_ADDRESS");
    let config = ChitchatConfig {
        chitchat_id: ChitchatId::new(arg(1)?, 0, arg(1)?.parse()?),
        cluster_id: "minimal".to_owned(),
        gossip_interval: Duration::from_secs(1),
        listen_addr: arg(1)?.parse()?,
        seed_nodes: vec![arg(2)?],
        failure_detector_config: Default::default(),
        marked_for_deletion_grace_period: Duration::from_secs(3600),
        catchup_callback: None,
        extra_liveness_predicate: None,
        protocol_version: ProtocolVersion::V1,
    };
    let node = spawn_chitchat(config, Vec::new(), &UdpTransport).await?;
    loop {
        tokio::time::sleep(Duration::from_secs(1)).await;
        println!("{} members", node.chitchat().lock().await.live_nodes().count());
    }
}
