//! `shardlab cluster top`: shows the cluster live in a terminal, with the data of the dashboard.

use crate::commands::target::ClusterArgs;
use crate::commands::{CliError, CliResult, print, shutdown_signal};
use futures::future::{Either, select};
use ratatui::DefaultTerminal;
use ratatui::crossterm::event::{self, Event, KeyCode, KeyModifiers};
use ratatui::layout::{Constraint, Layout};
use ratatui::style::{Color, Modifier, Style};
use ratatui::text::{Line, Span, Text};
use ratatui::widgets::Paragraph;
use serde_json::json;
use server::NodeRole;
use server::client::Client;
use server::gateway::dashboard::{
    Collector, GroupOverview, Health, NodeCondition, Overview, ShardState,
};
use std::io::IsTerminal;
use std::pin::pin;
use std::time::Duration;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// Time between two overviews.
const INTERVAL: Duration = Duration::from_secs(1);
/// The width of a chart, in characters.
const CHART: usize = 30;
const HINT: &str = "q quits, arrow keys scroll";
/// The longest key that is shown completely, in characters.
const KEY_LENGTH: usize = 60;

/// What changes the screen.
enum Input {
    Overview(Box<Overview>),
    Terminal(Event),
}

/// Shows the cluster until the user quits. Prints one overview if the output is not a terminal, or
/// if the user wants JSON.
pub async fn top(cluster: &ClusterArgs, json: bool) -> CliResult {
    let (client, local) = cluster.connect().await?;
    // Include configured nodes that have never run.
    if let Some(local) = &local {
        client.add_to_registry(&local.config);
    }
    if json || !std::io::stdout().is_terminal() {
        let mut collector = Collector::default();
        collector.collect(&client).await;
        // A rate and a lag need two rounds.
        tokio::time::sleep(INTERVAL).await;
        let overview = collector.collect(&client).await;
        return print(match json {
            true => format!("{}\n", json!(overview)),
            false => lines(&overview).iter().map(plain).collect(),
        });
    }
    let shutdown = shutdown_signal()?;
    let mut terminal = ratatui::try_init().map_err(CliError::failed)?;
    let (inputs, received) = unbounded_channel();
    tokio::spawn(collect(client, inputs.clone()));
    // A separate thread, because reading blocks. It ends with the process.
    std::thread::spawn(move || {
        while let Ok(event) = event::read()
            && inputs.send(Input::Terminal(event)).is_ok()
        {}
    });
    let result = match select(pin!(show(&mut terminal, received)), pin!(shutdown)).await {
        Either::Left((result, _)) => result,
        Either::Right(_) => Ok(()),
    };
    ratatui::restore();
    result
}

/// Updates the screen until the user quits.
async fn show(terminal: &mut DefaultTerminal, mut inputs: UnboundedReceiver<Input>) -> CliResult {
    let mut screen = Screen::default();
    while let Some(input) = inputs.recv().await
        && screen.handle(input)
    {
        screen.draw(terminal)?;
    }
    Ok(())
}

async fn collect(client: Client, inputs: UnboundedSender<Input>) {
    let mut collector = Collector::default();
    loop {
        let overview = collector.collect(&client).await;
        if inputs.send(Input::Overview(Box::new(overview))).is_err() {
            return;
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

#[derive(Default)]
struct Screen {
    lines: Vec<Line<'static>>,
    /// The number of lines above the visible ones.
    scroll: usize,
}

impl Screen {
    /// Returns whether to continue.
    fn handle(&mut self, input: Input) -> bool {
        match input {
            Input::Overview(overview) => self.lines = lines(&overview),
            Input::Terminal(Event::Key(key)) => match key.code {
                KeyCode::Char('q') | KeyCode::Esc => return false,
                // The terminal does not turn Ctrl-C into a signal now.
                KeyCode::Char('c') if key.modifiers.contains(KeyModifiers::CONTROL) => {
                    return false;
                }
                KeyCode::Down => self.scroll += 1,
                KeyCode::Up => self.scroll = self.scroll.saturating_sub(1),
                KeyCode::PageDown => self.scroll += 10,
                KeyCode::PageUp => self.scroll = self.scroll.saturating_sub(10),
                _ => {}
            },
            Input::Terminal(_) => {}
        }
        true
    }

    fn draw(&mut self, terminal: &mut DefaultTerminal) -> CliResult {
        let drawn = terminal.draw(|frame| {
            let rows = Layout::vertical([Constraint::Fill(1), Constraint::Length(1)]);
            let [body, footer] = rows.areas(frame.area());
            let hidden = self.lines.len().saturating_sub(body.height.into());
            self.scroll = self.scroll.min(hidden);
            let visible: Vec<Line<'_>> = self.lines.iter().skip(self.scroll).cloned().collect();
            frame.render_widget(Paragraph::new(Text::from(visible)), body);
            let hint = Style::new().add_modifier(Modifier::DIM);
            frame.render_widget(Paragraph::new(Line::styled(HINT, hint)), footer);
        });
        drawn.map(|_| ()).map_err(CliError::failed)
    }
}

fn plain(line: &Line<'_>) -> String {
    format!("{}\n", line.to_string().trim_end())
}

fn style(health: Health) -> Style {
    Style::new().fg(match health {
        Health::Good => Color::Green,
        Health::Warning => Color::Yellow,
        Health::Critical => Color::Red,
    })
}

fn lines(overview: &Overview) -> Vec<Line<'static>> {
    let summary = style(overview.health).add_modifier(Modifier::BOLD);
    let mut lines = vec![Line::styled(overview.summary.clone(), summary)];
    for warning in &overview.warnings {
        lines.push(Line::styled(format!("- {}", warning.text), style(warning.health)));
    }
    let tables = [groups(overview), nodes(overview), moves(overview), keys(overview)];
    for table in tables.iter().filter(|table| table.len() > 1) {
        lines.push(Line::default());
        lines.extend(aligned(table));
    }
    lines
}

/// A row of a table. The first row is the header.
type StyledRow = (Style, Vec<String>);

fn header(columns: &[&str]) -> StyledRow {
    let style = Style::new().add_modifier(Modifier::DIM);
    (style, columns.iter().copied().map(String::from).collect())
}

fn groups(overview: &Overview) -> Vec<StyledRow> {
    let columns =
        ["GROUP", "LEADER", "SHARDS", "KEYS", "COMMITS/S", "REQUESTS/S", "P50", "P99", "REQUESTS"];
    let latency = |values: &[Option<f64>]| match values.last() {
        Some(Some(latency)) => format!("{latency:.1} ms"),
        _ => "-".into(),
    };
    let row = |group: &GroupOverview| {
        let number = match group.role {
            NodeRole::Group(group) => Some(group.0),
            NodeRole::Controller => None,
        };
        let own = overview.shards.iter().filter(|shard| number.is_some() && shard.group == number);
        let keys: u64 = own.clone().filter_map(|shard| shard.keys).sum();
        let health = if group.leader.is_some() { Health::Good } else { Health::Critical };
        let cells = vec![
            group.role.to_string(),
            group.leader.clone().unwrap_or("none".into()),
            own.count().to_string(),
            group.leader.as_ref().map_or("-".into(), |_| keys.to_string()),
            format!("{:.0}", group.commits),
            format!("{:.0}", group.requests.last().unwrap_or(&0.0)),
            latency(&group.p50),
            latency(&group.p99),
            chart(&group.requests),
        ];
        (style(health), cells)
    };
    [header(&columns)].into_iter().chain(overview.groups.iter().map(row)).collect()
}

fn nodes(overview: &Overview) -> Vec<StyledRow> {
    let columns = ["NODE", "GROUP", "ROLE", "TERM", "COMMIT", "APPLIED", "LAG", "HEALTH"];
    let mut rows = vec![header(&columns)];
    for group in &overview.groups {
        for node in &group.nodes {
            let log = match node.log {
                Some(log) => [log.term, log.commit, log.applied, log.lag].map(|it| it.to_string()),
                None => ["-"; 4].map(String::from),
            };
            let health = match node.condition {
                NodeCondition::Good => Health::Good,
                NodeCondition::Down => Health::Critical,
                _ => Health::Warning,
            };
            let names = [node.name.clone(), group.role.to_string(), node.state.clone()];
            let cells = names.into_iter().chain(log).chain([node.condition.to_string()]);
            rows.push((style(health), cells.collect()));
        }
    }
    rows
}

fn moves(overview: &Overview) -> Vec<StyledRow> {
    let moving = overview.shards.iter().filter(|shard| shard.state == ShardState::Moving);
    let group = |group: Option<u64>| group.map_or("-".into(), |group| group.to_string());
    let rows = moving.map(|shard| {
        let cells = vec![shard.shard.to_string(), group(shard.from), group(shard.group)];
        (Style::new(), cells)
    });
    [header(&["MOVING SHARD", "FROM", "TO"])].into_iter().chain(rows).collect()
}

fn keys(overview: &Overview) -> Vec<StyledRow> {
    let rows = overview.keys.iter().map(|key| {
        let shard = key.shard.map_or("-".into(), |shard| shard.to_string());
        let cut = key.key.char_indices().nth(KEY_LENGTH);
        let shown = cut.map_or(key.key.clone(), |(end, _)| format!("{}…", &key.key[..end]));
        (Style::new(), vec![shown, shard, format!("{:.1}", key.requests)])
    });
    [header(&["HOTTEST KEY", "SHARD", "REQUESTS/S"])].into_iter().chain(rows).collect()
}

/// Pads the cells of each column to the same width.
fn aligned(rows: &[StyledRow]) -> impl Iterator<Item = Line<'static>> {
    let width = |cell: &String| Span::raw(cell.as_str()).width();
    let columns = rows.iter().map(|(_, cells)| cells.len()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..columns)
        .map(|nth| rows.iter().filter_map(|(_, cells)| cells.get(nth)).map(width).max())
        .map(Option::unwrap_or_default)
        .collect();
    rows.iter().map(move |(style, cells)| {
        let padded = cells.iter().zip(&widths).map(|(cell, &column)| {
            let padding = " ".repeat(column - width(cell) + 2);
            format!("{cell}{padding}")
        });
        Line::styled(padded.collect::<String>(), *style)
    })
}

/// Draws a series as a line of bars. Each bar is the highest of several values.
fn chart(values: &[f64]) -> String {
    const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
    let highest = values.iter().copied().fold(1.0, f64::max);
    let bars = values.chunks(values.len().div_ceil(CHART).max(1)).map(|values| {
        let value = values.iter().copied().fold(0.0, f64::max);
        BARS[(value / highest * 7.0).round() as usize]
    });
    bars.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_aligned_whatever_characters_a_key_contains() {
        let row = |cells: [&str; 2]| (Style::new(), cells.map(String::from).into());
        let rows: Vec<StyledRow> =
            vec![row(["KEY", "SHARD"]), row(["日本", "1"]), row(["abcde", "2"])];
        let text: Vec<String> = aligned(&rows).map(|line| plain(&line)).collect();
        assert_eq!(text, ["KEY    SHARD\n", "日本   1\n", "abcde  2\n"]);
    }

    #[test]
    fn a_chart_shows_each_peak_in_a_fixed_width() {
        let mut values = [0.0; 90];
        (values[0], values[89]) = (50.0, 100.0);
        let chart: Vec<char> = chart(&values).chars().collect();
        assert_eq!((chart.len(), chart[0], chart[1], chart[29]), (CHART, '▅', '▁', '█'));
    }
}
