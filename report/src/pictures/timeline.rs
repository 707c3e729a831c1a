//! The whole trial: one lane for each slot, and a mark for each operation.

use super::canvas::{
    Align, Area, Brush, Face, Mark, Picture, WHOLE, colour, leaders, place, plot, shades, strips, time_ticks,
};
use crate::PictureError;
use crate::content::Content;

/// The timeline.
pub fn draw(content: &Content) -> Result<Picture, PictureError> {
    let lanes = content.operations.lanes.max(1);
    let area = Area { left: 104.0, ..WHOLE };

    plot(
        content,
        "Timeline: one lane per slot",
        Mark::Patch,
        (&["ok", "fail", "info", "never completed"], colour::OUTCOMES),
        |brush| {
            shades(brush, content, area)?;
            strips(brush, content, area)?;
            let pitch = (area.bottom - area.top) / f64::from(lanes);
            marks(brush, content, area, pitch)?;
            let every = (15.0 / pitch).ceil().max(1.0) as usize;
            for lane in (0..content.operations.lanes).step_by(every) {
                let name = crate::escape::shorten(&content.lane_name(lane), 12);
                let y = area.top + (f64::from(lane) + 0.5) * pitch;
                brush.text((area.left - 8.0, y), &name, 12.0, Face::Mono, colour::SOFT, Align::End)?;
            }
            leaders(brush, content, area, false)?;
            guilty(brush, content, area, pitch)?;
            time_ticks(brush, content, area, true)
        },
    )
}

/// One mark for every half pixel of a lane: indeterminate if any operation there is, otherwise ok or fail,
/// whichever is more frequent.
fn marks(brush: &mut Brush<'_>, content: &Content, area: Area, pitch: f64) -> Result<(), PictureError> {
    let inset = if pitch > 8.0 { 2.0 } else { pitch * 0.15 };
    let columns = (area.right - area.left) as usize * 2;
    let mut counts = vec![[0u32; 4]; columns * content.operations.lanes as usize];
    for op in content.operations.iter() {
        let column = |time: u64| (place(content, time) * columns as f64) as usize;
        let from = column(op.called).min(columns - 1);
        let until = column(op.ended().unwrap_or(content.end)).clamp(from, columns - 1);
        for cell in &mut counts[op.lane as usize * columns..][from..=until] {
            cell[op.outcome as usize] += 1;
        }
    }
    for (lane, cells) in counts.chunks(columns).enumerate() {
        let y = area.top + lane as f64 * pitch;
        let x = |column: usize| area.left + column as f64 / 2.0;
        let mut from = 0;
        for run in cells.chunk_by(|a, b| mark(a) == mark(b)) {
            if let Some(outcome) = mark(&run[0]) {
                let (left, right) = (x(from), x(from + run.len()));
                let colour = colour::OUTCOMES[outcome];
                brush.fill((left, y + inset), (right, y + pitch - inset), colour, 0.8)?;
            }
            from += run.len();
        }
    }
    Ok(())
}

/// The outcome that represents all operations at one position.
fn mark([ok, fail, info, open]: &[u32; 4]) -> Option<usize> {
    match (open, info, fail, ok) {
        (1.., _, _, _) => Some(3),
        (_, 1.., _, _) => Some(2),
        (_, _, 1.., _) => Some(usize::from(fail >= ok)),
        (_, _, _, 1..) => Some(0),
        _ => None,
    }
}

/// A marker at each operation that contradicts others.
fn guilty(brush: &mut Brush<'_>, content: &Content, area: Area, pitch: f64) -> Result<(), PictureError> {
    for (number, op) in content.operations.guilty().enumerate() {
        let x = area.x(place(content, op.called));
        let y = area.top + f64::from(op.lane) * pitch;
        brush.polygon(&[(x, y + 1.0), (x - 8.0, y - 12.0), (x + 8.0, y - 12.0)], colour::GUILTY)?;
        if number == 0 {
            let is_right = x > area.right - 70.0;
            let (anchor, align) = if is_right { (-12.0, Align::End) } else { (12.0, Align::Start) };
            brush.label((x + anchor, y - 7.0), "contradiction", colour::GUILTY, align)?;
        }
    }
    Ok(())
}
