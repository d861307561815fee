//! `flagship status -w`: draws anew every second on the terminal's second screen, until q or Ctrl-C.

use std::io::{IsTerminal as _, Read as _};
use std::os::fd::AsFd;
use std::time::Duration;

use futures::future::join_all;
use jiff::Timestamp;
use nix::sys::termios::{LocalFlags, SetArg, SpecialCharacterIndices, Termios, tcgetattr, tcsetattr};
use tokio::sync::{mpsc, watch};

use super::{Answer, StatusView, ask, ask_one, exit, is_summarized, text};
use crate::args::StatusArgs;
use crate::cluster::Connection;
use crate::exit::{Exit, Stop};
use crate::hints::Hints;
use crate::out::print;
use crate::style::Style;

const INTERVAL: Duration = Duration::from_secs(1);
/// After so long without a new answer, the last one of a cluster is no longer shown as the present.
const LATE: Duration = Duration::from_secs(3);
/// Lines kept free: two for the foot, the others for commands that are longer than a line.
const FOOT: usize = 5;
const ENTER: &str = "\x1b[?1049h\x1b[?25l";
const LEAVE: &str = "\x1b[?25h\x1b[?1049l";
const HOME: &str = "\x1b[H";
const PLAIN: &str = "\x1b[0m";
const CLEAR_LINE: &str = "\x1b[K";
const CLEAR_BELOW: &str = "\x1b[J";

/// The terminal while keys are read one by one; as before when dropped.
struct Keys {
    before: Option<Termios>,
}

impl Keys {
    fn read_singly() -> Self {
        let stdin = std::io::stdin();
        let before = stdin.is_terminal().then(|| tcgetattr(stdin.as_fd()).ok()).flatten();
        if let Some(before) = &before {
            let mut raw = before.clone();
            // Signals stay on, so that Ctrl-C works.
            raw.local_flags.remove(LocalFlags::ICANON | LocalFlags::ECHO);
            raw.control_chars[SpecialCharacterIndices::VMIN as usize] = 1;
            raw.control_chars[SpecialCharacterIndices::VTIME as usize] = 0;
            let _ = tcsetattr(stdin.as_fd(), SetArg::TCSANOW, &raw);
        }
        Self { before }
    }
}

impl Drop for Keys {
    fn drop(&mut self) {
        if let Some(before) = &self.before {
            let _ = tcsetattr(std::io::stdin().as_fd(), SetArg::TCSANOW, before);
        }
    }
}

struct Screen(bool);

impl Screen {
    fn enter() -> Result<Self, Stop> {
        let terminal = std::io::stdout().is_terminal();
        if terminal {
            print(ENTER)?;
        }
        Ok(Self(terminal))
    }

    /// How many lines a picture may have.
    fn height(&self) -> usize {
        let size = terminal_size::terminal_size().filter(|_| self.0);
        size.map_or(usize::MAX, |(_, height)| usize::from(height.0).saturating_sub(FOOT))
    }

    /// Overwrites line by line, so that nothing flickers; into a file, pictures follow one another.
    fn draw(&self, text: &str) -> Result<(), Stop> {
        if !self.0 {
            return print(&format!("{text}\n"));
        }
        // What matters most stands first, and must not scroll away.
        let lines: String =
            text.lines().take(self.height()).flat_map(|line| [CLEAR_LINE, line, "\n"]).collect();
        let more = if text.lines().count() > self.height() {
            "; output truncated, run without -w to see all of it"
        } else {
            ""
        };
        print(&format!("{HOME}{lines}{PLAIN}{CLEAR_LINE}\npress q to quit{more}{CLEAR_LINE}{CLEAR_BELOW}"))
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        if self.0 {
            let _ = print(LEAVE);
        }
    }
}

pub(super) async fn run(args: &StatusArgs, connections: &[Connection], hints: &Hints) -> Result<Exit, Stop> {
    let _keys = Keys::read_singly();
    let screen = Screen::enter()?;
    let mut quit = quit_keys();
    let mut last = Exit::Success;
    let watching = async {
        let answers = watch::Sender::new(ask(connections).await);
        let following = join_all(connections.iter().enumerate().map(|(at, one)| follow(one, at, &answers)));
        tokio::pin!(following);
        loop {
            let view = StatusView::new(&answers.borrow(), Timestamp::now()).completed(hints);
            last = exit(&view, args);
            screen.draw(&picture(view, args, screen.height())?)?;
            // It ends only if there is no cluster to follow.
            if tokio::time::timeout(INTERVAL, &mut following).await.is_ok() {
                return Ok::<_, Stop>(());
            }
        }
    };
    tokio::select! {
        _ = tokio::signal::ctrl_c() => {}
        Some(()) = quit.recv() => {}
        ended = watching => ended?,
    }
    Ok(last)
}

/// Asks one cluster again and again, at its own pace: one that is lost must not hold up the news of the others.
async fn follow(connection: &Connection, at: usize, answers: &watch::Sender<Vec<Answer>>) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        let asking = ask_one(connection);
        tokio::pin!(asking);
        let answer = match tokio::time::timeout(LATE, &mut asking).await {
            Ok(answer) => answer,
            Err(_) => {
                if answers.borrow()[at].objects.is_ok() {
                    answers
                        .send_modify(|all| all[at].objects = Err("the API server is not responding".into()));
                }
                asking.await
            }
        };
        answers.send_modify(|all| all[at] = answer);
    }
}

/// The text, without as many of the oldest events as keep it from fitting.
fn picture(mut view: StatusView, args: &StatusArgs, height: usize) -> Result<String, Stop> {
    // Many fleets have no room for a history, and would be rendered again for each entry.
    if is_summarized(&view, args) && height < usize::MAX {
        view.fleets.iter_mut().for_each(|fleet| fleet.history.clear());
    }
    loop {
        let text = text(&view, args, Style::detect())?;
        match view.fleets.iter_mut().map(|fleet| &mut fleet.history).max_by_key(|history| history.len()) {
            Some(history) if text.lines().count() > height && !history.is_empty() => history.remove(0),
            _ => return Ok(text),
        };
    }
}

/// Says so when q is typed. The end of the input is not a wish to quit: it may be /dev/null. A thread of its own,
/// as nothing can end a read from a terminal, and the process must end without waiting for it.
fn quit_keys() -> mpsc::Receiver<()> {
    let (typed, keys) = mpsc::channel(1);
    std::thread::spawn(move || {
        let mut stdin = std::io::stdin();
        let mut key = [0];
        while let Ok(1) = stdin.read(&mut key) {
            if matches!(key[0], b'q' | b'Q') && typed.blocking_send(()).is_err() {
                return;
            }
        }
    });
    keys
}
