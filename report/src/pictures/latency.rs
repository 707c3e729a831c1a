//! Latency of each operation, and quantiles over time.

use super::canvas::{
    Align, Area, Face, Mark, Picture, WHOLE, colour, curve, decade_ticks, leaders, place, plot, shades,
    strips, time_ticks,
};
use crate::PictureError;
use crate::content::Content;
use crate::operations::Outcome;
use crate::page::charts::{latency_axis, panels};
use crate::scale::{Decades, count};
use crate::series::QUANTILE_NAMES;

/// Each operation as a point, with a panel for each function.
pub fn raw(content: &Content) -> Result<Picture, PictureError> {
    let axis = latency_axis(content);
    let panels = panels(content);

    let (drawn, all) = (content.drawn.len() as u64, content.operations.count as u64);
    let words = if drawn < all {
        format!("Operation latency: showing {} of {}", count(drawn), count(all))
    } else {
        "Latency of each operation".to_owned()
    };
    plot(content, &words, Mark::Dot, (&["ok", "fail", "info"], colour::OUTCOMES), |brush| {
        let count = panels.len().max(1);
        let height = (WHOLE.bottom - WHOLE.top + 12.0) / count as f64;
        for number in 0..count {
            let top = WHOLE.top + number as f64 * height;
            let area = Area { top, bottom: top + height - 12.0, ..WHOLE };
            shades(brush, content, area)?;
            if number == 0 {
                strips(brush, content, area)?;
            }
            decade_ticks(brush, area, axis, number + 1 == count)?;
            if let Some((name, functions)) = panels.get(number) {
                points(brush, content, area, axis, functions)?;
                let name = crate::escape::shorten(name, 30);
                brush.text(
                    (area.right - 8.0, area.top + 12.0),
                    &name,
                    15.0,
                    Face::Bold,
                    colour::INK,
                    Align::End,
                )?;
            }
            leaders(brush, content, area, number == 0)?;
            time_ticks(brush, content, area, number + 1 == count)?;
        }
        Ok(())
    })
}

/// Ok and failed operations are drawn in the order of time, so that neither hides the other; the
/// indeterminate ones come last.
fn points(
    brush: &mut super::canvas::Brush<'_>,
    content: &Content,
    area: Area,
    axis: Decades,
    functions: &[u16],
) -> Result<(), PictureError> {
    let many = content.operations.count > 20_000;
    let (size, strength) = if many { (1.0, 0.4) } else { (1.5, 0.65) };
    let at = |op: &crate::operations::Op| {
        op.took().map(|took| (area.x(place(content, op.called)), area.y(axis.place(took))))
    };
    for doubt in [false, true] {
        let strength = if doubt { 0.9 } else { strength };
        let of = content.drawn.iter();
        for op in of.filter(|op| (op.outcome >= Outcome::Info) == doubt && functions.contains(&op.f)) {
            let Some((x, y)) = at(op) else { continue };
            let colour = colour::OUTCOMES[op.outcome as usize];
            brush.fill((x - size, y - size), (x + size, y + size), colour, strength)?;
        }
    }
    let guilty = content.operations.guilty();
    for (number, op) in guilty.filter(|op| functions.contains(&op.f)).enumerate() {
        let Some(centre) = at(&op) else { continue };
        brush.disc(centre, 6.5, plotters::style::WHITE)?;
        brush.disc(centre, 5.0, colour::GUILTY)?;
        if number == 0 {
            brush.label((centre.0 + 11.0, centre.1 - 14.0), "contradiction", colour::GUILTY, Align::Start)?;
        }
    }
    Ok(())
}

/// Median, 95 %, 99 % and slowest over time.
pub fn quantiles(content: &Content) -> Result<Picture, PictureError> {
    let series = &content.series;
    let axis = Decades::holding(series.latency.iter().flatten().flatten().copied());

    plot(
        content,
        "Latency quantiles of ok operations",
        Mark::Line,
        (&QUANTILE_NAMES, colour::QUANTILES),
        |brush| {
            shades(brush, content, WHOLE)?;
            strips(brush, content, WHOLE)?;
            decade_ticks(brush, WHOLE, axis, true)?;
            for q in (0..QUANTILE_NAMES.len()).rev() {
                let shares =
                    series.latency.iter().map(|latency| latency.map(|latency| axis.place(latency[q])));
                curve(brush, content, shares, colour::QUANTILES[q])?;
            }
            leaders(brush, content, WHOLE, true)?;
            time_ticks(brush, content, WHOLE, true)
        },
    )
}
