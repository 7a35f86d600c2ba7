use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::json;
use tidings_agent_runtime::log::Level;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;

use super::*;
use crate::jwt::{Config, parse_jwks};

const DOWN: &str = "503 Down\r\n\r\n";

fn key() -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[7; 32]).unwrap()
}

fn published(headers: &str) -> String {
    let jwk =
        json!({"kty": "OKP", "crv": "Ed25519", "kid": "a", "x": URL_SAFE_NO_PAD.encode(key().public_key())});
    format!("200 OK\r\n{headers}\r\n\r\n{}", json!({"keys": [jwk]}))
}

/// Starts an issuer that sends these responses, and then repeats the last one.
async fn issuer(responses: Vec<String>) -> Config {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    tokio::spawn(async move {
        for response in responses.iter().chain(responses.last().into_iter().cycle()) {
            let (mut stream, mut request) =
                (BufReader::new(listener.accept().await.unwrap().0), String::new());
            while stream.read_line(&mut request).await.unwrap() > 2 {}
            assert!(request.contains("user-agent: Tidings/"), "{request}");
            stream.write_all(format!("HTTP/1.0 {response}").as_bytes()).await.unwrap();
        }
    });
    Config::parse(json!({"JWKSURL": url, "JWTSupportedAlgs": "EdDSA"}).as_object().unwrap().clone()).unwrap()
}

async fn logs_in_after(minutes: u64, cache: &KeyCache, config: &Config) -> bool {
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(minutes * 60)).await;
    tokio::time::resume();
    let text = [r#"{"alg":"EdDSA","kid":""}"#, r#"{"iat":1,"exp":1e11}"#]
        .map(|it| URL_SAFE_NO_PAD.encode(it))
        .join(".");
    let text = format!("{text}.{}", URL_SAFE_NO_PAD.encode(key().sign(text.as_bytes())));
    cache
        .verify(&Metadata::default(), &Jwt::parse(&text, config).unwrap(), &Log::new(Level::Info, None))
        .await
        .is_ok()
}

#[tokio::test]
async fn keys_outlast_an_outage_for_their_max_age_but_not_a_withdrawal() {
    for (headers, later, minutes) in [
        ("Cache-Control: public, max-age=86400", DOWN, 1440),
        ("Cache-Control: max-age=9999999", DOWN, 1440),
        ("Cache-Control: max-age=7200\r\nAge: 3600", DOWN, 60),
        ("Cache-Control: no-store, max-age=7200", DOWN, 10),
        ("Server: test", DOWN, 10),
        ("Cache-Control: max-age=86400", "200 OK\r\n\r\n{\"keys\": []}", 10),
    ] {
        let (cache, config) = (KeyCache::default(), issuer(vec![published(headers), later.to_owned()]).await);
        for (pause, expected) in [(0, true), (minutes - 1, true), (2, false)] {
            assert_eq!(logs_in_after(pause, &cache, &config).await, expected, "{headers} {pause}");
        }
    }
}

#[tokio::test]
async fn only_a_few_redirects_are_followed() {
    for (location, count, expected) in
        [("/next", 5, true), ("/next", 6, false), ("ftp://127.0.0.1/", 1, false)]
    {
        let mut responses = vec![format!("302 Found\r\nLocation: {location}\r\n\r\n"); count];
        responses.push(published("Server: test"));
        assert_eq!(issuer(responses).await.check_jwks().await.is_ok(), expected, "{location} {count}");
    }
}

#[test]
fn the_numbers_of_an_rsa_key_may_have_leading_zeros() {
    const MODULUS: &str = "\
        3FVpYcwmTHqwuwf6rbCh6IWxD5ze2RQ7Yqj_onG4kQv9B8DszKSj2UfDKjp3Z5JDXq_tYWZQ4ZK_OwFVu4XFb_q0vtHYc6Nvsr3A\
        ec3rfyVJd34euhMkkTiC1P9rpo5jfxaT2ifCpZlDbrVwXzThctCZmxFfOf0VXoYzvHcNlIqE-O2cKUbhDN29Ani7A8KqtMII2HEY\
        v_swFPvBfA9SespZaxWBwui8JDWHrX_Hd84erzsiQbVkvbdspJ3TaLXYNIsiDzzPz1VWgVA6q7bS8yBwRgtz-TjDm_vcISHS3gyC\
        llStY9DCytKq0Ozh-quo6TbrWawdzMN8QUb2PKvmRw";
    const JWT: &str = "\
        eyJhbGciOiJSUzI1NiJ9.eyJpYXQiOjEsImV4cCI6MWUxMX0.bbtG8C9Rv5TDDb8dbA2RYwGtNwTp0DzhaeFwVy_ju3s6gZzy5Vn\
        ALPReW9Q7MjjclGHsIJFQw1hhPEcrrvr94TNwB58PTy1xi0WXcWt2KS4WJxt_X5bz0cURN26ehLx0EXiNFY6CgNaL7soVK5p8Q4D\
        cLNNfx5wBP8E3Rn6hcQXJApx8QWr1jX7IOqz4MdfEbiIpMoAkknUt_9lXg5ZaYlni1GgkXR0KKdwaMfe3wvBRx8KqIcfyvReNbRK\
        b6yfaHYkR0Z9F8eB4zUlhScyJ4hpjN-NtbKjvNhmWZYgrff1pdWTnvQIQxw2YcQA_dR6m0lqd2pQLuUbijkCXE7taJg";
    let modulus = URL_SAFE_NO_PAD.decode(MODULUS).unwrap();
    let config = Config::parse(json!({"JWKSURL": "http://localhost/"}).as_object().unwrap().clone()).unwrap();
    for (zeros, exponent, expected) in [
        (0, &[1, 0, 1][..], true),
        (1, &[1, 0, 1], true),
        (2, &[1, 0, 1], true),
        (0, &[0, 1, 0, 1], true),
        (0, &[0, 0, 0, 0, 0, 1, 0, 1], true),
        (0, &[0, 0, 3], false),
        (0, &[0], false),
    ] {
        let n = URL_SAFE_NO_PAD.encode([vec![0; zeros], modulus.clone()].concat());
        let jwk =
            json!({"kty": "RSA", "n": n, "e": URL_SAFE_NO_PAD.encode(exponent), "kid": null, "use": null});
        let keys = parse_jwks(json!({"keys": [jwk]}).to_string().as_bytes()).unwrap();
        assert_eq!(Jwt::parse(JWT, &config).unwrap().verify(&keys).is_ok(), expected, "{zeros} {exponent:?}");
    }
}
