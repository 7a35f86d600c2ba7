//! Decoding of JSON bodies.

use serde_json::json;

use super::*;

fn fields(value: Value) -> Fields {
    Fields::of(value, &[]).unwrap()
}

#[test]
fn keys_are_found_in_any_letters() {
    let mut it = fields(json!({"NAME": "a", "enable_tag_override": true, "pOrT": 7}));
    assert_eq!(it.text(&["Name"]), Ok("a".into()));
    assert_eq!(it.boolean(&["EnableTagOverride", "enable_tag_override"]), Ok(true));
    assert_eq!(it.number(&["Port"]), Ok(Some(7)));
    assert_eq!(it.done(&[]), Ok(()));
}

#[test]
fn what_has_the_wrong_type_is_named() {
    let mut it =
        fields(json!({"Port": "80", "Tags": "a", "Meta": {"k": 1}, "X": 80.5, "TTL": "15", "Y": {}}));
    let errors = [
        it.number(&["Port"]).unwrap_err(),
        it.texts(&["Tags"]).unwrap_err(),
        it.pairs(&["Meta"]).unwrap_err(),
        it.number(&["X", "ex"]).unwrap_err(),
        it.nanos(&["TTL"]).unwrap_err(),
        it.done(&["w"]).unwrap_err(),
    ];
    let expected = [
        (
            "json: cannot unmarshal string into Go struct field .Port of type int",
            "'port' must be a whole number, not string",
        ),
        (
            "json: cannot unmarshal string into Go struct field .Tags of type []string",
            "'tags' must be a list of strings, not string",
        ),
        (
            "json: cannot unmarshal number into Go struct field .Meta of type string",
            "'meta' must be a string, not number",
        ),
        (
            "json: cannot unmarshal number 80.5 into Go struct field .X of type int",
            "'ex' must be a whole number, not number 80.5",
        ),
        (
            "time: missing unit in duration \"15\"",
            "'ttl': time: missing unit in duration \"15\"; a duration is a number with a unit, such as 10s or 1m30s",
        ),
        ("json: unknown field \"Y\"", "unknown key 'Y'; valid keys are ex, meta, port, tags, ttl"),
    ];
    for (error, (to_clients, in_a_file)) in errors.iter().zip(expected) {
        assert_eq!((&*error.to_string(), &*error.in_a_file()), (to_clients, in_a_file));
    }
}

#[test]
fn durations_are_texts_or_nanoseconds() {
    for (value, expected) in [
        (json!("1h2m3.5s"), Ok(3_723_500_000_000)),
        (json!(15_000_000_000_i64), Ok(15_000_000_000)),
        (json!(1.5e9), Ok(1_500_000_000)),
        (json!(15), Err("time: missing unit in duration \"15\"".to_owned())),
        (json!(""), Ok(0)),
        (json!("-1s"), Ok(-1_000_000_000)),
        (json!("15"), Err("time: missing unit in duration \"15\"".to_owned())),
        (json!("10parsecs"), Err("time: unknown unit \"parsecs\" in duration \"10parsecs\"".into())),
    ] {
        let found = fields(json!({"TTL": value})).nanos(&["TTL"]);
        assert_eq!(found.map_err(|error| error.to_string()), expected, "{value}");
    }
}

#[test]
fn what_is_no_character_is_replaced_in_free_text() {
    for (sent, expected) in [
        (&b"{\"Output\":\"K\xfchl\"}"[..], "K\u{fffd}hl"),
        (br#"{"Output":"\ud83d"}"#, "\u{fffd}"),
        (br#"{"Output":"x\ude00y"}"#, "x\u{fffd}y"),
        (br#"{"Output":"\ud83d\ude00"}"#, "\u{1f600}"),
        (br#"{"Output":"\ud83d\ud83d\ude00"}"#, "\u{fffd}\u{1f600}"),
        (br#"{"Output":"\ud83d\n\\ud83d"}"#, "\u{fffd}\n\\ud83d"),
        (b"{\"Output\":\"\xf0\x9f\x98\"}", "\u{fffd}"),
        (b"\xef\xbb\xbf{\"Output\":\"marked\"}", "marked"),
    ] {
        assert_eq!(body(sent), Ok(json!({ "Output": expected })), "{}", String::from_utf8_lossy(sent));
    }
    assert!(body(b"{\"Output\":\"\xfc\"").is_err(), "its end is still missing");
}

#[test]
fn one_may_stand_alone_or_in_a_list() {
    let mut it = fields(json!({"a": {"x": 1}, "b": [{"x": 1}], "c": [{"k": "v"}], "d": [{}, {}]}));
    assert_eq!(it.objects(&["a"]).unwrap().len(), 1);
    assert_eq!(it.object(&["b"]).unwrap().unwrap().number(&["x"]), Ok(Some(1)));
    assert_eq!(it.pairs(&["c"]), Ok(vec![("k".to_owned(), "v".to_owned())]));
    assert!(it.object(&["d"]).is_err(), "two are not one");
}

#[test]
fn malformed_bodies_report_the_cause() {
    assert_eq!(body(b" \n"), Err(DecodeError::Json("EOF".into())));
    assert_eq!(body(b"{\"Name\":"), Err(DecodeError::Json("unexpected EOF".into())));
    assert!(body(b"nope").is_err());
    // Nesting as deep as a hostile client may send.
    assert!(body("[".repeat(100_000).as_bytes()).is_err());
}

#[test]
fn an_integer_may_have_a_decimal_point() {
    let mut fields = Fields::of(body(br#"{"Port": 8080.0}"#).unwrap(), &[]).unwrap();
    assert_eq!(fields.number(&["Port"]), Ok(Some(8080)));
}

#[test]
fn typographic_quotes_in_a_body_are_named() {
    let error = body("{“Name”: “web”}".as_bytes()).unwrap_err().to_string();
    assert!(error.contains("typographic quote"), "{error}");
}
