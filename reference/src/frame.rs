//! Frames: how a stream of bytes is divided into messages.
//!
//! A frame is the payload's length as four big-endian bytes, then the payload. All connections of a bundled
//! cluster use it. There is no checksum: TCP has one, and the files have their own. The contents of payloads
//! are defined elsewhere.

use thiserror::Error;

/// The longest payload, in bytes. A longer one comes from another protocol or from damage, so the receiver
/// does not wait for it.
pub const PAYLOAD_MAX: usize = 16 << 20;

/// The bytes before each payload.
const HEADER_BYTES: usize = 4;

/// Why bytes are not a frame.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum FrameError {
    /// The payload is longer than [`PAYLOAD_MAX`].
    #[error("a frame of {length} bytes exceeds the limit of {PAYLOAD_MAX}")]
    TooLong {
        /// Its length, in bytes.
        length: usize,
    },
}

/// Appends the frame of `payload` to `out`, or nothing if it is too long.
pub fn encode(payload: &[u8], out: &mut Vec<u8>) -> Result<(), FrameError> {
    if payload.len() > PAYLOAD_MAX {
        return Err(FrameError::TooLong { length: payload.len() });
    }
    out.reserve(HEADER_BYTES + payload.len());
    out.extend_from_slice(&(payload.len() as u32).to_be_bytes());
    out.extend_from_slice(payload);
    Ok(())
}

/// Divides a stream, received in chunks of any size, into payloads.
///
/// Invariant: it stores at most one incomplete frame and the chunk in which it began, so that a peer cannot
/// make it reserve memory by announcing a long frame.
#[derive(Debug, Default)]
pub struct Decoder {
    buffer: Vec<u8>,
    /// The start of the next frame in `buffer`.
    start: usize,
    /// The first error. All later data is invalid, since the frame boundaries are unknown.
    error: Option<FrameError>,
}

impl Decoder {
    /// A decoder at the beginning of a stream.
    pub fn new() -> Decoder {
        Decoder::default()
    }

    /// Takes the next bytes of the stream.
    pub fn push(&mut self, chunk: &[u8]) {
        if self.start == self.buffer.len() {
            self.buffer.clear();
            self.start = 0;
        } else if self.start > self.buffer.len() / 2 {
            self.buffer.drain(..self.start);
            self.start = 0;
        }
        self.buffer.extend_from_slice(chunk);
    }

    /// The next payload, or `None` if it is incomplete. An error is final.
    pub fn next_payload(&mut self) -> Result<Option<Vec<u8>>, FrameError> {
        if let Some(error) = &self.error {
            return Err(error.clone());
        }
        let rest = &self.buffer[self.start..];
        let Some((header, rest)) = rest.split_first_chunk::<HEADER_BYTES>() else { return Ok(None) };
        let length = u32::from_be_bytes(*header) as usize;
        if length > PAYLOAD_MAX {
            let error = FrameError::TooLong { length };
            self.error = Some(error.clone());
            self.buffer = Vec::new();
            self.start = 0;
            return Err(error);
        }
        let Some(payload) = rest.get(..length) else { return Ok(None) };
        let payload = payload.to_vec();
        self.start += HEADER_BYTES + length;
        Ok(Some(payload))
    }

    /// Whether the stream may end here: no frame has begun.
    #[cfg(test)]
    pub(crate) fn at_boundary(&self) -> bool {
        self.error.is_none() && self.start == self.buffer.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use elenchus_core::random::Seed;

    fn drain(decoder: &mut Decoder) -> Result<Vec<Vec<u8>>, FrameError> {
        let mut payloads = Vec::new();
        while let Some(payload) = decoder.next_payload()? {
            payloads.push(payload);
        }
        Ok(payloads)
    }

    #[test]
    fn payloads_are_decoded_from_chunks_of_any_size() {
        for seed in 0..300 {
            let mut rng = Seed(seed).stream("frames").rng();
            let payloads: Vec<Vec<u8>> = (0..rng.below(20))
                .map(|_| (0..rng.below(400)).map(|_| rng.next_u64() as u8).collect())
                .collect();
            let mut stream = Vec::new();
            for payload in &payloads {
                encode(payload, &mut stream).unwrap();
            }
            let mut decoder = Decoder::new();
            let mut decoded = Vec::new();
            let mut rest = &stream[..];
            while !rest.is_empty() {
                let (chunk, after) = rest.split_at(rng.between(1, rest.len().min(97) as u64) as usize);
                decoder.push(chunk);
                if rng.chance(2, 3) {
                    decoded.extend(drain(&mut decoder).unwrap());
                }
                rest = after;
            }
            decoded.extend(drain(&mut decoder).unwrap());
            assert_eq!(decoded, payloads);
            assert!(decoder.at_boundary());
        }
    }

    #[test]
    fn random_bytes_never_panic_and_never_yield_more_than_was_received() {
        for seed in 0..500 {
            let mut rng = Seed(seed).stream("noise").rng();
            let mut decoder = Decoder::new();
            let (mut came, mut yielded) = (0, 0);
            for _ in 0..rng.below(40) {
                // Small bytes make plausible lengths more likely.
                let chunk: Vec<u8> = (0..rng.below(64))
                    .map(|_| if rng.chance(3, 4) { rng.below(3) as u8 } else { rng.next_u64() as u8 })
                    .collect();
                came += chunk.len();
                decoder.push(&chunk);
                match drain(&mut decoder) {
                    Ok(payloads) => yielded += payloads.iter().map(|p| p.len() + HEADER_BYTES).sum::<usize>(),
                    Err(error) => {
                        assert_eq!(drain(&mut decoder), Err(error), "an error is final");
                        assert!(!decoder.at_boundary());
                    }
                }
            }
            assert!(yielded <= came);
        }
    }

    #[test]
    fn a_frame_that_is_too_long_is_rejected_before_its_payload_arrives() {
        let mut decoder = Decoder::new();
        decoder.push(&(PAYLOAD_MAX as u32 + 1).to_be_bytes());
        assert_eq!(decoder.next_payload(), Err(FrameError::TooLong { length: PAYLOAD_MAX + 1 }));

        let mut out = vec![7];
        assert!(encode(&vec![0; PAYLOAD_MAX + 1], &mut out).is_err());
        assert_eq!(out, [7], "nothing is written in part");
    }

    #[test]
    fn the_longest_and_the_empty_payload_are_valid() {
        let mut stream = Vec::new();
        encode(&vec![5; PAYLOAD_MAX], &mut stream).unwrap();
        encode(b"", &mut stream).unwrap();
        let mut decoder = Decoder::new();
        for chunk in stream.chunks(1 << 20) {
            decoder.push(chunk);
        }
        assert_eq!(decoder.next_payload().unwrap().unwrap().len(), PAYLOAD_MAX);
        assert_eq!(decoder.next_payload().unwrap().unwrap(), b"");
        assert_eq!(decoder.next_payload(), Ok(None));
    }

    #[test]
    fn an_incomplete_frame_is_not_a_boundary() {
        let mut stream = Vec::new();
        encode(b"whole", &mut stream).unwrap();
        for cut in 1..stream.len() {
            let mut decoder = Decoder::new();
            decoder.push(&stream[..cut]);
            assert_eq!(decoder.next_payload(), Ok(None));
            assert!(!decoder.at_boundary());
        }
    }
}
