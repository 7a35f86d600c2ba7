//! Mistyped settings must not put secrets into errors, logs or DNS queries. Every secret here contains `S3CR`.

use crate::support::{Spec, agent, web};

#[tokio::test]
async fn the_agent_rejects_invalid_addresses_from_any_client() {
    let agent = agent(&Spec::new("a", &["-http-addr=127.0.0.1:0"])).await;
    let error = agent.control().join(vec!["user:S3CRET@127.0.0.1".into()], false).await.unwrap_err();
    let (http, path) = (agent.http().unwrap().addr(), "/v1/agent/join/user:S3CRET@127.0.0.1");
    let response = web::put(http, path, "").await.text();
    for text in [error.to_string(), response] {
        assert!(text.contains("Cannot join address 1: it is a URL") && !text.contains("S3CR"), "{text}");
    }
}
