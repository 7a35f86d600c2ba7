//! From a watch to something that `tonic`'s clients take instead of a channel.

use std::io::{Error, ErrorKind};
use std::time::Duration;

use hyper_util::rt::TokioIo;
use tidings_client::discovery::Watch;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tonic::Status;
use tonic::body::Body;
use tonic::transport::{Endpoint, Uri};
use tower::balance::p2c::Balance;
use tower::buffer::Buffer;
use tower::load::{CompleteOnResponse, PendingRequests};
use tower::util::BoxCloneSyncService;
use tower::{ServiceExt, service_fn};

/// Calls that wait for a server at most; more than that are held back.
const WAITING: usize = 1024;

/// A way to all instances of a service. Each call goes to the less busy of two.
pub(crate) type Balanced = BoxCloneSyncService<http::Request<Body>, http::Response<Body>, Status>;

/// Balances calls over the instances of a service, and goes round those that take no connections.
pub(crate) fn balanced(watch: Watch) -> Balanced {
    let endpoints = watch.endpoints(|instance, report| {
        let addr = instance.addr();
        let connect = service_fn(move |_: Uri| {
            let (addr, report) = (addr.clone(), report.clone());
            async move {
                let connected = timeout(Duration::from_secs(2), TcpStream::connect(addr)).await;
                let stream = connected.unwrap_or_else(|_| Err(Error::from(ErrorKind::TimedOut)));
                // If it failed, the next calls go to others, although the store may list it for a while.
                let stream = stream.inspect(|_| report.worked()).inspect_err(|_| report.failed())?;
                stream.set_nodelay(true)?;
                Ok::<_, Error>(TokioIo::new(stream))
            }
        });
        // `connect` knows the way: this name is only what requests have as their authority.
        let channel = Endpoint::from_static("http://service").connect_with_connector_lazy(connect);
        PendingRequests::new(channel, CompleteOnResponse::default())
    });
    let balance = Buffer::new(Balance::new(endpoints), WAITING);
    BoxCloneSyncService::new(balance.map_err(Status::from_error))
}
