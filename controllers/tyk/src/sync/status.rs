//! Turns the answers of the members about one route into the answer of their fleet. Pure.

use super::{Done, roster::Standing};

/// What one member says about one route.
#[derive(Clone, Debug)]
pub(super) struct MemberAnswer {
    pub(super) standing: Standing,
    /// The member answers and has its readiness marker, so it may get traffic at any moment.
    pub(super) is_marked: bool,
    /// `None` while the member works on the route.
    pub(super) done: Option<Done>,
}

/// Which members answer for the fleet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Quorum {
    /// Those closest to traffic. The others catch up by themselves.
    Serving,
    /// All that stay, because the process ends after the answer.
    Staying,
}

/// Returns the answer of the fleet; `None` while a member that matters has none.
pub(super) fn judge(answers: Vec<MemberAnswer>, quorum: Quorum) -> Option<Done> {
    let best = answers.iter().map(|answer| answer.standing).min()?;
    let mut counted = Vec::new();
    for answer in answers {
        if answer.standing == best || (quorum == Quorum::Staying && answer.standing < Standing::Leaving) {
            counted.push(answer.done?);
        } else if answer.is_marked && answer.standing == Standing::Unready {
            answer.done?;
        }
    }
    // While no member is ready, a Pod that has not started yet says nothing about the route.
    if best != Standing::Ready && quorum == Quorum::Serving && counted.iter().any(Done::is_clean) {
        return Some(Done::default());
    }
    counted.into_iter().reduce(Done::merge)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sync::Trouble;

    /// A letter for the standing, in upper case with the marker, and `+` served, `-` failed or `?` working.
    fn judge_text(members: &str, quorum: Quorum) -> Option<bool> {
        let answer = |word: &str| MemberAnswer {
            standing: match word.to_lowercase().chars().next() {
                Some('r') => Standing::Ready,
                Some('u') => Standing::Unready,
                _ => Standing::Leaving,
            },
            is_marked: word.starts_with(char::is_uppercase),
            done: (!word.ends_with('?')).then(|| Done {
                troubled: word
                    .matches('-')
                    .map(|id| (id.to_owned(), Trouble::NotLoaded))
                    .collect(),
                ..Done::default()
            }),
        };
        judge(members.split_whitespace().map(answer).collect(), quorum).map(|done| done.is_clean())
    }

    #[test]
    fn the_members_closest_to_traffic_answer_and_a_marked_one_is_awaited() {
        for (members, serving, staying) in [
            ("", None, None),
            ("r+ r?", None, None),
            ("r+ r-", Some(false), Some(false)),
            ("r+ u?", Some(true), None),
            ("r+ U?", None, None),
            ("r+ U-", Some(true), Some(false)),
            ("r+ L?", Some(true), Some(true)),
            ("u+ u-", Some(true), Some(false)),
            ("u- l+", Some(false), Some(false)),
        ] {
            assert_eq!(judge_text(members, Quorum::Serving), serving, "{members}");
            assert_eq!(judge_text(members, Quorum::Staying), staying, "{members}");
        }
    }
}
