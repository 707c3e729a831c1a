//! The output of a container, which the engine sends in frames: a stream number, a length, and the bytes.

use elenchus_core::outcome::Cause;
use http_body_util::BodyExt;
use hyper::body::{Bytes, Incoming};

/// The number of standard error.
pub(super) const STDERR: u8 = 2;
/// How many bytes of each output stream of a command are kept.
const OUTPUT_KEPT: usize = 4 << 20;

/// Takes the first frame out of the bytes received so far, if it is complete.
pub(super) fn take_frame(received: &mut Vec<u8>) -> Option<(u8, Vec<u8>)> {
    let (&[stream, _, _, _, length @ ..], rest) = received.split_first_chunk::<8>()?;
    let bytes = rest.get(..u32::from_be_bytes(length) as usize)?.to_vec();
    received.drain(..8 + bytes.len());
    Some((stream, bytes))
}

/// The next bytes of a body; `None` at its end.
pub(super) async fn next_bytes(body: &mut Incoming) -> Result<Option<Bytes>, Cause> {
    let frame = body.frame().await.transpose().map_err(|error| error.to_string())?;
    Ok(frame.map(|frame| frame.into_data().unwrap_or_default()))
}

/// The standard output and the standard error of a command.
pub(super) async fn read_output(body: Incoming) -> Result<(Vec<u8>, Vec<u8>), Cause> {
    let (mut stdout, mut stderr) = (Vec::new(), Vec::new());
    read_frames(body, false, |number, bytes| {
        let kept = if number == STDERR { &mut stderr } else { &mut stdout };
        kept.extend(bytes.iter().take(OUTPUT_KEPT - kept.len()));
        Ok(())
    })
    .await?;
    Ok((stdout, stderr))
}

/// Passes each frame of a body to `take`. A container with a terminal has one stream, without frames.
pub(super) async fn read_frames(
    mut body: Incoming,
    has_terminal: bool,
    mut take: impl FnMut(u8, &[u8]) -> Result<(), Cause>,
) -> Result<(), Cause> {
    let mut received = Vec::new();
    while let Some(bytes) = next_bytes(&mut body).await? {
        if has_terminal {
            take(1, &bytes)?;
            continue;
        }
        received.extend_from_slice(&bytes);
        while let Some((stream, bytes)) = take_frame(&mut received) {
            take(stream, &bytes)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_is_taken_once_it_is_complete() {
        let mut received = b"\x02\0\0\0\0\0\0\x02no\x01\0\0\0\0\0\0\x03ye".to_vec();
        assert_eq!(take_frame(&mut received), Some((STDERR, b"no".to_vec())));
        assert_eq!(take_frame(&mut received), None);
        received.push(b's');
        assert_eq!(take_frame(&mut received), Some((1, b"yes".to_vec())));
        assert!(received.is_empty());
    }
}
