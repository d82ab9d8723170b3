//! One finding of `why`, `check` or `status`, and its text. Judges nothing.

use std::fmt;

use serde::Serialize;

/// The result of one check, from the best to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Health {
    /// The check passed.
    Ok,
    /// The check could not run.
    Unknown,
    /// The user should look, but traffic may flow.
    Warning,
    /// The check failed.
    Broken,
}

impl Health {
    /// Returns the mark at the start of a line.
    pub fn mark(self) -> &'static str {
        match self {
            Self::Ok => "✓",
            Self::Unknown => "?",
            Self::Warning => "!",
            Self::Broken => "✗",
        }
    }
}

/// The action that resolves a finding.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Remedy {
    /// One or two sentences in the imperative.
    pub text: String,
    /// A shell command that performs or begins the action.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub command: Option<String>,
}

/// One finding about one subject.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Link {
    /// The result.
    pub state: Health,
    /// The object, or the part of it, that was checked.
    pub subject: String,
    /// `Type=Status` of the condition that the finding repeats.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub condition: String,
    /// The reason in CamelCase; empty if the check passed or could not run.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// The details, in one line.
    pub message: String,
    /// The action to take.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remedy: Option<Remedy>,
    /// Whether the finding is about a request that this command sent, and that failed.
    #[serde(rename = "requestFailed", skip_serializing_if = "std::ops::Not::not")]
    pub is_failed_request: bool,
    /// Whether that request failed only because this machine is no client: it lacks the trust, the certificate or the network.
    #[serde(skip)]
    pub is_beyond_this_machine: bool,
    /// Whether a later link usually holds the cause of this one.
    #[serde(skip)]
    pub is_symptom: bool,
    /// Whether the finding repeats an event, which can be an hour old.
    #[serde(skip)]
    pub is_event: bool,
}

impl Link {
    /// Creates a finding without a remedy.
    pub fn new(state: Health, subject: impl fmt::Display, reason: &str, message: impl fmt::Display) -> Self {
        let flatten = |text: String| text.replace(char::is_control, " ");
        Self {
            state,
            subject: flatten(subject.to_string()),
            condition: String::new(),
            reason: flatten(reason.to_owned()),
            message: flatten(message.to_string()),
            remedy: None,
            is_failed_request: false,
            is_beyond_this_machine: false,
            is_symptom: false,
            is_event: false,
        }
    }

    /// Creates a finding for a check that passed.
    pub fn ok(subject: impl fmt::Display, message: impl fmt::Display) -> Self {
        Self::new(Health::Ok, subject, "", message)
    }

    /// Creates a finding for a check that could not run.
    pub fn unknown(subject: impl fmt::Display, why: impl fmt::Display) -> Self {
        Self::new(Health::Unknown, subject, "", format!("not checked: {why}"))
    }

    /// Creates a warning.
    pub fn warning(subject: impl fmt::Display, reason: &str, message: impl fmt::Display) -> Self {
        Self::new(Health::Warning, subject, reason, message)
    }

    /// Creates a finding for a check that failed.
    pub fn broken(subject: impl fmt::Display, reason: &str, message: impl fmt::Display) -> Self {
        Self::new(Health::Broken, subject, reason, message)
    }

    /// Adds a remedy.
    #[must_use]
    pub fn with_remedy(mut self, text: impl Into<String>) -> Self {
        self.remedy = Some(Remedy {
            text: text.into().replace(char::is_control, " "),
            command: None,
        });
        self
    }

    /// Adds a command to the remedy. Its variable parts must be safe in a shell.
    #[must_use]
    pub fn with_command(mut self, command: impl Into<Option<String>>) -> Self {
        if let Some(remedy) = &mut self.remedy {
            remedy.command = command.into();
        }
        self
    }

    /// Marks the finding as a symptom of a later one.
    #[must_use]
    pub fn into_symptom(mut self) -> Self {
        self.is_symptom = true;
        self
    }

    /// Marks the finding as the repetition of an event.
    #[must_use]
    pub fn into_event(mut self) -> Self {
        self.is_event = true;
        self
    }

    /// Marks the finding as the outcome of a failed request.
    #[must_use]
    pub fn into_failed_request(mut self) -> Self {
        self.is_failed_request = true;
        self
    }

    /// Marks the finding as the outcome of a request that this machine cannot make, however healthy the gateway is.
    #[must_use]
    pub fn into_impossible_request(mut self) -> Self {
        self.is_beyond_this_machine = true;
        self.into_failed_request()
    }

    /// Rewrites the command, for example to name the user's context.
    pub fn adapt_command(&mut self, adapt: impl Fn(&str) -> String) {
        if let Some(command) = self.remedy.as_mut().and_then(|remedy| remedy.command.as_mut()) {
            *command = adapt(command);
        }
    }

    /// Returns the subject with the condition and the reason.
    pub fn headline(&self) -> String {
        match self.condition.as_str() {
            "" => format!("{}: {}", self.subject, self.reason),
            condition => format!("{}: {} ({condition})", self.subject, self.reason),
        }
    }

    /// Returns the lines of the finding, each indented by `indent`.
    pub fn render(&self, indent: &str, shows_command: bool) -> String {
        let mark = self.state.mark();
        let mut lines = match self.reason.as_str() {
            "" => vec![format!("{mark} {}: {}", self.subject, self.message)],
            _ => vec![
                format!("{mark} {}", self.headline()),
                format!("    {}", self.message),
            ],
        };
        if let Some(Remedy { text, command }) = &self.remedy {
            lines.push(format!("    → {text}"));
            lines.extend(
                command
                    .iter()
                    .filter(|_| shows_command)
                    .map(|command| format!("      {command}")),
            );
        }
        let lines = lines.iter().filter(|line| !line.trim().is_empty());
        lines.map(|line| format!("{indent}{line}\n")).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_remedy_cannot_forge_a_line() {
        let link = Link::ok("Image", "missing").with_remedy("a\nNext step: b");
        assert_eq!(link.remedy.unwrap().text, "a Next step: b");
    }
}
