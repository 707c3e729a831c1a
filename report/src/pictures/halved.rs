//! Reduces a picture to half its width and height, which smooths its edges.

/// The bytes of the result that are computed or copied together: 16 pixels.
const RUN: usize = 48;

/// Each pixel is the mean of the four that it replaces. Pixels have three bytes; `width` is that of the result.
pub(super) fn halved(large: &[u8], width: usize) -> Vec<u8> {
    let (row, mut small) = (3 * width, vec![0; large.len() / 4]);
    for y in 0..small.len() / row {
        for x in (0..row).step_by(RUN) {
            let (at, length) = (y * row + x, RUN.min(row - x));
            let run = |y: usize| &large[2 * (y * row + x)..2 * (y * row + x + length)];
            let (upper, lower) = (run(2 * y), run(2 * y + 1));
            // Most of a plot repeats what is above it.
            if y > 0 && upper == run(2 * y - 2) && lower == run(2 * y - 1) {
                small.copy_within(at - row..at - row + length, at);
                continue;
            }
            let (result, mut byte) = (&mut small[at..], 0);
            while byte < length {
                let from = 2 * byte - byte % 3;
                let sum =
                    upper[from] as u16 + upper[from + 3] as u16 + lower[from] as u16 + lower[from + 3] as u16;
                result[byte] = ((sum + 2) / 4) as u8;
                byte += 1;
            }
        }
    }
    small
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_pixel_is_the_mean_of_four() {
        let mut rng = elenchus_core::random::Seed(1).rng();
        let large: Vec<u8> = (0..74 * 20 * 3).map(|_| if rng.chance(1, 300) { 3 } else { 255 }).collect();
        let small = halved(&large, 37);
        assert_eq!(small.len(), 37 * 10 * 3);
        for (at, mean) in small.into_iter().enumerate() {
            let (y, x, colour) = (at / 111, at % 111 / 3, at % 3);
            let four = [0, 1, 74, 75].map(|near| u32::from(large[3 * (148 * y + 2 * x + near) + colour]));
            assert_eq!(u32::from(mean), four.iter().sum::<u32>() / 4);
        }
    }
}
