//! What differs from the recordings on purpose: the table in `tests/DIFFERENCES.md`.

use std::path::Path;

/// A row of the table.
struct Row {
    recording: String,
    cases: Vec<String>,
    reason: String,
}

fn rows() -> Vec<Row> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/DIFFERENCES.md");
    let text = std::fs::read_to_string(path).unwrap();
    // The head and the line below it are no rows.
    let rows = text.lines().filter(|line| line.starts_with('|')).skip(2).map(|line| {
        let cells: Vec<&str> = line.trim_matches('|').split(" | ").map(str::trim).collect();
        let [recording, cases, reason] = cells[..] else { panic!("three cells: {line}") };
        let cases = cases.split(", ").map(|case| case.trim_matches('`').to_owned()).collect();
        Row { recording: recording.to_owned(), cases, reason: reason.to_owned() }
    });
    rows.collect()
}

fn covers(pattern: &str, case: &str) -> bool {
    pattern.strip_suffix('*').map_or(pattern == case, |start| case.starts_with(start))
}

/// Why a case of a recording may differ; `None`: it must not.
pub(crate) fn reason(recording: &str, case: &str) -> Option<String> {
    let mut rows = rows().into_iter().filter(|row| row.recording == recording);
    rows.find(|row| row.cases.iter().any(|pattern| covers(pattern, case))).map(|row| row.reason)
}

/// The recorded requests of a file.
pub(crate) fn recorded(recording: &str) -> Vec<serde_json::Value> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/vectors/consul/{recording}.jsonl"));
    let text = std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// The patterns of the table that stand for no recorded case.
pub(crate) fn stale() -> Vec<String> {
    let mut stale = Vec::new();
    for Row { recording, cases, .. } in rows() {
        let recorded = recorded(&recording);
        let is_one = |case: &String| recorded.iter().any(|it| covers(case, it["id"].as_str().unwrap_or("")));
        stale.extend(cases.iter().filter(|case| !is_one(case)).map(|case| format!("{recording}: {case}")));
    }
    stale
}
