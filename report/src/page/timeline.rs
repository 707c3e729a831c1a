//! The interactive timeline: its frame and its controls. The script draws the content.

use super::parts::swatch;
use super::put;
use crate::content::Content;
use crate::escape::esc;
use crate::scale::{count, counted};

/// The timeline's part of the page.
pub fn render(out: &mut String, content: &Content) {
    let total = content.operations.all.len();
    put!(out, "<section id=\"timeline\">\n<h2>Timeline</h2>\n<p class=\"soft small\" id=\"extent\">");
    if content.drawn.len() < total {
        put!(
            out,
            "Shows {} of {}: all that prove an anomaly, then those in doubt, and an even selection of the others.",
            count(content.drawn.len() as u64),
            counted(total as u64, "operation")
        );
    } else {
        put!(out, "Shows all {}.", counted(total as u64, "operation"));
    }
    put!(
        out,
        " One lane for each slot, with its node. Drag to move; pinch or use the buttons to zoom. While the timeline has \
         the focus, the wheel zooms, <kbd>←</kbd> <kbd>→</kbd> move, <kbd>+</kbd> <kbd>−</kbd> zoom, \
         <kbd>0</kbd> shows everything, <kbd>n</kbd> <kbd>p</kbd> select the next and the previous operation.</p>\n"
    );
    put!(
        out,
        "<noscript><p class=\"noscript\">Without scripts, the timeline is not drawn here; \
         see <a href=\"timeline.png\">timeline.png</a> beside this file.</p></noscript>\n"
    );
    controls(out, content);
    put!(
        out,
        "<div class=\"timeline-box\">\n<div id=\"explorer\"><canvas id=\"overview\" aria-hidden=\"true\"></canvas>\
         <canvas id=\"lanes\" tabindex=\"0\" role=\"application\" aria-label=\"Timeline of operations\" \
         aria-describedby=\"extent\"></canvas></div>\n<div id=\"detail\" aria-live=\"polite\">\
         <span class=\"soft\">Point at an operation, or tap it, to see its details here.</span></div>\n</div>\n</section>\n"
    );
}

fn controls(out: &mut String, content: &Content) {
    put!(
        out,
        "<form class=\"controls\" id=\"filters\" autocomplete=\"off\">\n<fieldset><legend>zoom</legend>\
         <button type=\"button\" id=\"zoom-in\" aria-label=\"Zoom in\">+</button>\
         <button type=\"button\" id=\"zoom-out\" aria-label=\"Zoom out\">−</button>\
         <button type=\"button\" id=\"zoom-all\">all</button></fieldset>\n"
    );
    put!(out, "<fieldset id=\"filter-outcome\"><legend>outcome</legend>");
    for outcome in ["ok", "fail", "info", "open"] {
        let swatch = swatch(&format!("d-{outcome}"));
        put!(out, "<label><input type=\"checkbox\" value=\"{outcome}\" checked>{swatch}{outcome}</label>");
    }
    put!(out, "</fieldset>\n<fieldset id=\"filter-f\"><legend>function</legend>");
    if content.operations.functions.len() <= FUNCTIONS_AS_BOXES_MAX {
        for (f, name) in content.operations.functions.iter().enumerate() {
            put!(out, "<label><input type=\"checkbox\" value=\"{f}\" checked>{}</label>", esc(name));
        }
    } else {
        put!(out, "<input type=\"text\" id=\"filter-f-text\" aria-label=\"function\" placeholder=\"all\">");
    }
    put!(
        out,
        "</fieldset>\n<label class=\"field\"><span class=\"name\">process</span>\
         <input type=\"text\" id=\"filter-process\" inputmode=\"numeric\" placeholder=\"all\"></label>\n\
         <label class=\"field\"><span class=\"name\">key</span>\
         <input type=\"text\" id=\"filter-key\" list=\"keys\" placeholder=\"all\"></label>\n\
         <datalist id=\"keys\"></datalist>\n<output id=\"shown\"></output>\n</form>\n"
    );
}

const FUNCTIONS_AS_BOXES_MAX: usize = 12;
