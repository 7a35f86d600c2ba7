//! The `console` blocks of README and guides: each page is followed from top to bottom, as a reader would.
//!
//! What a page shows below a command is what the command prints, with these liberties:
//! - `...` stands for anything: in a line for some text, alone for any number of lines;
//! - lines may come in another order, since most lists have none;
//! - the host is named `laptop`.
//!
//! A page has a network of its own, so that default ports are free and no other agent is met. Agents run until the page
//! ends. An eventually consistent read is retried until its output matches.

use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;
use std::{fs, thread};

use tempfile::TempDir;
use tidings_test_support::skip::skipped;

use crate::support::needs::Need;
use crate::support::wait::poll;
use crate::support::{Command, PROGRAM, needs};

/// In this machine's own network, the pages would send commands to whatever agent runs there.
const ISOLATION: Need =
    Need::Capability("namespaces", "`unshare --net` is not allowed", || isolated().is_some());

/// The longest that a command may take.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(120);
/// Words of commands that a reader ends with Ctrl-C: agents, and examples that are members.
const ENDLESS: [&str; 3] = ["agent", "embed", "remember"];
/// Ends the output of each command; its exit status follows.
const END: u8 = 0x1e;
/// Printed by an agent, Serf's too, once all its addresses are open.
const AGENT_IS_UP: &str = "==> Log data will now stream in as it occurs:";

/// Takes the place of cargo: what it would build, `cargo test` has built.
const CARGO: &str = r#"#!/bin/sh
refuse() { echo "the test of this page does not know: cargo $all" >&2; exit 2; }
all=$*
case $all in
  "test --workspace") exit ;; # That is how this test itself is run.
  "install --locked --path adapters/agent") exit ;; # `tidings` is in the path already.
  "run "*) shift ;;
  *) refuse ;;
esac
while [ $# -gt 0 ]; do
  case $1 in
    -q | --release) shift ;;
    -p) program=$2; shift 2 ;;
    --example) program=examples/$2; shift 2 ;;
    --) shift; break ;;
    *) refuse ;;
  esac
done
[ -x "$PROGRAMS/$program" ] || { echo "$program: command not found; \`cargo test --workspace\` builds it" >&2; exit 127; }
exec "$PROGRAMS/$program" "$@"
"#;

/// A command of a page, and the lines shown below it.
struct Step {
    /// Its line in the page, from 1.
    line: usize,
    command: String,
    shown: Vec<String>,
}

impl Step {
    /// Describes a command whose output is not as shown.
    fn mismatch(&self, printed: &str) -> String {
        let (line, command, shown) = (self.line, &self.command, self.shown.join("\n"));
        format!("line {line}: $ {command}\n--- shown\n{shown}\n--- printed\n{printed}")
    }
}

/// The commands in the `console` blocks of a page.
fn steps(page: &str) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    let mut is_inside = false;
    for (index, line) in page.lines().enumerate() {
        if line.starts_with("```") {
            is_inside = line == "```console";
        } else if is_inside && let Some(command) = line.strip_prefix("$ ") {
            steps.push(Step { line: index + 1, command: command.to_owned(), shown: Vec::new() });
        } else if is_inside {
            let step = steps.last_mut().expect("a block begins with a command");
            if step.command.ends_with('\\') {
                step.command.push('\n');
                step.command.push_str(line);
            } else {
                step.shown.push(line.to_owned());
            }
        }
    }
    steps
}

/// Whether a line is as shown, where `...` stands for any text.
fn is_line(shown: &str, printed: &str) -> bool {
    let Some((start, rest)) = shown.split_once("...") else { return shown == printed };
    let Some(printed) = printed.strip_prefix(start) else { return false };
    printed.char_indices().map(|(at, _)| at).chain([printed.len()]).any(|at| is_line(rest, &printed[at..]))
}

/// Whether each line shown was printed, in any order, and nothing else unless `...` stands for it.
fn is_as_shown(shown: &[String], printed: &str) -> bool {
    let mut printed: Vec<&str> = printed.lines().map(str::trim_end).filter(|line| !line.is_empty()).collect();
    let mut may_have_more = false;
    for line in shown.iter().map(|line| line.trim_end()).filter(|line| !line.is_empty()) {
        if line.trim_start() == "..." {
            may_have_more = true;
        } else if let Some(at) = printed.iter().position(|printed| is_line(line, printed)) {
            printed.remove(at);
        } else {
            return false;
        }
    }
    may_have_more || printed.is_empty()
}

/// A page needs a program that is not on this machine. This holds the shell's message.
struct Missing(String);

/// A shell in a network, and among processes, of its own; all of them end with it.
struct Terminal {
    shell: Child,
    input: ChildStdin,
    /// What each command printed, and its exit status.
    ended: Receiver<(String, String)>,
    /// The shell's directory, in which the repository's own folders and files can be read.
    dir: TempDir,
}

impl Terminal {
    fn open(isolated: &[&str], root: &Path) -> Terminal {
        let dir = tempfile::tempdir().unwrap();
        for entry in fs::read_dir(root).unwrap() {
            let entry = entry.unwrap();
            symlink(entry.path(), dir.path().join(entry.file_name())).unwrap();
        }
        let programs = Path::new(PROGRAM).parent().unwrap();
        let home = dir.path().join("home");
        fs::create_dir_all(home.join("bin")).unwrap();
        // Without a terminal, curl would print its progress.
        fs::write(home.join(".curlrc"), "silent\nshow-error\n").unwrap();
        symlink(PROGRAM, home.join("bin/tidings")).unwrap();
        fs::write(home.join("bin/cargo"), CARGO).unwrap();
        fs::set_permissions(home.join("bin/cargo"), fs::Permissions::from_mode(0o755)).unwrap();

        let path = format!("{}:{}", home.join("bin").display(), std::env::var("PATH").unwrap());
        let bash = Command::new("bash").line("--noprofile --norc").under(isolated).dir(dir.path());
        let mut bash = bash.env("PATH", path).env("HOME", &home).env("PROGRAMS", programs).to_std();
        let mut shell =
            bash.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let (input, output) = (shell.stdin.take().unwrap(), shell.stdout.take().unwrap());
        let (sender, ended) = channel();
        thread::spawn(move || {
            let mut output = BufReader::new(output);
            let mut next = |end| {
                let mut bytes = Vec::new();
                output.read_until(end, &mut bytes).ok()?;
                (bytes.pop() == Some(end)).then(|| String::from_utf8_lossy(&bytes).into_owned())
            };
            while let (Some(printed), Some(status)) = (next(END), next(b'\n')) {
                if sender.send((printed, status)).is_err() {
                    break;
                }
            }
        });
        Terminal { shell, input, ended, dir }
    }

    /// Runs a command to its end; gives what it printed.
    fn run(&mut self, command: &str) -> Result<String, Missing> {
        writeln!(self.input, "{{ {command}\n}} </dev/null 2>&1; printf '\\x1e%d\\n' $?").unwrap();
        match self.ended.recv_timeout(COMMAND_TIMEOUT) {
            Ok((printed, status)) if status == "127" => Err(Missing(printed)),
            Ok((printed, _)) => Ok(printed),
            Err(_) => panic!("`{command}` does not end within {COMMAND_TIMEOUT:?}"),
        }
    }

    /// Starts what goes on until the page ends, and waits until it has printed what is shown.
    fn start(&mut self, step: &Step) -> Result<(), Missing> {
        let name = format!("home/{}.log", step.line);
        let mut shown = step.shown.clone();
        if shown.is_empty() {
            shown.push(AGENT_IS_UP.to_owned());
        }
        // Its later lines come when they come.
        shown.push("...".to_owned());
        self.run(&format!("{{ {}\n}} >{name} 2>&1 &", step.command))?;
        let log = self.dir.path().join(name);
        poll(|| match fs::read_to_string(&log).unwrap_or_default() {
            printed if is_as_shown(&shown, &printed) => Ok(Ok(())),
            printed if printed.contains("command not found") => Ok(Err(Missing(printed))),
            printed => Err(step.mismatch(&printed)),
        })
    }

    fn follow(&mut self, step: &Step) -> Result<(), Missing> {
        if step.command.split_whitespace().any(|word| ENDLESS.contains(&word)) {
            return self.start(step);
        }
        poll(|| match self.run(&step.command) {
            Ok(printed) if !is_as_shown(&step.shown, &printed) => Err(step.mismatch(&printed)),
            result => Ok(result.map(drop)),
        })
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let _ = self.shell.kill();
        let _ = self.shell.wait();
    }
}

/// The command that gives another one a network, processes and a host's name of its own; `None`: this
/// machine does not allow it.
fn isolated() -> Option<&'static [&'static str]> {
    const AS_ROOT: &[&str] = &["unshare", "--net", "--pid", "--uts", "--fork", "--kill-child"];
    const AS_USER: &[&str] =
        &["unshare", "--user", "--map-root-user", "--net", "--pid", "--uts", "--fork", "--kill-child"];
    [AS_ROOT, AS_USER]
        .into_iter()
        .find(|words| Command::new("ip").line("link set lo up").under(*words).works())
}

/// All pages below a folder that have a `console` block.
fn pages(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_str().unwrap();
        // Recordings have pages that describe how they were made.
        if path.is_dir() && !["target", "vectors", ".git"].contains(&name) {
            pages(&path, found);
        } else if name.ends_with(".md") && fs::read_to_string(&path).unwrap().contains("\n```console\n") {
            found.push(path);
        }
    }
}

/// Follows a page to its end.
fn follow(page: &Path, isolated: &[&str], root: &Path) -> Result<(), Missing> {
    let mut terminal = Terminal::open(isolated, root);
    terminal.run("ip link set lo up && hostname laptop")?;
    steps(&fs::read_to_string(page).unwrap()).iter().try_for_each(|step| terminal.follow(step))
}

#[test]
fn commands_print_what_the_pages_show() {
    needs!(IP, ISOLATION);
    let isolated = isolated().unwrap();
    let root = fs::canonicalize(Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")).unwrap();
    let mut found = Vec::new();
    pages(&root, &mut found);
    assert!(found.contains(&root.join("README.md")), "{found:?}");
    thread::scope(|scope| {
        let root = &root;
        let readers = Vec::from_iter(found.iter().map(|page| {
            let name = page.strip_prefix(root).unwrap().display().to_string();
            // A panic message has the thread's name, so a failure names its page.
            let thread = thread::Builder::new().name(name.clone());
            (name, thread.spawn_scoped(scope, move || follow(page, isolated, root)).unwrap())
        }));
        for (page, reader) in readers {
            if let Err(Missing(what)) = reader.join().expect(&page) {
                skipped("guide-programs", &format!("{page}: {}", what.trim_end()));
            }
        }
    });
}

#[test]
fn a_wrong_missing_or_further_line_is_seen() {
    let is = |shown: &str, printed: &str| {
        is_as_shown(&shown.lines().map(str::to_owned).collect::<Vec<_>>(), printed)
    };
    assert!(is("", ""));
    assert!(is("a  1\nb  2", "b  2  \na  1\n"));
    assert!(is("took ... s, all of ...", "took 1.5 s, all of it"));
    assert!(is("a\n...", "a\nb\nc"));
    assert!(!is("", "a"));
    assert!(!is("a", ""));
    assert!(!is("a", "b"));
    assert!(!is("a\na", "a"));
    assert!(!is("a\n...", "b"));
    assert!(!is("took ... s", "took 1.5 min"));
}
