//! A service of one method, by hand, so that no `protoc` is needed:
//!
//! ```proto
//! service Greeter { rpc Greet(Text) returns (Text); }
//! message Text { string text = 1; }
//! ```

use std::convert::Infallible;

use http::uri::PathAndQuery;
use tokio::net::TcpListener;
use tonic::body::Body;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;
use tower::service_fn;

use super::balanced::Balanced;

#[derive(Clone, PartialEq, prost::Message)]
struct Text {
    #[prost(string, tag = "1")]
    text: String,
}

/// Greets the caller.
pub(crate) async fn serve(listener: TcpListener, name: String) -> Result<(), tonic::transport::Error> {
    let greet = service_fn(move |request: Request<Text>| {
        let text = format!("{name} greets {}", request.get_ref().text);
        async move { Ok::<_, Status>(Response::new(Text { text })) }
    });
    let serve = service_fn(move |request: http::Request<Body>| {
        let greet = greet.clone();
        async move {
            let mut grpc = tonic::server::Grpc::new(ProstCodec::default());
            Ok::<_, Infallible>(grpc.unary(greet, request).await)
        }
    });
    let incoming = TcpIncoming::from(listener).with_nodelay(Some(true));
    Server::builder().serve_with_incoming(serve, incoming).await
}

/// Calls it.
pub(crate) struct Client(tonic::client::Grpc<Balanced>);

impl Client {
    pub(crate) fn new(way: Balanced) -> Client {
        Client(tonic::client::Grpc::new(way))
    }

    pub(crate) async fn greet(&mut self, who: &str) -> Result<String, Status> {
        self.0.ready().await?;
        let (request, path) = (Text { text: who.to_owned() }, PathAndQuery::from_static("/Greeter/Greet"));
        let answer = self.0.unary(Request::new(request), path, ProstCodec::<Text, Text>::default()).await?;
        Ok(answer.into_inner().text)
    }
}
