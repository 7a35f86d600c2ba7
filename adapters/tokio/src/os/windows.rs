//! Private files, file locks and sockets on Windows.

use std::fs::{File, OpenOptions};
use std::net::SocketAddr;
use std::os::windows::fs::OpenOptionsExt as _;
use std::os::windows::io::{AsRawHandle as _, AsRawSocket as _};
use std::path::Path;
use std::time::{Duration, Instant};
use std::{io, ptr, thread};

use socket2::{Domain, Socket, Type};
use windows_sys::Win32::Foundation::{ERROR_SHARING_VIOLATION, GENERIC_WRITE, LocalFree};
use windows_sys::Win32::Networking::WinSock::{
    SIO_TCP_INITIAL_RTO, SOCKET, TCP_INITIAL_RTO_NO_SYN_RETRANSMISSIONS, TCP_INITIAL_RTO_PARAMETERS, WSAIoctl,
};
use windows_sys::Win32::Security::Authorization::{
    ConvertStringSecurityDescriptorToSecurityDescriptorW, SDDL_REVISION_1,
};
use windows_sys::Win32::Security::{
    DACL_SECURITY_INFORMATION, PROTECTED_DACL_SECURITY_INFORMATION, SetKernelObjectSecurity,
};
use windows_sys::Win32::Storage::FileSystem::WRITE_DAC;
use windows_sys::core::w;

/// Connection attempts before a timeout is reported. Each takes about a second.
const ATTEMPTS_MAX: usize = 120;

/// How long to wait for the port of a node that has just stopped.
const RELEASE_TIME: Duration = Duration::from_millis(250);

/// A file lock that is released on drop, or when the process exits.
pub(crate) type Lock = File;

/// Creates a new file that only its owner, administrators and the system can access.
#[expect(unsafe_code, reason = "the standard library cannot set an access control list")]
pub(crate) fn create_private(path: &Path) -> io::Result<File> {
    // The file is not shared, so nobody can open it while it still has the permissions of its directory.
    let mut options = OpenOptions::new();
    options.write(true).create_new(true).access_mode(GENERIC_WRITE | WRITE_DAC).share_mode(0);
    let file = options.open(path)?;
    let (rules, mut descriptor) = (w!("D:P(A;;FA;;;OW)(A;;FA;;;BA)(A;;FA;;;SY)"), ptr::null_mut());
    // SAFETY: `rules` is a static, zero-terminated string, and the handle stays open. The first call allocates the
    // descriptor, which is freed once, after its last use.
    unsafe {
        let no_size = ptr::null_mut();
        if ConvertStringSecurityDescriptorToSecurityDescriptorW(
            rules,
            SDDL_REVISION_1,
            &raw mut descriptor,
            no_size,
        ) == 0
        {
            return Err(io::Error::last_os_error());
        }
        let parts = DACL_SECURITY_INFORMATION | PROTECTED_DACL_SECURITY_INFORMATION;
        let is_set = SetKernelObjectSecurity(file.as_raw_handle(), parts, descriptor) != 0;
        let result = if is_set { Ok(file) } else { Err(io::Error::last_os_error()) };
        LocalFree(descriptor);
        result
    }
}

/// Locks a file, and creates it if necessary. Fails with `WouldBlock` if the file is already locked.
pub(crate) fn lock(path: &Path) -> io::Result<Lock> {
    OpenOptions::new().append(true).create(true).share_mode(0).open(path).map_err(|error| {
        let is_locked = error.raw_os_error() == Some(ERROR_SHARING_VIOLATION.cast_signed());
        if is_locked { io::ErrorKind::WouldBlock.into() } else { error }
    })
}

/// The directory inherits its permissions. Files with secrets get their own, from [`create_private`].
pub(crate) fn create_private_dir(path: &Path) -> io::Result<()> {
    std::fs::create_dir_all(path)
}

/// The standard library has no stable file IDs on Windows.
pub(crate) fn is_same_file(a: &std::fs::Metadata, b: &std::fs::Metadata) -> bool {
    (a.created().ok(), a.len()) == (b.created().ok(), b.len())
}

/// Binds a socket. A closed socket can keep its port until its pending I/O has been canceled, which happens
/// asynchronously. A node that restarts at once must not fail because of that.
pub(crate) fn bind(socket: &Socket, addr: SocketAddr) -> io::Result<()> {
    let deadline = Instant::now() + RELEASE_TIME;
    loop {
        match socket.bind(&addr.into()) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse && Instant::now() < deadline => {
                thread::sleep(RELEASE_TIME / 25);
            }
            result => return result,
        }
    }
}

/// Opens a connection that fails at once if the port is closed. `attempt` connects a nonblocking socket to `to`.
///
/// Windows retransmits a rejected SYN for about two seconds, which would delay the detection of a crashed member. So
/// retransmissions are turned off, and an attempt whose SYN was lost is repeated here instead.
///
/// # Errors
/// The OS error.
pub async fn connect<S, F>(to: SocketAddr, attempt: impl Fn(Socket) -> F) -> io::Result<S>
where
    F: Future<Output = io::Result<S>>,
{
    for _ in 0..ATTEMPTS_MAX {
        let socket = Socket::new(Domain::for_address(to), Type::STREAM, None)?;
        socket.set_nonblocking(true)?;
        disable_syn_retransmissions(&socket);
        match attempt(socket).await {
            Err(error) if error.kind() == io::ErrorKind::TimedOut => {}
            result => return result,
        }
    }
    Err(io::ErrorKind::TimedOut.into())
}

/// Has no effect before Windows 10 version 1709, where a closed port is then only reported later.
#[expect(unsafe_code, reason = "`socket2` does not offer this option")]
fn disable_syn_retransmissions(socket: &Socket) {
    const UNSPECIFIED_RTT: u16 = u16::MAX;
    // The constant is -2 in 16 bits, but the field has 8.
    const NO_SYN_RETRANSMISSIONS: u8 = TCP_INITIAL_RTO_NO_SYN_RETRANSMISSIONS as u8;
    let parameters =
        TCP_INITIAL_RTO_PARAMETERS { Rtt: UNSPECIFIED_RTT, MaxSynRetransmissions: NO_SYN_RETRANSMISSIONS };
    let (input, size, mut written) = ((&raw const parameters).cast(), size_of_val(&parameters) as u32, 0);
    // SAFETY: The socket stays open. The call is synchronous, reads `size` bytes of `input`, and writes only `written`.
    unsafe {
        let socket = socket.as_raw_socket() as SOCKET;
        WSAIoctl(
            socket,
            SIO_TCP_INITIAL_RTO,
            input,
            size,
            ptr::null_mut(),
            0,
            &raw mut written,
            ptr::null_mut(),
            None,
        );
    }
}
