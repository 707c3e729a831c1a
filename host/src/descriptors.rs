//! Passes a file descriptor to another process (`SCM_RIGHTS` in unix(7)).

use nix::sys::socket::{ControlMessage, ControlMessageOwned, MsgFlags, recvmsg, sendmsg};
use std::io::{self, IoSlice, IoSliceMut};
use std::os::fd::{AsRawFd, BorrowedFd, FromRawFd, OwnedFd, RawFd};
use std::os::unix::net::UnixStream;

/// Sends one byte, with the descriptor if there is one.
pub(crate) fn send(socket: &UnixStream, descriptor: Option<BorrowedFd<'_>>) -> io::Result<()> {
    let numbers = Vec::from_iter(descriptor.map(|it| it.as_raw_fd()));
    let rights = Vec::from_iter(descriptor.map(|_| ControlMessage::ScmRights(&numbers)));
    sendmsg::<()>(socket.as_raw_fd(), &[IoSlice::new(b"!")], &rights, MsgFlags::MSG_NOSIGNAL, None)?;
    Ok(())
}

/// The descriptor of the next byte; `None` if it has none, or the other end is closed.
pub(crate) fn receive(socket: &impl AsRawFd) -> io::Result<Option<OwnedFd>> {
    let mut byte = [0];
    let mut data = [IoSliceMut::new(&mut byte)];
    let mut space = nix::cmsg_space!(RawFd);
    let message = recvmsg::<()>(socket.as_raw_fd(), &mut data, Some(&mut space), MsgFlags::MSG_CMSG_CLOEXEC)?;
    let Some(ControlMessageOwned::ScmRights(numbers)) = message.cmsgs()?.next() else { return Ok(None) };
    // SAFETY: the kernel has just created this descriptor for us, and there is room for only one.
    Ok(numbers.first().map(|number| unsafe { OwnedFd::from_raw_fd(*number) }))
}
