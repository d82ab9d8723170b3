//! Checks a user's regular expression. Tyk compiles it with Go's RE2, so only the syntax that RE2 and Rust share is accepted.

use regex_syntax::ast::{
    self, AssertionKind, Ast, ClassSetBinaryOp, ClassSetItem, Flag, Flags, FlagsItemKind, GroupKind,
    HexLiteralKind, Literal, LiteralKind, RepetitionKind, RepetitionRange, Visitor,
};

use super::text;

/// How many parts counted repetitions may add to a pattern. RE2 compiles `a{3}` to `aaa`, in a gateway that all teams share.
pub(crate) const MAX_GROWTH: usize = 256;
/// The most capturing groups. Go copies every capture for each thread of a match, on each request.
const MAX_CAPTURES: u32 = 16;
/// The most characters in all ranges of a pattern. Go folds the case of a range one character at a time.
const MAX_RANGE_WIDTH: u32 = 65_536;

/// Checks a pattern, and returns the literal text that each of its matches begins with. No error repeats the pattern.
pub(super) fn check_pattern(pattern: &str) -> Result<String, String> {
    text::check_safe(pattern)?;
    let mut parser = ast::parse::ParserBuilder::new().nest_limit(32).build();
    let tree = parser
        .parse(pattern)
        .map_err(|error| format!("is not a regular expression: {}", error.kind()))?;
    ast::visit(
        &tree,
        SharedSyntax {
            repeats: vec![1],
            growth: 0,
            range_width: 0,
        },
    )
    .map_err(|what| format!("must not hold {what}; use the syntax of RE2"))?;
    let parts = match &tree {
        Ast::Concat(concat) => concat.asts.as_slice(),
        single => std::slice::from_ref(single),
    };
    let is_start = |part: &&Ast| matches!(part, Ast::Assertion(at) if at.kind == AssertionKind::StartLine);
    let literals = parts.iter().skip_while(is_start).map_while(|part| match part {
        Ast::Literal(literal) => Some(literal.c),
        _ => None,
    });
    Ok(literals.collect())
}

/// The text that each match of a pattern begins with, also behind `(?i)`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Beginning {
    pub(crate) text: String,
    pub(crate) is_any_case: bool,
    /// Everything that begins with the text matches.
    pub(crate) takes_rest: bool,
}

impl Beginning {
    /// Reads a checked pattern.
    pub(crate) fn of(pattern: &str) -> Self {
        let body = pattern.strip_prefix('^').unwrap_or(pattern);
        let flagless = body.strip_prefix("(?i)");
        let (is_any_case, body) = (flagless.is_some(), flagless.unwrap_or(body));
        let body = body.strip_prefix('^').unwrap_or(body);
        let text = check_pattern(body).unwrap_or_default();
        let open = body.strip_suffix('$').unwrap_or(body);
        let head = open.strip_suffix(".*").or_else(|| open.strip_suffix("(.*)"));
        let takes_rest = head.is_some_and(|head| head.replace('\\', "") == text);
        Self {
            text,
            is_any_case,
            takes_rest,
        }
    }

    /// Whether this pattern matches every text that has the other beginning.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        let has_letters = self.text.chars().any(char::is_alphabetic);
        self.takes_rest
            && if self.is_any_case {
                other
                    .text
                    .to_ascii_lowercase()
                    .starts_with(&self.text.to_ascii_lowercase())
            } else {
                other.text.starts_with(&self.text) && !(other.is_any_case && has_letters)
            }
    }
}

/// Checks a pattern that becomes a part of a longer one, and removes the anchors at its ends.
pub(super) fn remove_anchors(pattern: &str) -> Result<&str, String> {
    let inner = pattern.strip_prefix('^').unwrap_or(pattern);
    let inner = inner.strip_suffix('$').unwrap_or(inner);
    check_pattern(inner)?;
    let has_anchor =
        regex_syntax::parse(inner).is_ok_and(|tree| tree.properties().look_set().contains_anchor());
    match has_anchor {
        true => Err("must not hold ^ or $ inside; the pattern always matches the whole name".to_owned()),
        false => Ok(inner),
    }
}

/// A checked regular expression for a path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PathPattern {
    pub(crate) regex: String,
    /// The text that each matching path begins with.
    pub(crate) beginning: String,
    /// The expression as Tyk takes it in a listen path, if it can.
    pub(crate) listen: Option<String>,
}

impl PathPattern {
    /// `room`: the most bytes of the pattern in a listen path.
    pub(crate) fn new(regex: &str, room: usize) -> Self {
        Self {
            regex: regex.to_owned(),
            beginning: check_pattern(regex).unwrap_or_default(),
            listen: to_listen_pattern(regex).filter(|pattern| pattern.len() <= room),
        }
    }

    /// Whether a path that begins with this text can match.
    pub(crate) fn may_match(&self, beginning: &str) -> bool {
        self.beginning.starts_with(beginning) || beginning.starts_with(&self.beginning)
    }
}

/// Returns a checked pattern for a path as Tyk takes it in a listen path: without its first slash and without capturing groups.
/// `None` if it does not begin with a slash, or has braces.
fn to_listen_pattern(pattern: &str) -> Option<String> {
    let tree = ast::parse::Parser::new().parse(pattern).ok()?;
    let Ast::Concat(concat) = &tree else { return None };
    let is_start = |part: &&Ast| matches!(part, Ast::Assertion(at) if at.kind == AssertionKind::StartLine);
    let mut start = match concat.asts.iter().find(|part| !is_start(part))? {
        Ast::Literal(slash) if slash.c == '/' && !pattern.contains(['{', '}']) => slash.span.end.offset,
        _ => return None,
    };
    let mut rest = String::from("(?:");
    for opening in ast::visit(&tree, CaptureOpenings(Vec::new())).ok()? {
        rest.extend([pattern.get(start..=opening)?, "?:"]);
        start = opening + 1;
    }
    Some(protect_slashes(&(rest + pattern.get(start..)? + ")")))
}

/// Escapes each slash that ends an empty piece, `.` or `..`. Tyk 5.15 cleans a listen path like the path of a file.
fn protect_slashes(pattern: &str) -> String {
    let mut protected = String::with_capacity(pattern.len());
    for character in pattern.chars() {
        if character == '/' && ["/", "/.", "/.."].iter().any(|end| protected.ends_with(end)) {
            protected.push_str(r"\x2f");
        } else {
            protected.push(character);
        }
    }
    protected
}

/// Collects the offsets of the parentheses that open capturing groups.
struct CaptureOpenings(Vec<usize>);

impl Visitor for CaptureOpenings {
    type Output = Vec<usize>;
    type Err = ();

    fn finish(self) -> Result<Vec<usize>, ()> {
        Ok(self.0)
    }

    fn visit_pre(&mut self, part: &Ast) -> Result<(), ()> {
        if let Ast::Group(group) = part
            && group.is_capturing()
        {
            self.0.push(group.span.start.offset);
        }
        Ok(())
    }
}

/// Fails with the name of the first construct that RE2 refuses or reads differently.
struct SharedSyntax {
    /// The product of the counts of the enclosing repetitions.
    repeats: Vec<usize>,
    /// The parts that repetitions have added so far.
    growth: usize,
    /// The characters in all ranges so far.
    range_width: u32,
}

type Checked = Result<(), &'static str>;

fn require(is_shared: bool, what: &'static str) -> Checked {
    if is_shared { Ok(()) } else { Err(what) }
}

fn check_flags(flags: &Flags) -> Checked {
    let is_shared = flags.items.iter().all(|item| {
        matches!(
            item.kind,
            FlagsItemKind::Negation | FlagsItemKind::Flag(Flag::CaseInsensitive | Flag::DotMatchesNewLine)
        )
    });
    require(is_shared, "flags other than i and s")
}

fn check_literal(literal: &Literal) -> Checked {
    let is_shared = match &literal.kind {
        LiteralKind::HexFixed(kind) | LiteralKind::HexBrace(kind) => *kind == HexLiteralKind::X,
        _ => true,
    };
    require(is_shared, r"\u or \U")
}

impl Visitor for SharedSyntax {
    type Output = ();
    type Err = &'static str;

    fn finish(self) -> Checked {
        Ok(())
    }

    fn visit_pre(&mut self, part: &Ast) -> Checked {
        let copies = self.repeats.last().copied().unwrap_or(1);
        self.growth = self.growth.saturating_add(copies - 1);
        require(
            self.growth <= MAX_GROWTH,
            "counted repetitions that add more than 256 parts",
        )?;
        match part {
            Ast::Flags(set) => check_flags(&set.flags),
            Ast::Literal(literal) => check_literal(literal),
            Ast::ClassUnicode(_) => Err(r"\p or \P"),
            Ast::Assertion(at) => {
                use AssertionKind::{EndLine, EndText, NotWordBoundary, StartLine, StartText, WordBoundary};
                let shared = [
                    StartLine,
                    EndLine,
                    StartText,
                    EndText,
                    WordBoundary,
                    NotWordBoundary,
                ];
                require(shared.contains(&at.kind), r"word boundaries other than \b and \B")
            }
            Ast::Group(group) => match &group.kind {
                GroupKind::CaptureIndex(index) => {
                    require(*index <= MAX_CAPTURES, "more than 16 groups without (?:")
                }
                GroupKind::CaptureName { .. } => Err("named groups"),
                GroupKind::NonCapturing(flags) => check_flags(flags),
            },
            Ast::Repetition(repetition) => {
                use RepetitionRange::{AtLeast, Bounded, Exactly};
                let count = match repetition.op.kind {
                    RepetitionKind::Range(Exactly(count) | AtLeast(count) | Bounded(_, count)) => {
                        count.max(1)
                    }
                    _ => 1,
                };
                self.repeats.push(copies.saturating_mul(count as usize));
                require(
                    !matches!(*repetition.ast, Ast::Repetition(_)),
                    "two repetitions in a row",
                )
            }
            _ => Ok(()),
        }
    }

    fn visit_post(&mut self, part: &Ast) -> Checked {
        if matches!(part, Ast::Repetition(_)) {
            self.repeats.pop();
        }
        Ok(())
    }

    fn visit_class_set_item_pre(&mut self, item: &ClassSetItem) -> Checked {
        match item {
            ClassSetItem::Literal(literal) => check_literal(literal),
            ClassSetItem::Range(range) => {
                let width = u32::from(range.end.c).saturating_sub(range.start.c.into());
                self.range_width = self.range_width.saturating_add(width);
                require(
                    self.range_width <= MAX_RANGE_WIDTH,
                    "ranges of more than 65536 characters in all",
                )?;
                check_literal(&range.start).and(check_literal(&range.end))
            }
            ClassSetItem::Unicode(_) => Err(r"\p or \P"),
            ClassSetItem::Bracketed(_) => Err("a class inside a class"),
            _ => Ok(()),
        }
    }

    fn visit_class_set_binary_op_pre(&mut self, _: &ClassSetBinaryOp) -> Checked {
        Err("&&, -- or ~~ in a class")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_literal_beginning_ends_at_the_first_choice() {
        for (pattern, beginning) in [
            (r"^/api/v[0-9]+/x", "/api/v"),
            (r"/a\.b/c?", "/a.b/"),
            ("/a|/b", ""),
            ("(?i)/a", ""),
            ("/", "/"),
            ("/[0-9a-f]{64}/.{1,128}", "/"),
            ("", ""),
        ] {
            assert_eq!(check_pattern(pattern).unwrap(), beginning, "{pattern}");
        }
    }

    #[test]
    fn a_pattern_that_would_load_the_gateway_is_refused() {
        let (groups, range) = (|count| "(.*)".repeat(count), "B-\u{1E942}");
        assert!(check_pattern(&groups(16)).is_ok() && check_pattern(&"(?:.*)".repeat(99)).is_ok());
        assert!(check_pattern(&groups(17)).unwrap_err().contains("(?:"));
        assert!(check_pattern("(?i)[a-z\u{4E00}-\u{9FFF}]+").is_ok());
        assert!(
            check_pattern(&format!("(?i)[{range}]"))
                .unwrap_err()
                .contains("ranges")
        );
        assert!(check_pattern(&"[\u{4E00}-\u{9FFF}]".repeat(4)).is_err());
    }

    #[test]
    fn syntax_that_re2_lacks_is_refused_without_repeating_the_pattern() {
        for pattern in [
            "secret(",
            "secret(?=a)",
            "(?x)secret",
            r"secret\u0041",
            r"secret\pL",
            r"secret\<",
            "secret(?<n>a)",
            "secret(a{40}){40}",
            "secret(?:[a-z]aaaaaaaaaa){30}",
            "secret**",
            "secret[a&&b]",
            "secret[a[b]]",
            "secret$tyk_context.path",
        ] {
            let error = check_pattern(pattern).unwrap_err();
            assert!(!error.contains("secret"), "{error}");
        }
    }
}
