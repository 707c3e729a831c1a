//! Signed integers in as few bytes as their magnitude needs: zigzag encoding, then LEB128.

/// Appends a number.
#[inline]
pub fn write(bytes: &mut Vec<u8>, number: i64) {
    let mut zigzag = (number << 1 ^ number >> 63) as u64;
    while zigzag >= 0x80 {
        bytes.push(zigzag as u8 | 0x80);
        zigzag >>= 7;
    }
    bytes.push(zigzag as u8);
}

/// Takes the next number that [`write()`] wrote; `None` at the end.
#[inline]
pub fn read(bytes: &mut &[u8]) -> Option<i64> {
    let mut zigzag = 0_u64;
    let mut shift = 0;
    loop {
        let digit = *bytes.split_off_first()?;
        zigzag |= u64::from(digit & 0x7f) << shift;
        if digit < 0x80 {
            return Some((zigzag >> 1) as i64 ^ -((zigzag & 1) as i64));
        }
        shift += 7;
    }
}
