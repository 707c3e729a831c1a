//! The messages between an application and its server around a fault at one call, as a sequence diagram.

use crate::content::Content;
use crate::escape::Visible;
use elenchus_core::call_fault::{Action, Reply, Step};
use maud::{Markup, html};

const WIDTH: usize = 860;
/// The lifelines.
const CALLER_X: usize = 130;
const SERVER_X: usize = WIDTH - 50;
const HEAD_HEIGHT: usize = 34;
const ROW_HEIGHT: usize = 30;
/// The row of a fault also has its caption.
const CAPTION_HEIGHT: usize = 20;
const ARROWHEAD: usize = 8;

/// Nothing if no fault has hit a call.
pub fn render(content: &Content) -> Markup {
    let mut height = HEAD_HEIGHT;
    let mut rows = Vec::new();
    for step in &content.exchange {
        rows.push((height + ROW_HEIGHT - ARROWHEAD, step));
        height += ROW_HEIGHT + if step.fault.is_some() { CAPTION_HEIGHT } else { 0 };
    }
    html! {
        @if !rows.is_empty() {
            section #exchange {
                h2 { "The exchange" }
                p.soft {
                    "Time runs downwards. Each arrow is a request or a reply that has reached the proxy, and the left column "
                    "has its process and the number of its connection."
                }
                div style="overflow-x:auto" tabindex="0" {
                    svg.sequence width=(WIDTH) height=(height) viewBox={ "0 0 " (WIDTH) " " (height) } role="group"
                        aria-label="Sequence diagram" {
                        @for (x, name) in [(CALLER_X, "application"), (SERVER_X, "server")] {
                            text.party x=(x) y="16" text-anchor="middle" { (name) }
                            path.lifeline d={ "M" (x) " 24V" (height) } {}
                        }
                        @for (y, step) in rows { (arrow(y, step)) }
                    }
                }
            }
        }
    }
}

fn arrow(y: usize, step: &Step) -> Markup {
    let middle = (CALLER_X + SERVER_X) / 2;
    let (from, to) = if step.reply.is_none() { (CALLER_X, SERVER_X) } else { (SERVER_X, CALLER_X) };
    let is_lost = step.fault.is_some_and(|action| action != Action::DelayReply);
    let barbs = if to > from { to - ARROWHEAD } else { to + ARROWHEAD };
    let half = ARROWHEAD / 2;
    let path = if is_lost {
        format!("M{from} {y}H{middle}m-4 -4l8 8m0 -8l-8 8")
    } else {
        format!("M{from} {y}H{to}M{barbs} {}L{to} {y}L{barbs} {}", y - half, y + half)
    };
    let prefix = match step.reply {
        None => "",
        Some(Reply::Push) => "push: ",
        Some(Reply::Value) => "reply to ",
        Some(Reply::Empty) => "empty reply to ",
        Some(Reply::Error) => "error for ",
    };
    html! {
        g.reply[step.reply.is_some()].struck[step.fault.is_some()] {
            text.who x=(CALLER_X - ARROWHEAD) y=(y + half) text-anchor="end" { (Visible(&step.caller)) " #" (step.connection) }
            text x=(middle) y=(y - ARROWHEAD) text-anchor="middle" { (prefix) (Visible(&step.call)) }
            path d=(path) {}
            @if let Some(action) = step.fault {
                text.party x=(middle) y=(y + CAPTION_HEIGHT) text-anchor="middle" { (caption(action)) }
            }
        }
    }
}

fn caption(action: Action) -> &'static str {
    match action {
        Action::LoseRequest | Action::LoseReply => "lost; the connection is closed",
        Action::Reset => "lost; the connection is reset",
        Action::DelayReply => "held until the caller gives up",
        Action::Silence => "lost; the connection stays open and silent",
        Action::Restart => "lost; the server restarts",
        Action::Outage => "lost; the server has an outage",
        Action::Failover => "lost; the cluster fails over",
        Action::KillCaller => "lost; the caller is killed",
        Action::Conflict => "refused with a deadlock or a serialization failure",
        Action::ReadOnly => "refused; the connection is read-only",
        Action::Http429 => "refused with status 429",
        Action::Http503 => "refused with status 503",
    }
}
