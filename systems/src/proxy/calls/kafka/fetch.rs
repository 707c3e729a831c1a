//! `Fetch`: its first topic, and whether its response has any records.

use super::super::Shape;
use super::reader::Reader;
use super::topics;

/// `None` if it only continues a session.
pub(super) fn first_topic(request: &mut Reader<'_>) -> Option<String> {
    let _replica = request.take(if request.version < 15 { 4 } else { 0 })?;
    let _wait_and_minimum = request.take(8)?;
    // The maximum size, the isolation level, and the session.
    request.skip_since(3, 4)?;
    request.skip_since(4, 1)?;
    request.skip_since(7, 8)?;
    if request.count()? == 0 { None } else { topics::read(request) }
}

/// `None` if the part that was kept does not tell.
pub(super) fn shape(response: &mut Reader<'_>) -> Option<Shape> {
    // The time for which the client is throttled.
    response.skip_since(1, 4)?;
    let mut has_error = false;
    if response.version >= 7 {
        has_error = response.number(2)? != 0;
        let _session = response.take(4)?;
    }
    for _ in 0..response.count()? {
        topics::read(response)?;
        for _ in 0..response.count()? {
            let _index = response.take(4)?;
            has_error |= response.number(2)? != 0;
            skip_offsets(response)?;
            if !response.records()?.is_empty() {
                return Some(Shape::Value);
            }
            response.skip_tags()?;
        }
        response.skip_tags()?;
    }
    Some(if has_error { Shape::Error } else { Shape::Empty })
}

/// Skips what a partition has between its error and its records.
fn skip_offsets(partition: &mut Reader<'_>) -> Option<()> {
    let _high_watermark = partition.take(8)?;
    // The last stable offset, and the start of the log.
    partition.skip_since(4, 8)?;
    partition.skip_since(5, 8)?;
    if partition.version >= 4 {
        partition.skip_array(|aborted| aborted.take(16).and_then(|_| aborted.skip_tags()))?;
    }
    // The preferred replica.
    partition.skip_since(11, 4)
}
