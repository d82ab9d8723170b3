//! Lists one value for each way in which a path, a header or a parameter can pass some tests and fail others. Knows no routes.

use std::collections::{BTreeSet, HashSet, VecDeque};

use regex_automata::{
    Anchored, MatchKind,
    hybrid::{
        LazyStateID,
        dfa::{Cache, DFA},
    },
    nfa::thompson,
    util::{start, syntax},
};
use regex_syntax::escape;

/// The paths that reach a rule. Tyk redirects those with an empty segment, `.` or `..`.
const CLEAN_PATH: &str = r"/|(?:/(?:[^/.][^/]*|\.[^/.][^/]*|\.\.[^/]+))+/?";
/// The values that a header can carry.
const PLAIN_VALUE: &str = "[^ ](?:.*[^ ])?";
/// The characters that a sample has where it can choose.
const READABLE: &[u8] = b"xyzabcdefghijklmnopqrstuvw1234567890-/";

/// A test of one value.
#[derive(Clone, Copy, Debug)]
pub(super) enum ValueTest<'a> {
    Equals(&'a str),
    /// The value is this path, or lies below it.
    Below(&'a str),
    /// The whole value matches this regular expression.
    Matches(&'a str),
}

impl ValueTest<'_> {
    /// Applies a test without a regular expression; `None` for one with.
    pub(super) fn try_literally(self, value: &str) -> Option<bool> {
        match self {
            Self::Equals(text) => Some(value == text),
            Self::Below(path) => {
                let rest = value.strip_prefix(path.trim_end_matches('/'));
                Some(rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/')))
            }
            Self::Matches(_) => None,
        }
    }

    fn to_pattern(self) -> String {
        let inner = match self {
            Self::Equals(text) => escape(text),
            Self::Below(path) => format!("{}(?:/.*)?", escape(path.trim_end_matches('/'))),
            Self::Matches(regex) => regex.to_owned(),
        };
        format!("(?s)^(?:{inner})$")
    }
}

/// The search has used up its effort, or met a pattern that it cannot compile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TooHard;

/// The steps that are left. Any tenant writes patterns, and all routes wait for the search.
#[derive(Debug)]
pub(super) struct Effort(usize);

impl Default for Effort {
    /// Enough for some hundred pairs of usual expressions.
    fn default() -> Self {
        Self(1_000_000)
    }
}

impl Effort {
    pub(super) fn spend(&mut self, steps: usize) -> Result<(), TooHard> {
        self.0 = self.0.saturating_sub(steps);
        if self.0 == 0 { Err(TooHard) } else { Ok(()) }
    }
}

/// A value that passes the required tests.
#[derive(Clone, Debug)]
pub(super) struct SampleValue {
    pub(super) bytes: Vec<u8>,
    /// The indices of the optional tests that it passes too.
    pub(super) passed: BTreeSet<usize>,
}

/// The tests of one path, header or parameter.
pub(super) struct ValueTests<'a> {
    pub(super) is_path: bool,
    pub(super) required: Vec<ValueTest<'a>>,
    pub(super) optional: Vec<ValueTest<'a>>,
}

impl ValueTests<'_> {
    /// Lists the samples, the shortest first. Any other value passes at least the optional tests that one of them passes.
    pub(super) fn list_samples(&self, effort: &mut Effort) -> Result<Vec<SampleValue>, TooHard> {
        match self.list_literal_samples() {
            Some(samples) => Ok(samples),
            None => self.explore(&self.compile()?, effort),
        }
    }

    /// `None` if a test has a regular expression.
    fn list_literal_samples(&self) -> Option<Vec<SampleValue>> {
        let mut candidates = Vec::new();
        for test in &self.required {
            match *test {
                ValueTest::Equals(text) => candidates.push(text.to_owned()),
                ValueTest::Below(path) => candidates.extend([path.to_owned(), self.find_unused_child(path)]),
                ValueTest::Matches(_) => return None,
            }
        }
        let mut samples = Vec::new();
        for value in candidates {
            if list_passed(&self.required, &value)?.len() == self.required.len() {
                samples.push(SampleValue {
                    passed: list_passed(&self.optional, &value)?,
                    bytes: value.into_bytes(),
                });
            }
        }
        Some(samples)
    }

    /// Returns a path directly below `path` that no optional test names.
    fn find_unused_child(&self, path: &str) -> String {
        let mut child = format!("{}/x", path.trim_end_matches('/'));
        while self
            .optional
            .iter()
            .any(|test| matches!(test, ValueTest::Equals(text) | ValueTest::Below(text) if *text == child))
        {
            child.push('x');
        }
        child
    }

    /// Compiles all tests into one automaton: the form of the value, the required tests, and the optional ones.
    fn compile(&self) -> Result<DFA, TooHard> {
        let form = ValueTest::Matches(if self.is_path { CLEAN_PATH } else { PLAIN_VALUE });
        let tests = std::iter::once(&form).chain(&self.required).chain(&self.optional);
        let patterns: Vec<String> = tests.map(|test| test.to_pattern()).collect();
        // A cleared cache would invalidate the states in the queue.
        let config = DFA::config()
            .match_kind(MatchKind::All)
            .minimum_cache_clear_count(Some(0));
        let mut builder = DFA::builder();
        builder.configure(config);
        builder.thompson(thompson::Config::new().utf8(false).nfa_size_limit(Some(1 << 20)));
        // RE2 has ASCII classes. Only a class with other characters needs Unicode.
        let mut attempts = [false, true].into_iter().map(|is_unicode| {
            builder.syntax(syntax::Config::new().unicode(is_unicode).utf8(false));
            builder.build_many(&patterns).ok()
        });
        attempts.find_map(|automaton| automaton).ok_or(TooHard)
    }

    /// Visits the states of the automaton, breadth first.
    fn explore(&self, automaton: &DFA, effort: &mut Effort) -> Result<Vec<SampleValue>, TooHard> {
        let size = automaton.get_nfa().states().len();
        effort.spend(size)?;
        let (alphabet, mut cache) = (list_alphabet(automaton), automaton.create_cache());
        let first = automaton.start_state(&mut cache, &start::Config::new().anchored(Anchored::Yes));
        let first = first.map_err(|_| TooHard)?;
        let (mut queue, mut seen) = (VecDeque::from([(first, Vec::new())]), HashSet::from([first]));
        let mut samples: Vec<SampleValue> = Vec::new();
        while let Some((state, bytes)) = queue.pop_front() {
            effort.spend(alphabet.len() * (1 + size / 32) + samples.len())?;
            if let Some(passed) = self.judge_state(automaton, &mut cache, state)?
                && !samples.iter().any(|known| known.passed.is_subset(&passed))
            {
                let is_best = passed.is_empty();
                let bytes = bytes.clone();
                samples.push(SampleValue { bytes, passed });
                if is_best {
                    break;
                }
            }
            for byte in &alphabet {
                let next = automaton.next_state(&mut cache, state, *byte);
                let next = next.map_err(|_| TooHard)?;
                if !next.is_dead() && seen.insert(next) {
                    queue.push_back((next, [&bytes[..], &[*byte]].concat()));
                }
            }
        }
        Ok(samples)
    }

    /// Returns the optional tests that a value passes if it ends in this state; `None` if it fails a required one.
    fn judge_state(
        &self,
        automaton: &DFA,
        cache: &mut Cache,
        state: LazyStateID,
    ) -> Result<Option<BTreeSet<usize>>, TooHard> {
        let end = automaton.next_eoi_state(cache, state).map_err(|_| TooHard)?;
        if !end.is_match() {
            return Ok(None);
        }
        let matched = (0..automaton.match_len(cache, end)).map(|at| automaton.match_pattern(cache, end, at));
        let mut required: BTreeSet<usize> = matched.map(|pattern| pattern.as_usize()).collect();
        let count = 1 + self.required.len();
        let optional = required.split_off(&count);
        Ok((required.len() == count).then(|| optional.into_iter().map(|index| index - count).collect()))
    }
}

fn list_passed(tests: &[ValueTest<'_>], value: &str) -> Option<BTreeSet<usize>> {
    let mut passed = BTreeSet::new();
    for (index, test) in tests.iter().enumerate() {
        passed.extend(test.try_literally(value)?.then_some(index));
    }
    Some(passed)
}

/// Lists one printable byte of each class that the automaton tells apart.
fn list_alphabet(automaton: &DFA) -> Vec<u8> {
    let mut classes = BTreeSet::new();
    let bytes = READABLE.iter().copied().chain(b'!'..=b'~').chain([b' ']);
    bytes
        .chain(0x80..=0xff)
        .filter(|byte| classes.insert(automaton.byte_classes().get(*byte)))
        .collect()
}
