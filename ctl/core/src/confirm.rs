//! Asks the operator to confirm what the cluster cannot check.

use std::io::{self, BufRead, IsTerminal as _, Write};

use clap::Args;
use quorate_text::words::escape;

use crate::error::{Error, Result};

/// No name is longer. Bounds what is read from the terminal.
const MAX_ANSWER: u64 = 1_024;

/// Fails if there is no terminal to ask on.
pub fn require_terminal() -> Result<()> {
    if io::stdin().is_terminal() && io::stderr().is_terminal() {
        Ok(())
    } else {
        Err(Error::NoTerminal)
    }
}

/// Asks the operator to type `name` to confirm the statement.
pub async fn ask(statement: &str, name: &str) -> Result<()> {
    let (statement, name) = (statement.to_owned(), name.to_owned());
    on_terminal(move || ask_on(&mut io::stdin().lock(), &mut io::stderr(), &statement, &name)).await
}

/// Asks a question, and returns the answer without blanks around it. The end of the input is no answer.
pub async fn question(text: &str) -> Result<String> {
    let text = text.to_owned();
    on_terminal(move || read_answer(&mut io::stdin().lock(), &mut io::stderr(), &text)).await
}

/// Waits for a person on another thread. The runtime has only one, and replicas close a connection that does not answer
/// their pings.
async fn on_terminal<T: Send + 'static>(
    dialogue: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    tokio::task::spawn_blocking(dialogue).await.map_err(io::Error::other)?
}

fn read_answer(
    answers: &mut impl BufRead,
    questions: &mut impl Write,
    text: &str,
) -> Result<String> {
    write!(questions, "{text}")?;
    questions.flush()?;
    let mut answer = String::new();
    match io::Read::take(answers, MAX_ANSWER).read_line(&mut answer)? {
        0 => Err(Error::NotConfirmed),
        _ => Ok(answer.trim().to_owned()),
    }
}

fn ask_on(
    answers: &mut impl BufRead,
    questions: &mut impl Write,
    statement: &str,
    name: &str,
) -> Result<()> {
    let answer = read_answer(
        answers,
        questions,
        &format!("{statement}\nType {} to confirm: ", escape(name)),
    )?;
    if answer == name { Ok(()) } else { Err(Error::NotConfirmed) }
}

/// Whether the operator has confirmed the command already.
#[derive(Clone, Copy, Debug, Args)]
pub struct Confirmed {
    /// Do not ask for confirmation. Required where there is no terminal to ask on
    #[arg(long)]
    pub yes: bool,
}

#[cfg(test)]
mod tests {
    use super::{Error, ask_on, on_terminal};

    #[tokio::test]
    async fn other_tasks_run_while_a_person_thinks() {
        let (sender, receiver) = std::sync::mpsc::channel();
        tokio::spawn(async move { sender.send(()) });
        let patience = std::time::Duration::from_secs(30);
        assert!(on_terminal(move || Ok(receiver.recv_timeout(patience).is_ok())).await.unwrap());
    }

    #[test]
    fn only_the_name_itself_confirms() {
        let ask = |answer: &str| {
            let mut question = Vec::new();
            let result = ask_on(&mut answer.as_bytes(), &mut question, "It is dead.", "east/w-1");
            assert_eq!(question, b"It is dead.\nType east/w-1 to confirm: ");
            result
        };
        assert!(ask("east/w-1\n").is_ok());
        for answer in ["", "\n", "y\n", "yes\n", "w-1\n", "east/w-10\n"] {
            assert!(matches!(ask(answer), Err(Error::NotConfirmed)), "{answer:?}");
        }
        let endless = "x".repeat(1 << 20);
        assert!(matches!(ask(&endless), Err(Error::NotConfirmed)));
    }
}
