//! Event handlers, tags file and keyring file of running agents.

mod changes;
mod elsewhere;
mod many;

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use serde_json::json;
use tidings_core::{KeyCommand, QueryParams};
use tidings_tokio::QueryItem;

use crate::support::wait::{TIMEOUT, poll_async, until_async};
use crate::support::{Agent, AgentBuilder, Cluster, InProcessAgent};

/// The agent `alpha`, without HTTP and with these flags.
fn alpha_with(flags: impl IntoIterator<Item: AsRef<str>>) -> AgentBuilder {
    Agent::named("alpha").without("-http-addr").args(flags)
}

/// Waits until a file meets the condition, and returns its text.
async fn file_that(path: &Path, condition: impl Fn(&str) -> bool) -> String {
    poll_async(async || {
        let text = std::fs::read_to_string(path).unwrap_or_default();
        if condition(&text) {
            return Ok(text);
        }
        Err(format!("{} holds only:\n{text}", path.display()))
    })
    .await
}

/// Sends a query with a time-out of 3 s; returns acks and responses.
async fn run_query(agent: &InProcessAgent, name: &str) -> (usize, Vec<Bytes>) {
    let params = QueryParams {
        name: name.into(),
        ack: true,
        timeout: Duration::from_secs(3),
        ..QueryParams::default()
    };
    let mut query = agent.control().query(params).await.unwrap();
    let (mut acks, mut responses) = (0, Vec::new());
    while let Some(item) = query.next().await {
        match item {
            QueryItem::Ack { .. } => acks += 1,
            QueryItem::Response { payload, .. } => responses.push(payload),
            _ => {}
        }
    }
    (acks, responses)
}

fn handler(filter: &str, script: &str) -> String {
    format!("-event-handler={filter}={script}")
}

#[tokio::test]
async fn only_a_script_that_succeeds_with_little_output_answers_a_query() {
    let flags = [
        handler("query:greet", "echo hello"),
        handler("query:fail", "echo no; exit 3"),
        handler("query:silent", "true"),
        handler("query:big", "head -c 70000 /dev/zero | tr '\\0' x"),
        handler("query:twice", "echo first"),
        handler("query:twice", "echo second"),
    ];
    let alpha = alpha_with(flags).start_in_process().await;
    // Side by side, as each takes all of its time.
    let (greet, twice, fail, silent, big, unknown) = tokio::join!(
        run_query(&alpha, "greet"),
        run_query(&alpha, "twice"),
        run_query(&alpha, "fail"),
        run_query(&alpha, "silent"),
        run_query(&alpha, "big"),
        run_query(&alpha, "unknown"),
    );
    assert_eq!(greet, (1, vec!["hello\n".into()]));
    assert_eq!(twice, (1, vec!["first\n".into()]), "only the first answer counts");
    assert_eq!([fail, silent, big, unknown], [(); 4].map(|()| (1, vec![])));
}

#[tokio::test]
async fn scripts_get_environment_and_input_as_documented() {
    let dir = tempfile::tempdir().unwrap();
    let dump = dir.path().join("dump");
    let script = format!("{{ env | grep ^SERF_ | sort; cat; echo end; }} >> {}", dump.display());
    let flags = ["-tag=role=web", "-tag=my-tag=a\tb", &handler("member-join,user", &script)];
    let alpha = alpha_with(flags).start_in_process().await;
    let text = file_that(&dump, |text| text.ends_with("end\n")).await;
    let expected = "SERF_EVENT=member-join\nSERF_SELF_NAME=alpha\nSERF_SELF_ROLE=web\nSERF_TAG_MY_TAG=a\tb\n\
                    SERF_TAG_ROLE=web\nalpha\t127.0.0.1\tweb\tmy-tag=a\\tb,role=web\nend\n";
    assert_eq!(text, expected);

    alpha.control().user_event("deploy".into(), "v1".into(), false).await.unwrap();
    let text = file_that(&dump, |text| text.matches("end\n").count() == 2).await;
    let expected = "SERF_EVENT=user\nSERF_SELF_NAME=alpha\nSERF_SELF_ROLE=web\nSERF_TAG_MY_TAG=a\tb\n\
                    SERF_TAG_ROLE=web\nSERF_USER_EVENT=deploy\nSERF_USER_LTIME=1\nv1\nend\n";
    assert!(text.ends_with(expected), "{text}");
}

#[tokio::test]
async fn events_that_allow_it_are_folded_and_others_overtake_them() {
    let dir = tempfile::tempdir().unwrap();
    let log = dir.path().join("log");
    let script = format!("echo \"$SERF_USER_EVENT $SERF_USER_LTIME $(cat)\" >> {}", log.display());
    let alpha = alpha_with([handler("user", &script)]).start_in_process().await;
    for n in 0..5 {
        alpha.control().user_event("burst".into(), format!("c{n}").into(), true).await.unwrap();
    }
    for n in 0..3 {
        alpha.control().user_event("nb".into(), format!("n{n}").into(), false).await.unwrap();
    }
    let text = file_that(&log, |text| text.contains("burst")).await;
    assert_eq!(text, "nb 6 n0\nnb 7 n1\nnb 8 n2\nburst 5 c4\n");
}

#[tokio::test]
async fn a_hanging_script_holds_up_neither_other_scripts_nor_the_node() {
    let dir = tempfile::tempdir().unwrap();
    let (release, done) = (dir.path().join("release"), dir.path().join("done"));
    let hang =
        format!("while [ ! -e {} ]; do sleep 0.02; done; cat >> {}", release.display(), done.display());
    let flags = [handler("user:hang", &hang), handler("user:after", &format!("cat >> {}", done.display()))];
    let pair =
        Cluster::of([alpha_with(flags), Agent::named("beta").without("-http-addr")]).start_in_process().await;
    let control = pair[0].control();
    for (name, payload) in [("hang", "1"), ("hang", "2"), ("after", "3")] {
        control.user_event(name.into(), payload.into(), false).await.unwrap();
    }
    file_that(&done, |text| text == "3\n").await;
    assert_eq!(run_query(&pair[1], "ping").await.0, 2, "both members answer meanwhile");
    let is_logged = || {
        let lines = control.log().subscribe(tidings::log::Level::Warn, "test".into()).backlog;
        lines.iter().any(|line| line.text.ends_with("slow, execution exceeding 1s"))
    };
    until_async("the script is reported as slow", async || is_logged()).await;
    std::fs::write(&release, "").unwrap();
    file_that(&done, |text| text == "3\n1\n2\n").await;
}

#[tokio::test]
async fn the_first_script_that_has_an_answer_gives_it() {
    let dir = tempfile::tempdir().unwrap();
    let second = dir.path().join("second");
    // The first is done after the second.
    let first = format!("while [ ! -e {} ]; do sleep 0.02; done; echo first", second.display());
    let flags = [
        handler("query:who", "exit 3"),
        handler("query:who", &first),
        handler("query:who", &format!("echo second; touch {}", second.display())),
    ];
    let alpha = alpha_with(flags).start_in_process().await;
    let params = QueryParams { name: "who".into(), timeout: 4 * TIMEOUT, ..QueryParams::default() };
    let mut query = alpha.control().query(params).await.unwrap();
    let answer = tokio::time::timeout(TIMEOUT, query.next()).await.unwrap();
    let Some(QueryItem::Response { payload, .. }) = answer else { panic!("{answer:?}") };
    assert_eq!(payload, "first\n");
}

#[tokio::test]
async fn changed_tags_are_written_and_come_back() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("tags.json");
    let flag = format!("-tags-file={}", path.display());
    let alpha = alpha_with([&flag]).start_in_process().await;
    let set = [("a".to_owned(), "1".to_owned()), ("b".to_owned(), "2".to_owned())];
    alpha.control().update_tags(&[], set.into()).await.unwrap();
    let text = std::fs::read_to_string(&path).unwrap();
    assert_eq!(text, "{\n  \"a\": \"1\",\n  \"b\": \"2\"\n}");
    assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);

    // Neither of two changes at once takes back the other.
    let (set, more) = ([("c".to_owned(), "3".to_owned())], [("d".to_owned(), "4".to_owned())]);
    let control = alpha.control();
    let (first, second) =
        tokio::join!(control.update_tags(&[], set.into()), control.update_tags(&[], more.into()));
    first.and(second).unwrap();
    assert_eq!(control.tags().len(), 4);
    control.update_tags(&["c".to_owned(), "d".to_owned()], BTreeMap::new()).await.unwrap();

    let large = [("k".to_owned(), "x".repeat(600))];
    let error = alpha.control().update_tags(&[], large.into()).await.unwrap_err();
    assert_eq!(error, "Encoded length of tags exceeds limit of 512 bytes");
    assert_eq!(std::fs::read_to_string(&path).unwrap(), text, "refused tags are not written");
    alpha.shutdown(false).await;

    let again = alpha_with([&flag]).start_in_process().await;
    let view = again.control().node().view();
    let tags = view.get("alpha").unwrap().tags();
    assert_eq!(tags.iter().collect::<Vec<_>>(), [("a", "1"), ("b", "2")]);
}

#[tokio::test]
async fn changed_keys_are_written_before_the_change_is_confirmed() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("keys.json");
    std::fs::write(&path, "[\"QUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUE=\"]").unwrap();
    let flag = format!("-keyring-file={}", path.display());
    // With the fast gossip of test agents, a key command would time out after 320 ms. A busy disk can take longer.
    let config = json!({"timings": {"queries": {"timeout_mult": 1000}}});
    let alpha = alpha_with([flag]).config(&config).start_in_process().await;
    let control = alpha.control();
    let new = || Bytes::from(vec![b'B'; 32]);
    for command in
        [KeyCommand::Install(new()), KeyCommand::Use(new()), KeyCommand::Install(vec![b'C'; 16].into())]
    {
        control.keys(command).await.unwrap();
    }
    control.keys(KeyCommand::Remove(vec![b'A'; 32].into())).await.unwrap();
    let expected =
        "[\n  \"QkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkI=\",\n  \"Q0NDQ0NDQ0NDQ0NDQ0NDQw==\"\n]";
    assert_eq!(std::fs::read_to_string(&path).unwrap(), expected);
    assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);

    // Where nothing can be written, the change is not confirmed.
    std::fs::remove_file(&path).unwrap();
    std::fs::create_dir(&path).unwrap();
    let error = control.keys(KeyCommand::Install(vec![b'D'; 16].into())).await.unwrap_err();
    assert_eq!(error.to_string(), "1/1 nodes reported failure");
}
