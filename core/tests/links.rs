//! Links and citations of the repository's pages lead somewhere: those between pages, and those in
//! comments, such as `core/docs/gossip.md#suspicion`.
//!
//! Files and headings are looked at, addresses on the web are not.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Component, Path, PathBuf};

/// Files besides pages in which pages are cited.
const SOURCES: &[&str] = &["rs", "toml", "sh", "yml", "yaml", "js", "html"];

#[test]
fn every_link_and_citation_leads_somewhere() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let (mut files, mut broken) = (Vec::new(), Vec::new());
    collect(&root, &mut files);
    let mut pages = Pages::default();
    for file in &files {
        let is_page = file.extension().is_some_and(|extension| extension == "md");
        let Ok(text) = fs::read_to_string(file) else { continue };
        let mut example = false;
        for (number, line) in text.lines().enumerate() {
            example ^= is_page && line.starts_with("```");
            let targets = match is_page {
                true if example => continue,
                true => links(line),
                false => citations(line),
            };
            for target in targets {
                if !pages.lead_somewhere(&root, file, target, is_page) {
                    let file = file.strip_prefix(&root).expect("it was found there").display();
                    broken.push(format!("{file}:{}: {target}", number + 1));
                }
            }
        }
    }
    assert!(files.len() > 100, "only {} files were found", files.len());
    assert!(broken.is_empty(), "these lead nowhere:\n{}", broken.join("\n"));
}

/// Files that several packages need are copies, because a clone on Windows has no symbolic links.
#[test]
fn copies_are_equal_to_their_originals() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let adapters = ["adapters", "adapters/agent/crates"]
        .into_iter()
        .flat_map(|folder| fs::read_dir(root.join(folder)).unwrap())
        .map(|entry| entry.unwrap().path());
    let packages = adapters.filter(|path| path.is_dir()).chain([root.join("core"), root.join("sim")]);
    let licenses = packages.map(|package| ("LICENSE-MIT", package.join("LICENSE-MIT")));
    let examples = ["adapters/tokio/docs/hits.rs", "sim/docs/hits.rs"]
        .map(|copy| ("core/examples/actors/hits.rs", root.join(copy)));
    for (original, copy) in licenses.chain(examples) {
        let is_equal = fs::read(&copy).ok() == Some(fs::read(root.join(original)).unwrap());
        assert!(is_equal && !copy.is_symlink(), "copy {original} to {}", copy.display());
    }
}

/// Headings of the pages that were looked at, as links name them.
#[derive(Default)]
struct Pages(BTreeMap<PathBuf, BTreeSet<String>>);

impl Pages {
    fn lead_somewhere(&mut self, root: &Path, file: &Path, target: &str, is_link: bool) -> bool {
        let (path, heading) = target.split_once('#').unwrap_or((target, ""));
        let folder = file.parent().expect("a file is in a folder");
        let found = match path {
            "" => Some(file.to_owned()),
            _ if is_link => Some(folder.join(path)),
            // A citation begins at the root, or at any folder between it and the file.
            _ => folder
                .ancestors()
                .take_while(|above| above.starts_with(root))
                .map(|above| above.join(path))
                .find(|it| it.exists()),
        };
        let Some(found) = found.map(|found| without_detours(&found)).filter(|found| found.exists()) else {
            return false;
        };
        if heading.is_empty() || found.extension().is_none_or(|extension| extension != "md") {
            return true;
        }
        let headings = self.0.entry(found).or_insert_with_key(|page| {
            fs::read_to_string(page).map(|text| anchors(&text)).unwrap_or_default()
        });
        headings.contains(heading)
    }
}

/// A path whose `..` are worked out, so that each page has one name.
fn without_detours(path: &Path) -> PathBuf {
    let mut clean = PathBuf::new();
    for part in path.components() {
        match part {
            Component::ParentDir if clean.file_name().is_some() => _ = clean.pop(),
            part => clean.push(part),
        }
    }
    clean
}

/// All pages and sources below a folder. Hidden folders hold none but `.github` and `.ci`.
fn collect(folder: &Path, files: &mut Vec<PathBuf>) {
    let scripts = folder.file_name().is_some_and(|name| name == ".ci");
    for entry in fs::read_dir(folder).expect("the folder can be read") {
        let entry = entry.expect("the folder can be read");
        let (path, name) = (entry.path(), entry.file_name());
        let name = name.to_string_lossy();
        let kind = entry.file_type().expect("its type is known");
        let hidden = name.starts_with('.') && !matches!(&*name, ".github" | ".ci");
        if kind.is_dir() && !hidden && name != "target" {
            collect(&path, files);
        } else if kind.is_file() && (scripts || is_source(&path)) {
            files.push(path);
        }
    }
}

fn is_source(path: &Path) -> bool {
    let extension = path.extension().and_then(|extension| extension.to_str());
    extension.is_some_and(|extension| extension == "md" || SOURCES.contains(&extension))
}

/// Where the links of a line of Markdown lead: what stands in parentheses behind a bracket.
fn links(line: &str) -> Vec<&str> {
    let code = |at: usize| line[..at].matches('`').count() % 2 == 1;
    let starts = line.match_indices("](").filter(|(at, _)| !code(*at));
    let targets = starts.filter_map(|(at, _)| line[at + 2..].split([')', ' ']).next());
    targets.filter(|target| !target.contains("://") && !target.starts_with("mailto:")).collect()
}

/// The pages that a line of a source names.
fn citations(line: &str) -> Vec<&str> {
    let of_path = |c: char| c.is_ascii_alphanumeric() || "_-./".contains(c);
    let named = line.match_indices(".md").filter_map(|(end, suffix)| {
        let start = line[..end].trim_end_matches(of_path).len();
        let behind = &line[end + suffix.len()..];
        let heading = behind.strip_prefix('#').map_or(0, |heading| {
            1 + heading
                .find(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '-' | '_'))
                .unwrap_or(heading.len())
        });
        let whole = start < end && !behind.starts_with(|c: char| c.is_ascii_alphanumeric());
        whole.then(|| &line[start..end + suffix.len() + heading])
    });
    named.filter(|name| !name.starts_with("//")).collect()
}

/// The names that headings have in links: small letters and digits, `-` for blanks, the second of a
/// name with `-1` behind it.
fn anchors(page: &str) -> BTreeSet<String> {
    let (mut anchors, mut code) = (BTreeSet::new(), false);
    for line in page.lines() {
        code ^= line.starts_with("```");
        let Some(heading) = line.strip_prefix('#').filter(|_| !code) else { continue };
        let kept = |c: char| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_');
        let heading: String = heading.trim_start_matches('#').trim().chars().filter(|c| kept(*c)).collect();
        let name = heading.to_lowercase().replace(' ', "-");
        let again = (1..).map(|count| format!("{name}-{count}"));
        let mut names = std::iter::once(name.clone()).chain(again);
        anchors.extend(names.find(|name| !anchors.contains(name)));
    }
    anchors
}

#[test]
fn headings_are_named_as_in_links() {
    let page = "# Push/pull\n## What `-x` does\n```\n# no heading\n```\n## Limits\n### Limits\n";
    let expected = ["limits", "limits-1", "pushpull", "what--x-does"];
    assert!(anchors(page).iter().eq(expected), "{:?}", anchors(page));
}
