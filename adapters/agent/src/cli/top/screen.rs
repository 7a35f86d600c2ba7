//! Full-screen terminal output and keyboard input.

use std::io::{self, Write};
use std::thread;

use crossterm::event::{self, Event, KeyCode, KeyEventKind, KeyModifiers};
use crossterm::style::{Attribute, Color, Print, ResetColor, SetAttribute, SetForegroundColor};
use crossterm::terminal::{self, Clear, ClearType, EnterAlternateScreen, LeaveAlternateScreen};
use crossterm::{cursor, execute, queue};
use tokio::sync::{mpsc, oneshot};

use super::page::{Line, Style, length};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Key {
    Quit,
    Sort,
    /// So many rows down.
    Scroll(isize),
    /// The terminal was resized.
    Redraw,
}

/// Raw mode on the alternate screen. Dropping it restores the terminal.
pub(super) struct Screen(());

impl Screen {
    pub(super) fn open() -> io::Result<Screen> {
        terminal::enable_raw_mode()?;
        let screen = Screen(());
        execute!(io::stdout(), EnterAlternateScreen, cursor::Hide)?;
        Ok(screen)
    }

    pub(super) fn size() -> (usize, usize) {
        // Serial consoles and some containers report zero.
        let size = terminal::size().ok().filter(|(width, height)| *width > 0 && *height > 0);
        let (width, height) = size.unwrap_or((80, 24));
        (width.into(), height.into())
    }

    /// Draws a page over the previous one.
    pub(super) fn draw(&self, lines: &[Line]) -> io::Result<()> {
        let mut out = io::BufWriter::new(io::stdout().lock());
        let (width, _) = Screen::size();
        for (row, line) in (0..).zip(lines) {
            queue!(out, cursor::MoveTo(0, row))?;
            for (style, text) in line {
                match style {
                    Style::Plain => {}
                    Style::Strong => queue!(out, SetAttribute(Attribute::Bold))?,
                    Style::Good => queue!(out, SetForegroundColor(Color::Green))?,
                    Style::Bad => queue!(out, SetForegroundColor(Color::Red))?,
                    Style::Faint => queue!(out, SetAttribute(Attribute::Dim))?,
                }
                queue!(out, Print(text), SetAttribute(Attribute::Reset), ResetColor)?;
            }
            // After a full line, the cursor is still on the last character, which clearing would erase.
            if length(line) < width {
                queue!(out, Clear(ClearType::UntilNewLine))?;
            }
        }
        out.flush()
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        let _ = execute!(io::stdout(), cursor::Show, LeaveAlternateScreen);
        let _ = terminal::disable_raw_mode();
    }
}

/// The keys that mean something. Reading one blocks, and so has a thread, which ends with the
/// process. The second receiver completes on [`Key::Quit`], however many keys are unread, and when the terminal is closed.
pub(super) fn keys() -> (mpsc::Receiver<Key>, oneshot::Receiver<()>) {
    let (sender, keys) = mpsc::channel(256);
    let (quitter, quit) = oneshot::channel();
    thread::spawn(move || {
        let pressed = std::iter::from_fn(|| event::read().ok()).filter_map(|event| meant(&event));
        for key in pressed.take_while(|key| *key != Key::Quit) {
            // Keys that pile up while the agent hangs are dropped.
            let _ = sender.try_send(key);
        }
        let _ = quitter.send(());
    });
    (keys, quit)
}

fn meant(event: &Event) -> Option<Key> {
    let key = match event {
        Event::Resize(..) => return Some(Key::Redraw),
        Event::Key(key) if key.kind != KeyEventKind::Release => key,
        _ => return None,
    };
    Some(match key.code {
        KeyCode::Char('c') if key.modifiers.contains(KeyModifiers::CONTROL) => Key::Quit,
        KeyCode::Char('q') | KeyCode::Esc => Key::Quit,
        KeyCode::Char('s') => Key::Sort,
        KeyCode::Down | KeyCode::Char('j') => Key::Scroll(1),
        KeyCode::Up | KeyCode::Char('k') => Key::Scroll(-1),
        KeyCode::PageDown | KeyCode::Char(' ') => Key::Scroll(10),
        KeyCode::PageUp => Key::Scroll(-10),
        KeyCode::Home => Key::Scroll(isize::MIN),
        KeyCode::End => Key::Scroll(isize::MAX),
        _ => return None,
    })
}
