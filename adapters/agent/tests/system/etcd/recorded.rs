//! Replays the requests recorded from Consul against a store in etcd.

use crate::support::etcd::Etcd;
use crate::support::needs;
use crate::support::recordings::{self, Indexes};

#[tokio::test]
async fn keys_sessions_and_transactions_go_as_recorded() {
    needs!(ETCD, ETCDCTL);
    let etcd = Etcd::alone(&[]);
    let store = format!("-store=etcd://{}", etcd.client);
    assert_eq!(recordings::early(&store, Indexes::OfMoments).await, 129);
}

#[tokio::test]
async fn the_store_goes_as_recorded_at_depth() {
    needs!(ETCD, ETCDCTL);
    let etcd = Etcd::alone(&[]);
    let store = format!("-store=etcd://{}", etcd.client);
    assert_eq!(recordings::at_depth(&store, Indexes::OfMoments).await, 363);
}
