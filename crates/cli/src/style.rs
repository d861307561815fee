//! Text for a terminal: as wide as that is, and in colours unless NO_COLOR is set. Into a pipe go plain, whole lines.

use std::fmt::Write as _;
use std::io::IsTerminal as _;

use crate::hints::{Part, parts};

/// Where a broken line goes on.
pub(crate) const INDENT: usize = 4;
/// Sentences are not squeezed into less.
const NARROWEST: usize = 40;

/// Whether and how text is marked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Style {
    colours: bool,
    /// Columns of a line.
    pub(crate) width: usize,
}

/// What a piece of text means.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tone {
    /// As it is.
    Plain,
    /// Heads and the leader.
    Strong,
    /// All is well.
    Good,
    /// Worth a look.
    Warning,
    /// Wrong.
    Bad,
    /// Of little weight.
    Faint,
}

impl Style {
    /// No marks at all.
    #[cfg(test)]
    pub(crate) const PLAIN: Self = Self::plain(110);

    #[cfg(test)]
    pub(crate) const fn plain(width: usize) -> Self {
        Self { colours: false, width }
    }

    /// For standard output as it is now.
    pub(crate) fn detect() -> Self {
        let wanted = std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
        let able = std::env::var_os("TERM").is_none_or(|term| term != "dumb");
        let told = std::env::var("COLUMNS").ok().and_then(|columns| columns.parse().ok());
        let measured = terminal_size::terminal_size_of(std::io::stdout()).map(|(width, _)| width.0.into());
        let width = told.filter(|told| *told > 0).or(measured).unwrap_or(usize::MAX).max(NARROWEST);
        Self { colours: wanted && able && std::io::stdout().is_terminal(), width }
    }

    #[cfg(test)]
    pub(crate) const COLOURED: Self = Self { colours: true, ..Self::PLAIN };

    /// The text in its tone.
    pub(crate) fn paint(self, tone: Tone, text: &str) -> String {
        let code = match tone {
            Tone::Plain => return text.into(),
            Tone::Strong => "1",
            Tone::Good => "32",
            Tone::Warning => "33",
            Tone::Bad => "1;31",
            Tone::Faint => "2",
        };
        if self.colours && !text.is_empty() { format!("\x1b[{code}m{text}\x1b[0m") } else { text.into() }
    }
}

/// One cell of a table.
#[derive(Debug, Clone)]
pub(crate) struct Cell {
    pub(crate) text: String,
    pub(crate) tone: Tone,
}

impl Cell {
    pub(crate) fn new(tone: Tone, text: impl Into<String>) -> Self {
        Self { text: printable(&text.into()), tone }
    }
}

impl<T: Into<String>> From<T> for Cell {
    fn from(text: T) -> Self {
        Self::new(Tone::Plain, text)
    }
}

/// What comes from objects of a cluster is not trusted with the terminal: no escapes, no line breaks.
pub(crate) fn printable(text: &str) -> String {
    text.chars().map(|c| if c.is_control() { ' ' } else { c }).collect()
}

/// `1 object`, `2 objects`.
pub(crate) fn counted(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// `512 B`, `1.5 KiB`, `43.4 MiB`.
pub(crate) fn bytes(count: i64) -> String {
    let (mut amount, mut unit) = (count as f64, "B");
    for larger in ["KiB", "MiB", "GiB", "TiB"] {
        if amount >= 1024.0 {
            (amount, unit) = (amount / 1024.0, larger);
        }
    }
    format!("{} {unit}", (amount * 10.0).round() / 10.0)
}

/// Breaks `text` into lines of at most `width` columns, the first of which begins at column `first`, all others after
/// `indent` blanks. A command has a line to itself, however long, so that it can be copied.
pub(crate) fn wrap(text: &str, first: usize, indent: usize, width: usize) -> String {
    let text = printable(text);
    let mut out = String::new();
    // `None`: nothing more goes into this line.
    let mut column = Some(first);
    for part in parts(&text) {
        match part {
            Part::Command(command) if out.is_empty() => (out, column) = (command.into(), None),
            Part::Command(command) => {
                // Writing to a String does not fail.
                let _ = write!(out, "\n{:indent$}  {command}", "");
                column = None;
            }
            Part::Prose(prose) => {
                let prose = if column.is_none() { prose.trim_start_matches([';', ',', '.']) } else { prose };
                for word in prose.split_whitespace() {
                    let (gap, length) = (usize::from(!out.is_empty()), word.chars().count());
                    let end = column.map(|column| column + gap + length);
                    column = end.filter(|end| *end <= width || (out.is_empty() && first <= indent));
                    let _ = match column {
                        Some(_) => write!(out, "{:gap$}{word}", ""),
                        None => write!(out, "\n{:indent$}{word}", ""),
                    };
                    column.get_or_insert(indent + length);
                }
            }
        }
    }
    out
}

/// A sentence at the end of a row that is `taken` columns long: beside it if there is room, else below.
pub(crate) fn beside(text: &str, taken: usize, width: usize) -> String {
    match width.saturating_sub(taken + 2) >= NARROWEST {
        true => format!("  {}", wrap(text, taken + 2, taken + 2, width)),
        false => format!("\n{:INDENT$}{}", "", wrap(text, INDENT, INDENT, width)),
    }
}

/// Lines the rows up under their heads. While they are too wide, the columns of `spare` are left out, one by one. A last
/// column called MESSAGE holds sentences, which are broken.
pub(crate) fn table(style: Style, head: &[&str], rows: &[Vec<Cell>], spare: &[&str]) -> String {
    let width = |column: usize| {
        let cells = rows.iter().filter_map(|row| row.get(column)).map(|cell| cell.text.chars().count());
        cells.chain([head[column].len()]).max().unwrap_or_default()
    };
    let fixed = head.strip_suffix(&["MESSAGE"]).unwrap_or(head).len();
    let mut shown: Vec<(usize, usize)> = (0..fixed).map(|column| (column, width(column))).collect();
    let taken =
        |shown: &[(usize, usize)]| shown.iter().map(|(_, width)| width + 2).sum::<usize>().saturating_sub(2);
    for name in spare {
        if taken(&shown) > style.width {
            shown.retain(|(column, _)| head[*column] != *name);
        }
    }
    let mut out = String::new();
    let heads: Vec<Cell> = head.iter().map(|text| Cell::new(Tone::Faint, *text)).collect();
    for row in std::iter::once(&heads).chain(rows) {
        let cells = shown.iter().filter_map(|(column, width)| {
            let cell = row.get(*column)?;
            Some(style.paint(cell.tone, &cell.text) + &" ".repeat(width - cell.text.chars().count()))
        });
        let mut text = cells.collect::<Vec<_>>().join("  ");
        text.extend(
            row.get(fixed)
                .map(|cell| style.paint(cell.tone, &beside(&cell.text, taken(&shown), style.width))),
        );
        out.extend(text.lines().flat_map(|line| [line.trim_end(), "\n"]));
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_text_is_wrapped_and_commands_stay_whole() {
        let text =
            "no certificate for it here; make one with: flagship pki init --fleet f --out d; then start it";
        let expected = "no certificate for\n  it here; make one\n  with:\n    flagship pki init --fleet f --out d\n  \
                        then start it";
        assert_eq!(wrap(text, 1, 2, 20), expected);
        assert_eq!(wrap("a\x1b[2Jb\nc", 0, 2, 20), "a [2Jb c");
        assert_eq!(wrap("", 0, 2, 20), "");
        assert_eq!((counted(1, "object"), counted(0, "object")), ("1 object".into(), "0 objects".into()));
    }

    #[test]
    fn colours_do_not_move_columns_and_escapes_do_not_get_through() {
        let rows = vec![
            vec![Cell::new(Tone::Bad, "a\x1b[2Jb\n"), "x".into()],
            vec!["longer cell".into(), "y".into()],
        ];
        let plain = table(Style::PLAIN, &["ONE", "TWO"], &rows, &[]);
        assert_eq!(plain, "ONE          TWO\na [2Jb       x\nlonger cell  y\n");
        let coloured = table(Style::COLOURED, &["ONE", "TWO"], &rows, &[]);
        assert!(coloured.contains("\x1b[1;31ma [2Jb \x1b[0m      x"), "{coloured:?}");
    }
}
