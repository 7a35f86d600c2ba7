//! A hit counter that is served by axum and by tonic, and a client for each.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::post;
use http::uri::PathAndQuery;
use hyper_util::rt::TokioIo;
use tidings_tokio::ActorHandle;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tonic::transport::server::Connected;
use tonic::transport::{Endpoint, Server, Uri};
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;
use tower::service_fn;
use turmoil::net::{TcpListener, TcpStream};

use crate::actors::hits::Hits;

const HTTP_PORT: u16 = 80;
const GRPC_PORT: u16 = 50051;

/// Counts a hit, and announces it with a property and a user event. The first word of the result is the count, or `?`.
/// The rest shows what the member knows, so that any difference between two runs reaches the client.
async fn hit(member: &ActorHandle<Hits>, page: String) -> String {
    let count = member.call(page).await.ok().flatten().map_or("?".into(), |count| count.to_string());
    member.set_property("last", &count).await.expect("the member runs");
    member.user_event("hit", count.clone(), false).await.expect("the member runs");
    let view = member.view();
    let members = view
        .iter()
        .map(|it| format!(" {} {:?} {:?}", it.name(), it.status(), member.property(it.name(), "last")));
    count + &members.collect::<String>()
}

struct Listener(TcpListener);

impl axum::serve::Listener for Listener {
    type Io = TcpStream;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (TcpStream, SocketAddr) {
        self.0.accept().await.expect("accepting never fails in turmoil")
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }
}

pub(crate) async fn serve_http(member: ActorHandle<Hits>) -> turmoil::Result {
    let handler = async |State(member), Path(page)| hit(&member, page).await;
    let app = Router::new().route("/hits/{page}", post(handler)).with_state(member);
    Ok(axum::serve(Listener(TcpListener::bind(("0.0.0.0", HTTP_PORT)).await?), app).await?)
}

pub(crate) async fn hit_by_http(host: &str, page: &str) -> turmoil::Result<String> {
    let mut stream = TcpStream::connect((host, HTTP_PORT)).await?;
    stream.write_all(format!("POST /hits/{page} HTTP/1.0\r\n\r\n").as_bytes()).await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    Ok(response.split_once("\r\n\r\n").ok_or("the response is incomplete")?.1.to_owned())
}

#[derive(Clone, PartialEq, prost::Message)]
struct Text {
    #[prost(string, tag = "1")]
    text: String,
}

/// A turmoil connection that tonic's server accepts.
struct Accepted(TcpStream);

impl Connected for Accepted {
    type ConnectInfo = ();

    fn connect_info(&self) {}
}

impl AsyncRead for Accepted {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Accepted {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

/// Serves one method, which is written by hand so that the tests need no `protoc`.
pub(crate) async fn serve_grpc(member: ActorHandle<Hits>) -> turmoil::Result {
    let method = service_fn(move |request: Request<Text>| {
        let member = member.clone();
        async move { Ok::<_, Status>(Response::new(Text { text: hit(&member, request.into_inner().text).await })) }
    });
    let service = service_fn(move |request: http::Request<tonic::body::Body>| {
        let method = method.clone();
        async move {
            Ok::<_, Infallible>(tonic::server::Grpc::new(ProstCodec::default()).unary(method, request).await)
        }
    });
    let listener = TcpListener::bind(("0.0.0.0", GRPC_PORT)).await?;
    let incoming = futures_util::stream::unfold(listener, async |listener| {
        Some((listener.accept().await.map(|(stream, _)| Accepted(stream)), listener))
    });
    Ok(Server::builder().serve_with_incoming(service, incoming).await?)
}

pub(crate) async fn hit_by_grpc(host: &str, page: &str) -> turmoil::Result<String> {
    let connector = service_fn(|uri: Uri| async move {
        TcpStream::connect((uri.host().unwrap_or_default(), GRPC_PORT)).await.map(TokioIo::new)
    });
    let channel = Endpoint::try_from(format!("http://{host}"))?.connect_with_connector(connector).await?;
    let mut client = tonic::client::Grpc::new(channel);
    client.ready().await?;
    let (request, path) =
        (Request::new(Text { text: page.into() }), PathAndQuery::from_static("/Counter/Hit"));
    Ok(client.unary(request, path, ProstCodec::<Text, Text>::default()).await?.into_inner().text)
}
