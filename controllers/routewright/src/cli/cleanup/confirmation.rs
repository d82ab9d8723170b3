//! Reads the answer that confirms or cancels a cleanup.

use std::{
    io::{BufRead, stdin},
    sync::mpsc,
    thread,
    time::Duration,
};

use crate::cli::{failure::Failure, output::print};

/// How long an open pipe may take to answer. Many job runners leave standard input open, and never write to it.
const PIPE_WAIT: Duration = Duration::from_secs(2);

/// Asks the user, and waits for the answer.
pub(super) fn ask_on_terminal() -> Result<(), Failure> {
    print("Continue? [y/N] ");
    let Some(answer) = read_answer() else {
        print("\n");
        return Err(Failure::usage(
            "cleanup: nothing was changed, because standard input gave no answer; pass --yes to confirm",
        ));
    };
    judge_answer(&answer)
}

/// Fails if standard input has an answer other than yes.
pub(super) fn obey_piped_answer() -> Result<(), Failure> {
    let (sender, receiver) = mpsc::channel();
    // The runtime would wait for a blocked task at its shutdown.
    thread::Builder::new()
        .spawn(move || sender.send(read_answer()))
        .map_err(|error| {
            Failure::other(format!(
                "cleanup: cannot read standard input: {error}; pass --yes"
            ))
        })?;
    let answer = receiver.recv_timeout(PIPE_WAIT).ok().flatten();
    answer.map_or(Ok(()), |answer| judge_answer(&answer))
}

/// Returns the first line of the first input, without waiting for the end of that line.
fn read_answer() -> Option<String> {
    let mut input = stdin().lock();
    let text = String::from_utf8_lossy(input.fill_buf().ok()?);
    text.lines().next().map(str::to_owned)
}

fn judge_answer(answer: &str) -> Result<(), Failure> {
    match answer.trim().to_ascii_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(Failure::other("cleanup: cancelled; nothing was changed")),
    }
}
