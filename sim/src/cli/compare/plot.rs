//! Draws the results of a comparison as SVG: availability on the left, staleness on the right.

use super::STORES;
use super::measure::StalenessPoint;
use crate::scenario::comparison::Outage;

/// The colours of Okabe and Ito, which colour-blind people can tell apart.
const COLORS: [&str; 4] = ["#0072b2", "#e69f00", "#009e73", "#cc79a7"];
/// The bottom and the height of both panels, and the left edge and the width of each.
const BOTTOM: f64 = 250.0;
const HEIGHT: f64 = 200.0;
const BARS: (f64, f64) = (50.0, 520.0);
const CURVE: (f64, f64) = (640.0, 240.0);
/// The top of the axis of the staleness, in percent.
const MOST_STALE: f64 = 16.0;

fn text(x: f64, y: f64, anchor: &str, content: &str) -> String {
    format!("<text x=\"{x}\" y=\"{y}\" text-anchor=\"{anchor}\">{content}</text>\n")
}

fn rectangle(x: f64, y: f64, (width, height): (f64, f64), color: &str) -> String {
    format!("<path d=\"M{x} {y:.1}h{width}v{height:.1}h-{width}z\" fill=\"{color}\"/>\n")
}

/// The title of a panel, and its lines from 0 to `most` percent.
fn panel((left, width): (f64, f64), most: f64, title: &str) -> String {
    let lines = [0.0, 0.25, 0.5, 0.75, 1.0].map(|part| {
        let y = BOTTOM - part * HEIGHT;
        let label = text(left - 6.0, y + 4.0, "end", &format!("{} %", part * most));
        rectangle(left, y, (width, 1.0), "#d8e0e4") + &label
    });
    text(left, 28.0, "start", &format!("<tspan font-weight=\"bold\">{title}</tspan>"))
        + &lines.concat()
}

/// `availability` has a share for each store, for one fault after another.
pub fn svg(availability: &[f64], staleness: &[StalenessPoint]) -> String {
    let mut body = rectangle(0.0, 0.0, (900.0, 310.0), "#fff");
    body += &panel(BARS, 100.0, "Operations that succeed within a second");
    for (nth, shares) in availability.chunks(STORES.len()).enumerate() {
        let left = BARS.0 + 104.0 * nth as f64;
        body += &text(left + 52.0, BOTTOM + 18.0, "middle", Outage::ALL[nth].1);
        for (store, share) in shares.iter().enumerate() {
            let (x, height) = (left + 12.0 + 20.0 * store as f64, (share * HEIGHT).max(1.5));
            body += &rectangle(x, BOTTOM - height, (18.0, height), COLORS[store]);
        }
    }
    for (nth, (store, _)) in STORES.iter().enumerate() {
        let x = BARS.0 - 30.0 + 145.0 * nth as f64;
        body += &rectangle(x, 285.0, (10.0, 10.0), COLORS[nth]);
        body += &text(x + 14.0, 294.0, "start", store);
    }
    body += &panel(CURVE, MOST_STALE, "Stale reads (dots), PBS model (line)");
    let end = staleness.last().map_or(1, |point| point.millis.end) as f64;
    let x = |millis: f64| CURVE.0 + CURVE.1 * millis / end;
    let y = |share: f64| BOTTOM - HEIGHT * (100.0 * share / MOST_STALE).min(1.0);
    let mut line = String::new();
    for StalenessPoint { millis, stale, predicted, .. } in staleness {
        let (middle, color) = (x((millis.start + millis.end) as f64 / 2.0), COLORS[3]);
        body += &text(x(millis.end as f64), BOTTOM + 18.0, "middle", &millis.end.to_string());
        body += &format!(
            "<circle cx=\"{middle}\" cy=\"{:.1}\" r=\"5\" fill=\"{color}\"/>\n",
            y(*stale)
        );
        line += &format!("{middle},{:.1} ", y(*predicted));
    }
    body += &format!("<polyline points=\"{}\" fill=\"none\" stroke=\"#13232b\"/>\n", line.trim());
    body += &text(x(end / 2.0), 294.0, "middle", "milliseconds after a write, R=W=1");
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 900 310\" \
         font-family=\"sans-serif\" font-size=\"12\" fill=\"#13232b\">\n{body}</svg>\n"
    )
}
