//! Replays the requests recorded from Consul against a store in etcd.

use super::server::{Etcd, is_installed};
use crate::support::recordings;
use crate::support::store::Indexes;

#[tokio::test]
async fn keys_sessions_and_transactions_go_as_recorded() {
    if is_installed() {
        let etcd = Etcd::alone(&[]);
        let store = format!("-store=etcd://{}", etcd.client);
        assert_eq!(recordings::early(&store, Indexes::OfMoments).await, 129);
    }
}

#[tokio::test]
async fn the_store_goes_as_recorded_at_depth() {
    if is_installed() {
        let etcd = Etcd::alone(&[]);
        let store = format!("-store=etcd://{}", etcd.client);
        assert_eq!(recordings::at_depth(&store, Indexes::OfMoments).await, 363);
    }
}
