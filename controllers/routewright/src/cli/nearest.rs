//! Finds the known word that a user has probably meant.

/// Longer words are no misspelling of a name, and comparing them is slow.
const MAX_LENGTH: usize = 253;

fn count_edits(written: &str, known: &str) -> Option<usize> {
    (written.len() <= MAX_LENGTH)
        .then(|| strsim::osa_distance(&written.to_lowercase(), &known.to_lowercase()))
}

/// Returns the number of edits between two words, if one is probably a misspelling of the other. Ignores case.
pub(super) fn measure_typo(written: &str, known: &str) -> Option<usize> {
    count_edits(written, known).filter(|edits| *edits <= (known.len() / 4).clamp(1, 2))
}

/// Like [`find_nearest`], for a list that lacks no valid word. A long word may then differ by three edits.
pub(super) fn find_meant<'a>(written: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let measured = known
        .into_iter()
        .filter_map(|word| Some((count_edits(written, word)?, word)));
    let near = measured.filter(|(edits, word)| *edits <= (word.len() / 4).clamp(1, 3));
    near.min().map(|(_, word)| word)
}

/// Returns the nearest of the known words, if `written` is probably a misspelling of it.
pub(super) fn find_nearest<'a>(written: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let near = known
        .into_iter()
        .filter_map(|word| Some((measure_typo(written, word)?, word)));
    near.min().map(|(_, word)| word)
}
