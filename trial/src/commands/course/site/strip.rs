//! A run as a picture: how many records were acknowledged over time, and which of them the lesson counts.

use std::fmt::Write;

use page::escape;
use scenarios::Lesson;

use crate::commands::course::LessonRun;

/// Bars of a picture.
const BARS: usize = 60;

/// The picture's size in its own units, about a phone's width, so that its words can be read there.
const WIDTH: f64 = 360.0;
const HEIGHT: f64 = 92.0;
const AXIS: f64 = 14.0;

/// The most records that a bar of this run stands for.
pub(super) fn highest(played: &LessonRun, lesson: &Lesson) -> usize {
    played.slots(lesson.number.count, BARS).iter().map(|slot| slot.acknowledged).max().unwrap_or(0)
}

/// `top` is what a full bar stands for, the same in pictures that are compared.
pub(super) fn strip(played: &LessonRun, lesson: &Lesson, top: usize) -> String {
    let length = played.run().scenario.length().as_secs_f64();
    let x = |seconds: f64| (seconds / length * WIDTH).clamp(0.0, WIDTH);
    let label = format!(
        "Acknowledged records over {length:.0} seconds: {} in total. {}: {}.",
        played.run().stats.acknowledged,
        lesson.number.what,
        played.number(lesson.number.count)
    );
    let mut svg =
        format!("<svg viewBox=\"0 0 {WIDTH} {}\" role=\"img\" aria-label=\"{}\">", HEIGHT + AXIS, escape(&label));
    for moment in played.timeline() {
        let Some(until) = moment.until else { continue };
        let (from, to) = (moment.at.as_secs_f64(), until.as_secs_f64());
        // What goes on all the time sets nothing apart.
        if to - from < 0.8 * length {
            let _ = write!(
                svg,
                "<rect class=\"fault\" x=\"{:.1}\" y=\"0\" width=\"{:.1}\" \
                 height=\"{HEIGHT}\"><title>{}</title></rect>",
                x(from),
                x(to) - x(from),
                escape(&moment.what)
            );
        }
    }
    let unit = (HEIGHT - 6.0) / top.max(1) as f64;
    let width = WIDTH / BARS as f64;
    for (place, slot) in played.slots(lesson.number.count, BARS).into_iter().enumerate() {
        let mut bar = |class: &str, from: usize, count: usize| {
            if 0 < count {
                // A single record must be seen, too.
                let height = (count as f64 * unit).max(if class == "counted" { 7.0 } else { 1.0 });
                let y = (HEIGHT - from as f64 * unit - height).max(0.0);
                let (x, width) = (place as f64 * width, width - 1.0);
                let _ = write!(
                    svg,
                    "<rect class=\"{class}\" x=\"{x:.1}\" y=\"{y:.1}\" width=\"{width:.1}\" height=\"{height:.1}\"/>"
                );
            }
        };
        bar("fine", 0, slot.acknowledged - slot.counted);
        bar("counted", slot.acknowledged - slot.counted, slot.counted);
    }
    let step = if length <= 20.0 { 5.0 } else { 10.0 };
    let _ = write!(svg, "<path class=\"axis\" d=\"M0 {HEIGHT}H{WIDTH}\"/>");
    for tick in (0..).map(|count| f64::from(count) * step).take_while(|tick| *tick <= length) {
        let anchor = if tick == 0.0 {
            "start"
        } else if x(tick) < WIDTH - 12.0 {
            "middle"
        } else {
            "end"
        };
        let _ = write!(
            svg,
            "<text x=\"{:.1}\" y=\"{:.1}\" text-anchor=\"{anchor}\">{tick:.0} s</text>",
            x(tick),
            HEIGHT + AXIS - 3.0
        );
    }
    svg.push_str("</svg>");
    svg
}
