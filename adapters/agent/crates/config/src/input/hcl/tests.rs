use quickcheck::quickcheck;
use serde_json::json;

use super::*;

#[test]
fn hcl_is_read_as_the_equivalent_json() {
    let text = r#"
            # As in the documentation of Consul.
            node_name  = "web-1"
            start_join = ["10.0.0.1", "10.0.0.2"]
            tags       = { role = "web", "a b" = "" }
            protocol   = 5
            ui         = true
            service {
              name = "web"
              port = 80
              check {
                http     = "http://localhost/$${x}"
                interval = "10s"
              }
            }
            service { name = "db" }
        "#;
    let expected = json!({
        "node_name": "web-1",
        "start_join": ["10.0.0.1", "10.0.0.2"],
        "tags": { "role": "web", "a b": "" },
        "protocol": 5,
        "ui": true,
        "service": [
            { "name": "web", "port": 80, "check": { "http": "http://localhost/${x}", "interval": "10s" } },
            { "name": "db" },
        ],
    });
    assert_eq!(parse(text), Ok(expected));
}

#[test]
fn all_that_people_write_for_consul_is_read() {
    for (text, expected) in [
        // Version 1 needs no line ends.
        (r#"service { name = "web" port = 80 }"#, json!({"service": {"name": "web", "port": 80}})),
        (r#""service" = { "name" = "web" }"#, json!({"service": {"name": "web"}})),
        (r#"service_ttl { "*" = "5s" }"#, json!({"service_ttl": {"*": "5s"}})),
        (r#"{"bind": "127.0.0.1"}"#, json!({"bind": "127.0.0.1"})),
        (r#"service "web" { port = 80 }"#, json!({"service": {"web": {"port": 80}}})),
        (
            "a = [\n  1,\n  2, # two\n]\nb = [{x = 1}, {x = 2}]",
            json!({"a": [1, 2], "b": [{"x": 1}, {"x": 2}]}),
        ),
        ("a = -1.5e1 /* and */ b = 0x1f, c = null // end", json!({"a": -15.0, "b": 31, "c": null})),
        (
            "a = <<EOF\n  one\ntwo\nEOF\nb = <<-END\n    one\n      two\n    END\n",
            json!({"a": "  one\ntwo\n", "b": "one\n  two\n"}),
        ),
        ("a = \"\\\"\\t\\u00fc 100% $5 %%{\"\r\n", json!({"a": "\"\t\u{fc} 100% $5 %{"})),
        ("", json!({})),
    ] {
        assert_eq!(parse(text), Ok(expected), "{text}");
    }
}

#[test]
fn what_is_no_hcl_or_would_have_to_be_computed_is_refused() {
    for (text, expected) in [
        ("node_name = ", "'node_name' needs a value at line 1 column 13"),
        ("a = \"x\"\na = \"y\"", "duplicate key 'a'"),
        ("port = var.port", "found an expression in 'port'"),
        ("bind = \"${ip}\"", "found an expression in 'bind'"),
        ("service {\n  name = \"web\"\n", "missing '}' at line 3"),
        ("a = [1 2]", "missing ',' in the list 'a' at line 1 column 8"),
        ("a = \"x\nb = 1", "missing closing quote for the string that starts at line 1 column 5"),
        ("a = \u{201c}x\u{201d}", "typographic"),
        ("a = 12ab", "'12ab' is not a number"),
        ("hash = 6f1c1a52-8d0e-4c7b-9a55-0b1f6e2d3c4a", "the value is not a number"),
        ("a b", "expected '=' or '{' after 'a'"),
    ] {
        let error = parse(text).unwrap_err();
        assert!(error.contains(expected), "{text}: {error}");
    }
    assert!(parse(&"a = [".repeat(100_000)).is_err());
}

#[test]
fn labels_count_toward_the_nesting_limit() {
    let block = |labels: usize, body: &str| format!("a {}{{ {body} }}", "b ".repeat(labels));
    assert!(parse(&block(63, "").repeat(3)).is_ok());
    assert!(parse(&block(64, "")).unwrap_err().contains("nested more than 64 levels"));
    assert!(parse(&block(40, &block(40, ""))).unwrap_err().contains("nested more than 64 levels"));
    // The column shows that the parser stopped at the first label over the limit.
    let error = parse(&block(6000, "")).unwrap_err();
    assert_eq!(error, "the block 'a' has more than 64 labels at line 1 column 131");
}

quickcheck! {
    fn any_text_is_read_or_refused(text: String) -> bool {
        let _ = parse(&text);
        let _ = parse(&format!("a = \"{text}"));
        true
    }
}

#[test]
fn the_line_ends_of_all_systems_mean_the_same() {
    for end in ["\n", "\r\n", "\r"] {
        let text = ["# ours", "a = 1 // one", "b = <<EOT", "cd /", "ls", "EOT", ""].join(end);
        assert_eq!(parse(&text), Ok(json!({ "a": 1, "b": "cd /\nls\n" })), "{end:?}");
    }
}
