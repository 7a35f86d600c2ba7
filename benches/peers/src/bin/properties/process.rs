//! Controls member processes, and reads their resource usage from `/proc`.

use std::fs::read_to_string;
use std::io::{BufRead as _, BufReader, Lines, Write as _};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

use crate::Result;

/// A member process, which is killed when this is dropped.
pub struct Process {
    pub index: usize,
    child: Child,
    commands: ChildStdin,
    replies: Lines<BufReader<ChildStdout>>,
}

impl Process {
    /// Starts a member, and waits until it has set its own properties.
    pub fn start(system: &str, index: usize) -> Result<Self> {
        let mut child = Command::new(std::env::current_exe()?)
            .args(["--member", system, &index.to_string()])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let commands = child.stdin.take().expect("stdin is piped");
        let replies = BufReader::new(child.stdout.take().expect("stdout is piped")).lines();
        let mut process = Process { index, child, commands, replies };
        process.reply()?;
        Ok(process)
    }

    pub fn send(&mut self, command: &str) -> Result<()> {
        Ok(writeln!(self.commands, "{command}")?)
    }

    /// Waits for the next timestamp that the member prints.
    pub fn reply(&mut self) -> Result<f64> {
        Ok(self.replies.next().ok_or_else(|| format!("member {} exited", self.index))??.parse()?)
    }

    pub fn memory_mib(&self, field: &str) -> Result<f64> {
        Ok(number_after(&format!("/proc/{}/status", self.child.id()), field)? / 1024.0)
    }

    /// CPU time of the main thread, which runs the whole node.
    pub fn cpu_ms(&self) -> Result<f64> {
        Ok(number_after(&format!("/proc/{}/schedstat", self.child.id()), "")? / 1e6)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// The kernel's counters for this network namespace.
pub struct Traffic {
    /// Bytes sent, including the IP, UDP and TCP headers.
    pub bytes: f64,
    pub udp_datagrams: f64,
    pub tcp_segments: f64,
    /// Datagrams that did not fit in the receiver's socket buffer.
    pub udp_drops: f64,
}

impl Traffic {
    pub fn read() -> Result<Self> {
        Ok(Traffic {
            bytes: counter("/proc/net/netstat", "IpExt:", "OutOctets")?,
            udp_datagrams: counter("/proc/net/snmp", "Udp:", "OutDatagrams")?,
            tcp_segments: counter("/proc/net/snmp", "Tcp:", "OutSegs")?,
            udp_drops: counter("/proc/net/snmp", "Udp:", "RcvbufErrors")?,
        })
    }
}

fn number_after(path: &str, prefix: &str) -> Result<f64> {
    let text = read_to_string(path)?;
    let number = text.lines().find_map(|line| line.strip_prefix(prefix)?.split_whitespace().next());
    Ok(number.ok_or_else(|| format!("{path} has no {prefix}"))?.parse()?)
}

/// Each group of counters is a line of names followed by a line of values.
fn counter(path: &str, group: &str, name: &str) -> Result<f64> {
    let text = read_to_string(path)?;
    let mut lines = text.lines().filter(|line| line.starts_with(group)).map(str::split_whitespace);
    let column = lines.next().and_then(|mut names| names.position(|other| other == name));
    let value = column.and_then(|column| lines.next()?.nth(column));
    Ok(value.ok_or_else(|| format!("{path} has no {group} {name}"))?.parse()?)
}
