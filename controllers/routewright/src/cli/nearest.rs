//! Finds the known word that a user has probably meant.

/// Longer words are no misspelling of a name, and comparing them is slow.
const MAX_LENGTH: usize = 253;

/// Returns the number of edits between two words, if one is probably a misspelling of the other. Ignores case.
pub(super) fn measure_typo(written: &str, known: &str) -> Option<usize> {
    if written.len() > MAX_LENGTH {
        return None;
    }
    let distance = strsim::osa_distance(&written.to_lowercase(), &known.to_lowercase());
    (distance <= (known.len() / 4).clamp(1, 2)).then_some(distance)
}

/// Returns the nearest of the known words, if `written` is probably a misspelling of it.
pub(super) fn find_nearest<'a>(written: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let near = known
        .into_iter()
        .filter_map(|word| Some((measure_typo(written, word)?, word)));
    near.min().map(|(_, word)| word)
}
