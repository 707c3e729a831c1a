//! The messages that are missing from a queue or a log, over time and by node.

use super::canvas::{Align, Mark, Picture, WHOLE, colour, leaders, place, plot, shades, strips, time_ticks};
use crate::PictureError;
use crate::content::Content;
use crate::escape::shorten;
use crate::page::losses::{SURVIVED_HEIGHT, lane, title};
use crate::scale::count;
use elenchus_checkers::losses::Losses;

/// A lane for each node.
pub fn draw(content: &Content, losses: &Losses) -> Result<Picture, PictureError> {
    let [ok, ..] = colour::OUTCOMES;
    plot(
        content,
        title(losses),
        Mark::Line,
        (&["missing", "not missing"], [colour::GUILTY, ok, ok, ok]),
        |brush| {
            shades(brush, content, WHOLE)?;
            strips(brush, content, WHOLE)?;
            for (at, row) in losses.rows.iter().enumerate() {
                let (middle, half) = lane(losses, at);
                let y = WHOLE.y(middle);
                brush.fill((WHOLE.left, y), (WHOLE.right, y + 0.5), colour::LINE, 1.0)?;
                brush.axis_text((WHOLE.left - 8.0, y - 8.0), &shorten(&row.node, 10), Align::End)?;
                brush.axis_text(
                    (WHOLE.left - 8.0, y + 8.0),
                    &format!("−{}", count(row.missing as u64)),
                    Align::End,
                )?;
                let survived = row.survived.iter().map(|period| (period, half * SURVIVED_HEIGHT, ok));
                let missing = row.periods.iter().map(|period| (period, half, colour::GUILTY));
                for ((from, until), half, colour) in survived.chain(missing) {
                    let (from, until) = (WHOLE.x(place(content, from.0)), WHOLE.x(place(content, until.0)));
                    let corners =
                        ((from, WHOLE.y(middle + half)), (until.max(from + 2.0), WHOLE.y(middle - half)));
                    brush.fill(corners.0, corners.1, colour, 1.0)?;
                }
            }
            leaders(brush, content, WHOLE, true)?;
            time_ticks(brush, content, WHOLE, true)
        },
    )
}
