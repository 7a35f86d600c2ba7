//! Holds a command back until its [guard](super::guard) runs.
//!
//! The guard needs the command's process ID, and the command must not run without the guard. So the process starts as this
//! program, with a socket as its standard input. When it receives the command's real standard input there, it replaces itself
//! with the command. If the socket is closed first, its parent was killed, and the command never runs.

use std::ffi::OsString;
use std::io::{self, IoSlice, IoSliceMut, Read as _, Write as _};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd as _, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::path::Path;

use rustix::io::{Errno, FdFlags, fcntl_setfd};
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage,
    SendFlags, recvmsg, sendmsg,
};
use tidings_agent_runtime::util::child_process::with_original_huge_pages;
use tokio::process::Command;

/// The first word of the waiting process's command line.
pub(crate) const WORD: &str = "gate-of-a-command";

/// The parent's side of a process that waits to become a command.
pub(crate) struct Gate(UnixStream);

impl Gate {
    /// Returns the gate, and the process to spawn instead of the command `words`. `program` is the `tidings` program.
    pub(crate) fn new(program: &Path, words: &[OsString]) -> io::Result<(Gate, Command)> {
        let (ours, theirs) = UnixStream::pair()?;
        let mut command = Command::new(program);
        command.arg(WORD).args(words).stdin(OwnedFd::from(theirs));
        Ok((Gate(ours), command))
    }

    /// Lets the command run with this standard input. The [`Command`] must have been dropped: it holds the other end.
    ///
    /// # Errors
    /// The system does not execute the command.
    pub(crate) fn open(mut self, stdin: BorrowedFd<'_>) -> io::Result<()> {
        let (files, mut space) = ([stdin], [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))]);
        let mut control = SendAncillaryBuffer::new(&mut space);
        control.push(SendAncillaryMessage::ScmRights(&files));
        sendmsg(&self.0, &[IoSlice::new(&[0])], &mut control, SendFlags::empty())?;
        // A successful `exec` closes the socket.
        let mut errno = Vec::new();
        self.0.read_to_end(&mut errno)?;
        errno.try_into().map_or(Ok(()), |errno| Err(io::Error::from_raw_os_error(i32::from_ne_bytes(errno))))
    }
}

/// Waits until the gate is opened, and becomes the command. Returns only with an error.
pub(crate) fn run(program: &OsString, args: &[OsString]) -> io::Result<()> {
    let mut parent = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    recvmsg(&parent, &mut [IoSliceMut::new(&mut [0])], &mut control, RecvFlags::empty())?;
    let stdin = match control.drain().next() {
        Some(RecvAncillaryMessage::ScmRights(mut files)) => files.next(),
        _ => None,
    };
    let stdin = stdin.ok_or(io::ErrorKind::UnexpectedEof)?;
    fcntl_setfd(&stdin, FdFlags::CLOEXEC)?;
    let error =
        with_original_huge_pages(|| std::process::Command::new(program).args(args).stdin(stdin).exec());
    parent.write_all(&error.raw_os_error().unwrap_or(Errno::INVAL.raw_os_error()).to_ne_bytes())?;
    Err(error)
}
