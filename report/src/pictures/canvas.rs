//! A canvas for plots, and the parts that they share: frame, axes, faults in force, legends.

use super::halved::halved;
use crate::PictureError;
use crate::content::Content;
use crate::page::charts::{STRIPS_MAX, time_axis, time_label};
use crate::scale::{Decades, Linear, plain};
use plotters::backend::DrawingBackend;
use plotters::prelude::*;
use plotters::style::text_anchor::{HPos, Pos, VPos};
use plotters::style::{FontStyle, register_font};
use std::path::Path;
use std::sync::OnceLock;

/// A finished picture.
#[derive(Clone, PartialEq, Eq)]
pub struct Picture {
    /// Pixels from left to right.
    pub width: u32,
    /// Pixels from top to bottom.
    pub height: u32,
    /// Three bytes a pixel, row by row.
    pub rgb: Vec<u8>,
}

impl Picture {
    /// All coordinates are pixels of the finished picture. Paints on white at `SCALE` times the size and
    /// then reduces it, which smooths the edges.
    pub(super) fn paint(
        width: u32,
        height: u32,
        marks: impl FnOnce(&mut Brush<'_>) -> Result<(), PictureError>,
    ) -> Result<Picture, PictureError> {
        const { assert!(SCALE == 2) };
        fonts()?;
        let size = (width * SCALE as u32, height * SCALE as u32);
        let mut large = vec![0xff; (width * height) as usize * 3 * (SCALE * SCALE) as usize];
        marks(&mut Brush { backend: BitMapBackend::with_buffer(&mut large, size) })?;
        Ok(Picture { width, height, rgb: halved(&large, width as usize) })
    }

    /// Writes it as PNG.
    pub fn write(&self, path: &Path) -> Result<(), PictureError> {
        let mut bytes = Vec::new();
        let mut encoder = png::Encoder::new(&mut bytes, self.width, self.height);
        encoder.set_color(png::ColorType::Rgb);
        encoder.set_compression(png::Compression::Fast);
        encoder.write_header()?.write_image_data(&self.rgb)?;
        Ok(std::fs::write(path, bytes)?)
    }
}

/// The colours of the pictures: those of the page in its light scheme.
pub mod colour {
    use crate::fault_colours;
    use plotters::style::RGBColor;

    /// Text and markers.
    pub const INK: RGBColor = RGBColor(0x1d, 0x21, 0x25);
    /// Less important text.
    pub const SOFT: RGBColor = RGBColor(0x5a, 0x62, 0x6b);
    /// Axes.
    pub const LINE: RGBColor = RGBColor(0xb9, 0xb6, 0xad);
    /// Lines of the grid.
    pub const GRID: RGBColor = RGBColor(0xe4, 0xe1, 0xd9);
    /// Outcomes: ok, fail, info, open.
    pub const OUTCOMES: [RGBColor; 4] = [
        RGBColor(0x2f, 0x74, 0xbd),
        RGBColor(0xa8, 0x33, 0x7f),
        RGBColor(0xc0, 0x6f, 0x00),
        RGBColor(0x6b, 0x74, 0x80),
    ];
    /// Quantiles: median, 95 %, 99 %, slowest.
    pub const QUANTILES: [RGBColor; 4] = [
        RGBColor(0x43, 0x38, 0xa8),
        RGBColor(0x0d, 0x85, 0x85),
        RGBColor(0x68, 0x87, 0x00),
        RGBColor(0x96, 0x48, 0x2a),
    ];
    /// The operation that contradicts the others.
    pub const GUILTY: RGBColor = RGBColor(0xc4, 0x12, 0x1d);
    /// A ww dependency.
    pub const WW: RGBColor = RGBColor(0x43, 0x38, 0xa8);
    /// A wr dependency.
    pub const WR: RGBColor = RGBColor(0x0a, 0x70, 0x70);

    /// A kind of fault.
    pub fn of_fault(kind: &str) -> RGBColor {
        let [_, red, green, blue] = fault_colours::light(kind).to_be_bytes();
        RGBColor(red, green, blue)
    }
}

/// How much larger the canvas is than the finished picture.
const SCALE: i32 = 2;

/// The position of text relative to its anchor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Align {
    /// Right of it.
    Start,
    /// Around it.
    Middle,
    /// Left of it.
    End,
}

/// A font.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Face {
    /// For labels.
    Sans,
    /// For operations.
    Mono,
    /// For titles.
    Bold,
}

/// Draws marks; all coordinates are pixels of the finished picture.
pub struct Brush<'a> {
    backend: BitMapBackend<'a>,
}

fn large(at: (f64, f64)) -> (i32, i32) {
    let scale = f64::from(SCALE);
    ((at.0 * scale).round() as i32, (at.1 * scale).round() as i32)
}

impl Brush<'_> {
    /// A filled rectangle; `strength` from 0 to 1 is its opacity.
    pub fn fill(
        &mut self,
        from: (f64, f64),
        until: (f64, f64),
        colour: RGBColor,
        strength: f64,
    ) -> Result<(), PictureError> {
        let (x0, y0) = large(from);
        let (x1, y1) = large(until);
        // The backend excludes the last row and column. A mark is at least one of its pixels wide.
        let until = (x1.max(x0 + 1), y1.max(y0 + 1));
        self.backend.draw_rect((x0, y0), until, &colour.mix(strength), true).map_err(backend_error)
    }

    /// The border of a rectangle.
    pub fn frame(
        &mut self,
        from: (f64, f64),
        until: (f64, f64),
        colour: RGBColor,
        width: f64,
    ) -> Result<(), PictureError> {
        let corners = [from, (until.0, from.1), until, (from.0, until.1), from];
        self.path(&corners, colour, width)
    }

    /// A line through points.
    pub fn path(&mut self, points: &[(f64, f64)], colour: RGBColor, width: f64) -> Result<(), PictureError> {
        let style = ShapeStyle {
            color: colour.to_rgba(),
            filled: false,
            stroke_width: (width * f64::from(SCALE)).round() as u32,
        };
        self.backend.draw_path(points.iter().copied().map(large), &style).map_err(backend_error)
    }

    /// A straight line with the same width at every angle, unlike the lines of the backend.
    pub fn stroke(
        &mut self,
        from: (f64, f64),
        until: (f64, f64),
        colour: RGBColor,
        width: f64,
    ) -> Result<(), PictureError> {
        let (dx, dy) = (until.0 - from.0, until.1 - from.1);
        let length = dx.hypot(dy);
        if length < 0.01 {
            return Ok(());
        }
        let (nx, ny) = (-dy / length * width / 2.0, dx / length * width / 2.0);
        // Slightly longer at both ends, so that corners are closed.
        let (ex, ey) = (dx / length * width / 3.0, dy / length * width / 3.0);
        let (x0, y0, x1, y1) = (from.0 - ex, from.1 - ey, until.0 + ex, until.1 + ey);
        let corners = [(x0 + nx, y0 + ny), (x1 + nx, y1 + ny), (x1 - nx, y1 - ny), (x0 - nx, y0 - ny)];
        self.polygon(&corners, colour)
    }

    /// A dashed straight line.
    pub(crate) fn dashes(
        &mut self,
        from: (f64, f64),
        until: (f64, f64),
        colour: RGBColor,
        width: f64,
    ) -> Result<(), PictureError> {
        let (dx, dy) = (until.0 - from.0, until.1 - from.1);
        let length = dx.hypot(dy);
        let mut at = 0.0;
        while at < length {
            let point = |at: f64| (from.0 + dx * at / length, from.1 + dy * at / length);
            self.path(&[point(at), point((at + 5.0).min(length))], colour, width)?;
            at += 9.0;
        }
        Ok(())
    }

    /// A filled polygon.
    pub(crate) fn polygon(&mut self, points: &[(f64, f64)], colour: RGBColor) -> Result<(), PictureError> {
        self.backend.fill_polygon(points.iter().copied().map(large), &colour).map_err(backend_error)
    }

    /// A filled disc.
    pub(crate) fn disc(
        &mut self,
        centre: (f64, f64),
        radius: f64,
        colour: RGBColor,
    ) -> Result<(), PictureError> {
        let radius = (radius * f64::from(SCALE)).round() as u32;
        self.backend.draw_circle(large(centre), radius, &colour, true).map_err(backend_error)
    }

    /// Text, vertically centred at this height.
    pub fn text(
        &mut self,
        at: (f64, f64),
        words: &str,
        size: f64,
        face: Face,
        colour: RGBColor,
        align: Align,
    ) -> Result<(), PictureError> {
        let words = &*crate::secrets::hide(words);
        let horizontal = match align {
            Align::Start => HPos::Left,
            Align::Middle => HPos::Center,
            Align::End => HPos::Right,
        };
        let name = match face {
            Face::Sans => SANS,
            Face::Mono => MONO,
            Face::Bold => BOLD,
        };
        let style = TextStyle::from((name, size * f64::from(SCALE)).into_font())
            .color(&colour)
            .pos(Pos::new(horizontal, VPos::Center));
        if (face, align) != (Face::Mono, Align::Start) {
            return self.backend.draw_text(words, &style, large(at)).map_err(backend_error);
        }
        // plotters puts each glyph at the left edge of its cell, which turns `:x` into `: x`.
        for (column, character) in words.chars().enumerate() {
            let bearing = match character {
                ':' | '.' | ',' | ';' | '[' | '(' | '|' | '!' | '\'' => 0.37,
                ']' | ')' | '"' | '-' | 'r' | '1' => 0.25,
                _ => 0.1,
            };
            let at = large((at.0 + (column as f64 + bearing) * size * MONO_ADVANCE, at.1));
            self.backend.draw_text(character.encode_utf8(&mut [0; 4]), &style, at).map_err(backend_error)?;
        }
        Ok(())
    }

    /// Bold text on a white background, readable over marks.
    pub fn label(
        &mut self,
        at: (f64, f64),
        words: &str,
        colour: RGBColor,
        align: Align,
    ) -> Result<(), PictureError> {
        const SIZE: f64 = 13.0;
        let width = width_of(words, SIZE) * 1.1 + 6.0;
        let left = if align == Align::End { at.0 - width + 3.0 } else { at.0 - 3.0 };
        self.fill((left, at.1 - 8.0), (left + width, at.1 + 8.0), WHITE, 0.85)?;
        self.text(at, words, SIZE, Face::Bold, colour, align)
    }

    /// The text at a tick or an axis.
    pub(crate) fn axis_text(
        &mut self,
        at: (f64, f64),
        words: &str,
        align: Align,
    ) -> Result<(), PictureError> {
        self.text(at, words, 13.0, Face::Sans, colour::SOFT, align)
    }
}

/// The width of a character of [`Face::Mono`], as a share of its size.
pub const MONO_ADVANCE: f64 = 0.5172;

/// The width of text, in pixels of the finished picture.
pub fn width_of(words: &str, size: f64) -> f64 {
    let font = (SANS, size * f64::from(SCALE)).into_font();
    // Without a measurement, the average width in DejaVu Sans.
    fonts()
        .ok()
        .and_then(|()| font.box_size(words).ok())
        .map_or(words.chars().count() as f64 * size * 0.6, |(w, _)| f64::from(w) / f64::from(SCALE))
}

fn backend_error(error: impl std::error::Error + Send + Sync + 'static) -> PictureError {
    PictureError::Backend(Box::new(error))
}

const SANS: &str = "elenchus-sans";
const MONO: &str = "elenchus-mono";
const BOLD: &str = "elenchus-bold";

/// Registers the fonts once for the process.
fn fonts() -> Result<(), PictureError> {
    static DONE: OnceLock<bool> = OnceLock::new();
    let done = DONE.get_or_init(|| {
        let faces = [
            (SANS, dejavu::sans::regular()),
            (MONO, dejavu::sans_mono::regular()),
            (BOLD, dejavu::sans::bold()),
        ];
        faces.into_iter().all(|(name, bytes)| register_font(name, FontStyle::Normal, bytes).is_ok())
    });
    if *done { Ok(()) } else { Err(PictureError::Font) }
}

/// The area of a plot between its axes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Area {
    /// The left edge.
    pub left: f64,
    /// The top edge.
    pub top: f64,
    /// The right edge.
    pub right: f64,
    /// The bottom edge.
    pub bottom: f64,
}

impl Area {
    /// The x coordinate of a share of the width.
    pub fn x(&self, share: f64) -> f64 {
        self.left + share * (self.right - self.left)
    }

    /// The y coordinate of a share of the height, from the bottom.
    pub fn y(&self, share: f64) -> f64 {
        self.bottom - share * (self.bottom - self.top)
    }
}

/// Width of the plots.
pub const WIDTH: u32 = 1200;
/// Height of the plots.
pub const HEIGHT: u32 = 600;
/// The area of a plot that is alone in its picture.
pub const WHOLE: Area = Area { left: 92.0, top: 98.0, right: 1172.0, bottom: 536.0 };

/// The position of a time on the time axis, from 0 to 1.
pub fn place(content: &Content, nanos: u64) -> f64 {
    time_axis(content).place(nanos as f64 / 1e9)
}

/// A plot over time: its title, a legend of the `series` and the shades, and what `marks` draws.
pub fn plot(
    content: &Content,
    title: &str,
    mark: Mark,
    series: (&[&str], [RGBColor; 4]),
    marks: impl FnOnce(&mut Brush<'_>) -> Result<(), PictureError>,
) -> Result<Picture, PictureError> {
    Picture::paint(WIDTH, HEIGHT, |brush| {
        brush.text((24.0, 26.0), title, 20.0, Face::Bold, colour::INK, Align::Start)?;
        let of = crate::escape::shorten(&content.name, 60);
        brush.text((f64::from(WIDTH) - 28.0, 26.0), &of, 14.0, Face::Sans, colour::SOFT, Align::End)?;
        let (names, colours) = series;
        let mut entries =
            Vec::from_iter(names.iter().zip(colours).map(|(name, colour)| entry(mark, colour, *name)));
        entries.extend(
            content.fault_kinds().into_iter().map(|kind| entry(Mark::Patch, colour::of_fault(kind), kind)),
        );
        if !content.leaders.is_empty() {
            entries.push(entry(Mark::Dashes, colour::SOFT, "leader observed"));
        }
        legend(brush, 62.0, &entries)?;
        marks(brush)
    })
}

/// One entry of a legend.
pub struct Entry {
    /// Its colour.
    pub colour: RGBColor,
    /// Its name.
    pub name: String,
    /// Its symbol.
    pub mark: Mark,
}

/// The symbol of a legend entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mark {
    /// A dot.
    Dot,
    /// A line.
    Line,
    /// A filled rectangle.
    Patch,
    /// A dashed line.
    Dashes,
}

/// An entry of a legend.
pub fn entry(mark: Mark, colour: RGBColor, name: impl Into<String>) -> Entry {
    Entry { colour, name: name.into(), mark }
}

/// A legend from left to right.
pub fn legend(brush: &mut Brush<'_>, y: f64, entries: &[Entry]) -> Result<(), PictureError> {
    let mut x = 24.0;
    for entry in entries {
        match entry.mark {
            Mark::Dot => brush.disc((x + 8.0, y), 4.5, entry.colour)?,
            Mark::Line => brush.fill((x, y - 1.5), (x + 18.0, y + 1.5), entry.colour, 1.0)?,
            Mark::Patch => brush.fill((x, y - 6.0), (x + 18.0, y + 6.0), entry.colour, 1.0)?,
            Mark::Dashes => brush.dashes((x + 9.0, y - 8.0), (x + 9.0, y + 8.0), entry.colour, 1.0)?,
        }
        let name = crate::escape::shorten(&entry.name, 28);
        brush.text((x + 25.0, y), &name, 14.0, Face::Sans, colour::INK, Align::Start)?;
        x += 25.0 + width_of(&name, 14.0) + 24.0;
    }
    Ok(())
}

/// The intervals in which faults were in force.
pub fn shades(brush: &mut Brush<'_>, content: &Content, area: Area) -> Result<(), PictureError> {
    for shade in content.in_force() {
        let from = area.x(place(content, shade.from));
        let until = area.x(place(content, shade.until)).max(from + 1.0);
        brush.fill((from, area.top), (until, area.bottom), colour::of_fault(&shade.fault), 0.45)?;
    }
    Ok(())
}

/// A thin strip for each kind of fault above the plot, which shows the kinds where intervals overlap.
pub fn strips(brush: &mut Brush<'_>, content: &Content, area: Area) -> Result<(), PictureError> {
    for (row, kind) in content.fault_kinds().iter().take(STRIPS_MAX).enumerate() {
        let y = area.top - 4.0 - 4.0 * row as f64;
        for shade in content.in_force().iter().filter(|shade| shade.fault == **kind) {
            let from = area.x(place(content, shade.from));
            let until = area.x(place(content, shade.until)).max(from + 1.0);
            brush.fill((from, y), (until, y + 3.0), colour::of_fault(kind), 1.0)?;
        }
    }
    Ok(())
}

/// A line for each leader, with its name where there is space.
pub fn leaders(
    brush: &mut Brush<'_>,
    content: &Content,
    area: Area,
    named: bool,
) -> Result<(), PictureError> {
    let mut free = f64::MIN;
    for leader in &content.leaders {
        let x = area.x(place(content, leader.time));
        brush.dashes((x, area.top), (x, area.bottom), colour::SOFT, 1.0)?;
        let text = crate::escape::shorten(&leader.label(), 28);
        let width = width_of(&text, 12.0) + 10.0;
        if named && x > free && x + width < area.right {
            brush.text((x + 4.0, area.top + 9.0), &text, 12.0, Face::Sans, colour::INK, Align::Start)?;
            free = x + width;
        }
    }
    Ok(())
}

/// The lines of both axes, and the labels of the time axis.
pub fn time_ticks(
    brush: &mut Brush<'_>,
    content: &Content,
    area: Area,
    labelled: bool,
) -> Result<(), PictureError> {
    brush.path(
        &[(area.left, area.top), (area.left, area.bottom), (area.right, area.bottom)],
        colour::LINE,
        1.0,
    )?;
    if !labelled {
        return Ok(());
    }
    let axis = time_axis(content);
    for at in axis.ticks() {
        let x = area.x(axis.place(at));
        brush.path(&[(x, area.bottom), (x, area.bottom + 5.0)], colour::LINE, 1.0)?;
        brush.axis_text((x, area.bottom + 16.0), &time_label(at, axis.step), Align::Middle)?;
    }
    let middle = (area.left + area.right) / 2.0;
    brush.axis_text((middle, area.bottom + 40.0), "time since the start of the trial", Align::Middle)
}

/// A logarithmic axis of durations on the left. The lowest label is left out if another plot follows below.
pub fn decade_ticks(
    brush: &mut Brush<'_>,
    area: Area,
    axis: Decades,
    is_last: bool,
) -> Result<(), PictureError> {
    let room = (area.bottom - area.top) / f64::from(axis.high - axis.low);
    let every = (18.0 / room).ceil().max(1.0) as usize;
    for (i, (nanos, text)) in axis.ticks().enumerate() {
        let y = area.y(axis.place(nanos));
        brush.fill((area.left, y), (area.right, y + 0.5), colour::GRID, 1.0)?;
        if i.is_multiple_of(every) && (i > 0 || is_last) {
            brush.axis_text((area.left - 8.0, y), &text, Align::End)?;
        }
    }
    Ok(())
}

/// A linear axis on the left.
pub fn linear_ticks(brush: &mut Brush<'_>, area: Area, axis: Linear, unit: &str) -> Result<(), PictureError> {
    for value in axis.ticks() {
        let y = area.y(axis.place(value));
        brush.fill((area.left, y), (area.right, y + 0.5), colour::GRID, 1.0)?;
        brush.axis_text((area.left - 8.0, y), &format!("{}{unit}", plain(value)), Align::End)?;
    }
    Ok(())
}

/// A line through one value for each bucket of time, as a share of the height. `None` interrupts it.
pub fn curve(
    brush: &mut Brush<'_>,
    content: &Content,
    shares: impl Iterator<Item = Option<f64>>,
    colour: RGBColor,
) -> Result<(), PictureError> {
    const WIDTH: f64 = 1.7;
    let x = |step| WHOLE.x(place(content, content.series.middle(step)));
    let points = Vec::from_iter(shares.enumerate().map(|(step, share)| Some((x(step), WHOLE.y(share?)))));
    for run in points.split(Option::is_none) {
        let run: Vec<(f64, f64)> = run.iter().copied().flatten().collect();
        if let [alone] = run.as_slice() {
            brush.disc(*alone, 2.0, colour)?;
        }
        for pair in run.windows(2) {
            brush.stroke(pair[0], pair[1], colour, WIDTH)?;
        }
    }
    Ok(())
}
