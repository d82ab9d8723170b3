//! This search finds a request that the wanted matches take and the unwanted ones miss, or proves that no such request exists.
//! The caller handles hosts and precedence.

use std::{collections::BTreeSet, fmt::Write as _};

use super::sample_values::{Effort, TooHard, ValueTest, ValueTests};
use crate::objects::route::{Match, Method, ValueMatch};

/// The methods in the order in which a sample has them.
const METHODS: [Method; 8] = [
    Method::Get,
    Method::Post,
    Method::Put,
    Method::Delete,
    Method::Patch,
    Method::Head,
    Method::Options,
    Method::Trace,
];

/// A part of a request that matches test, besides the method.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Part<'a> {
    Path,
    Query(&'a str),
    Header(&'a str),
}

/// A request without its host. Path and parameters are percent-encoded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::model) struct SampleRequest {
    pub(in crate::model) method: Method,
    pub(in crate::model) path: String,
    pub(in crate::model) query: Vec<(String, String)>,
    pub(in crate::model) headers: Vec<(String, String)>,
}

impl SampleRequest {
    fn with(mut self, part: Part<'_>, value: &[u8]) -> Self {
        match part {
            Part::Path => self.path = encode(value),
            Part::Query(name) => self.query.push((encode(name.as_bytes()), encode(value))),
            Part::Header(name) => {
                let value = String::from_utf8_lossy(value).into_owned();
                self.headers.push((name.to_owned(), value));
            }
        }
        self
    }
}

fn encode(bytes: &[u8]) -> String {
    let mut text = String::new();
    for byte in bytes {
        if byte.is_ascii_alphanumeric() || b"/-._~".contains(byte) {
            text.push(char::from(*byte));
        } else {
            let _ = write!(text, "%{byte:02X}");
        }
    }
    text
}

/// The parts of a request that are chosen so far.
struct PartialRequest {
    request: SampleRequest,
    /// The indices of the unwanted matches that these parts pass.
    takers: BTreeSet<usize>,
}

pub(super) fn read_path_test(matched: &Match) -> ValueTest<'_> {
    match matched.refinement.as_deref() {
        Some(found) if found.is_exact => ValueTest::Equals(&matched.path),
        found => found
            .and_then(|found| found.regex.as_deref())
            .map_or(ValueTest::Below(&matched.path), ValueTest::Matches),
    }
}

fn read_value_test(one: &ValueMatch) -> ValueTest<'_> {
    if one.is_regex {
        ValueTest::Matches(&one.value)
    } else {
        ValueTest::Equals(&one.value)
    }
}

fn list_tests(matched: &Match) -> impl Iterator<Item = (Part<'_>, ValueTest<'_>)> {
    let refinement = matched.refinement.as_deref().into_iter();
    let query = refinement.clone().flat_map(|found| &found.query);
    let headers = refinement.flat_map(|found| &found.headers);
    std::iter::once((Part::Path, read_path_test(matched)))
        .chain(query.map(|one| (Part::Query(&one.name), read_value_test(one))))
        .chain(headers.map(|one| (Part::Header(&one.name), read_value_test(one))))
}

fn find_test<'a>(matched: &'a Match, part: Part<'_>) -> Option<ValueTest<'a>> {
    list_tests(matched).find_map(|(own, test)| (own == part).then_some(test))
}

fn takes_method(matched: &Match, method: Method) -> bool {
    matched.method.is_none_or(|only| only == method)
}

/// Keeps a partial request unless an earlier one escapes at least the same matches.
fn add_if_new(known: &mut Vec<PartialRequest>, new: PartialRequest) {
    if !known.iter().any(|old| old.takers.is_subset(&new.takers)) {
        known.push(new);
    }
}

/// Finds a request that all of `wanted` take, and none of `unwanted`.
pub(super) fn find_request(
    wanted: [&Match; 2],
    unwanted: &[&Match],
    effort: &mut Effort,
) -> Result<Option<SampleRequest>, TooHard> {
    let tests = wanted.into_iter().flat_map(list_tests);
    let parts: BTreeSet<Part<'_>> = tests.map(|(part, _)| part).collect();
    // A request leaves out every other header and parameter.
    let mut unwanted = unwanted.to_vec();
    unwanted.retain(|one| list_tests(one).all(|(part, _)| parts.contains(&part)));
    let mut partials = choose_methods(wanted, &unwanted);
    for part in parts {
        if partials.is_empty() {
            break;
        }
        let testers = unwanted.iter().enumerate();
        let (testers, optional): (Vec<usize>, Vec<ValueTest<'_>>) = testers
            .filter_map(|(index, one)| Some((index, find_test(one, part)?)))
            .unzip();
        let tests = ValueTests {
            is_path: part == Part::Path,
            required: wanted.iter().filter_map(|one| find_test(one, part)).collect(),
            optional,
        };
        let (samples, mut extended) = (tests.list_samples(effort)?, Vec::new());
        for partial in &partials {
            for sample in &samples {
                // Only many combinations cost effort, so that literal matches are always decided.
                if extended.len() > METHODS.len() {
                    effort.spend(extended.len())?;
                }
                let mut takers = partial.takers.clone();
                takers.retain(|taker| {
                    let test = testers.binary_search(taker).ok();
                    test.is_none_or(|test| sample.passed.contains(&test))
                });
                let request = partial.request.clone().with(part, &sample.bytes);
                add_if_new(&mut extended, PartialRequest { request, takers });
            }
        }
        partials = extended;
    }
    let found = partials.into_iter().find(|partial| partial.takers.is_empty());
    Ok(found.map(|partial| partial.request))
}

fn choose_methods(wanted: [&Match; 2], unwanted: &[&Match]) -> Vec<PartialRequest> {
    let mut partials = Vec::new();
    for method in METHODS {
        if !wanted.iter().all(|one| takes_method(one, method)) {
            continue;
        }
        let takers = unwanted.iter().enumerate();
        let takers = takers.filter_map(|(index, one)| takes_method(one, method).then_some(index));
        let request = SampleRequest {
            method,
            path: String::new(),
            query: Vec::new(),
            headers: Vec::new(),
        };
        let takers = takers.collect();
        add_if_new(&mut partials, PartialRequest { request, takers });
    }
    partials
}

/// Whether a request may fit both matches.
pub(in crate::model) fn may_share_request(one: &Match, other: &Match) -> bool {
    find_request([one, other], &[], &mut Effort::default()) != Ok(None)
}

/// Whether every path of `narrow` surely is one of `wide`.
pub(super) fn takes_paths(wide: &Match, narrow: &Match) -> bool {
    let tests = ValueTests {
        is_path: true,
        required: vec![read_path_test(narrow)],
        optional: vec![read_path_test(wide)],
    };
    let samples = tests.list_samples(&mut Effort::default());
    samples.is_ok_and(|samples| samples.iter().all(|sample| !sample.passed.is_empty()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::objects::route::Refinement;

    /// Reads `[METHOD] PATH [NAME=VALUE | NAME~REGEX]...`, where the path may begin with `=` or `~`.
    fn parse(text: &str) -> Match {
        let (mut matched, mut refinement) = (Match::default(), Refinement::default());
        for word in text.split(' ') {
            if let Some(method) = Method::ALL.iter().find(|one| one.as_str() == word.to_lowercase()) {
                matched.method = Some(*method);
            } else if let Some(regex) = word.strip_prefix('~') {
                refinement.regex = Some(regex.to_owned());
            } else if word.starts_with(['=', '/']) {
                refinement.is_exact = word.starts_with('=');
                matched.path = word.trim_start_matches('=').to_owned();
            } else {
                let (name, value) = word.split_once(['=', '~']).unwrap();
                refinement.headers.push(ValueMatch {
                    name: name.to_owned(),
                    value: value.to_owned(),
                    is_regex: word.contains('~'),
                });
            }
        }
        matched.refinement = Some(refinement.into());
        matched
    }

    fn search(one: &str, other: &str, unwanted: &[&str]) -> String {
        let unwanted: Vec<Match> = unwanted.iter().map(|text| parse(text)).collect();
        let unwanted: Vec<&Match> = unwanted.iter().collect();
        match find_request([&parse(one), &parse(other)], &unwanted, &mut Effort::default()) {
            Err(TooHard) => "too hard".to_owned(),
            Ok(None) => "none".to_owned(),
            Ok(Some(found)) => {
                let headers = found
                    .headers
                    .iter()
                    .map(|(name, value)| format!(" {name}={value}"));
                format!("{:?} {}{}", found.method, found.path, headers.collect::<String>())
            }
        }
    }

    #[test]
    fn a_request_is_found_exactly_if_there_is_one() {
        for (one, other, unwanted, wanted) in [
            ("/api", "/", &[][..], "Get /api"),
            ("/api", "/apis", &[], "none"),
            ("/api", "/", &["=/api", "/api/x"], "Get /api/xx"),
            ("/api", "/", &["GET /", "POST /api"], "Put /api"),
            ("POST /api", "GET /api", &[], "none"),
            ("/api", "/api A=1", &["/api B=1"], "Get /api A=1"),
            ("/api A=1", "/api A=2", &[], "none"),
            ("/api A~[0-9]+", "/api A~.*7", &["/ A=7"], "Get /api A=17"),
            ("/api A~[0-9]", "/api", &["/ A~[0-4]", "/ A~[5-9]"], "none"),
            ("~/api/v[0-9]+/admin/.*", "/api/v1", &[], "Get /api/v1/admin/"),
            ("~/api/v[0-9]+/admin/.*", "/api/next", &[], "none"),
            ("~/api/v[12]/.*", "/api", &["/api/v1", "/api/v2"], "none"),
            ("~(?i)/ADMIN", "~/[a-z]+", &[], "Get /admin"),
            ("~/a/+b", "/a", &["=/a/b"], "none"),
            ("~/[à-á]", "/", &[], "Get /%C3%A0"),
        ] {
            assert_eq!(search(one, other, unwanted), wanted, "{one}, {other}");
        }
    }

    #[test]
    fn a_pattern_with_too_many_states_ends_the_search() {
        assert_eq!(search("~/.*a.{40}", "~/.*b.{40}", &[]), "too hard");
    }
}
