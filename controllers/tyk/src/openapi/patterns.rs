//! Turns the `pattern` of a schema, which is written for JavaScript, Java or Python, into one that Go compiles.

use regex_syntax::ast::{
    self, Ast, ClassSetItem, ClassUnicode, ClassUnicodeKind, Flag, Flags, FlagsItemKind, GroupKind,
    RepetitionKind, RepetitionRange, Visitor,
};

/// Go refuses nested counts with a larger product.
const MOST_COPIES: usize = 1_000;
/// The parts that the table of a Unicode class counts for.
const CLASS_PARTS: usize = 100;
const CLASSES: &str = "C Cc Cf Co Cs L Ll Lm Lo Lt Lu M Mc Me Mn N Nd Nl No P Pc Pd Pe Pf Pi Po Ps S Sc Sk Sm So Z Zl Zp Zs Any \
    Arabic Cyrillic Devanagari Greek Han Hangul Hebrew Hiragana Katakana Latin Thai";

pub(super) struct GoPattern {
    pub(super) text: String,
    /// The size of the compiled pattern: Go compiles `a{3}` to `aaa`.
    pub(super) parts: usize,
}

/// Returns `None` for a pattern that Go cannot express, such as one with a look-ahead.
pub(super) fn convert_pattern(pattern: &str) -> Option<GoPattern> {
    let text = respell(pattern)?;
    let tree = ast::parse::ParserBuilder::new()
        .nest_limit(64)
        .build()
        .parse(&text)
        .ok()?;
    let parts = ast::visit(
        &tree,
        GoSyntax {
            copies: vec![1],
            parts: 0,
        },
    )
    .ok()?;
    Some(GoPattern { text, parts })
}

/// Spells a pattern so that Go and the parser here read the same.
fn respell(pattern: &str) -> Option<String> {
    let (mut text, mut rest, mut is_in_class) = (String::new(), pattern, false);
    while let Some(first) = rest.chars().next() {
        let (token, tail) = rest.split_at_checked(measure_token(rest, is_in_class)?)?;
        match token {
            // Tyk shows an escape with four digits in another spelling.
            _ if token.starts_with(r"\u") => text.extend([r"\x{0", token.get(2..)?, "}"]),
            r"\U" => return None,
            r"\Z" => text.push_str(r"\z"),
            r"\<" | r"\>" => text.push_str(token.get(1..)?),
            "{" => text.push_str(r"\{"),
            "[" | "&" | "~" if is_in_class => text.extend(['\\', first]),
            "-" if is_in_class && [r"\w", r"\d", r"\s", "-"].iter().any(|last| text.ends_with(last)) => {
                text.push_str(r"\-");
            }
            _ => text.push_str(token),
        }
        is_in_class = token == "[" || (is_in_class && token != "]");
        rest = tail;
    }
    Some(text)
}

/// Returns the length of the escape, count, named class or character at the start of a text.
fn measure_token(text: &str, is_in_class: bool) -> Option<usize> {
    if [r"\p{", r"\P{", r"\x{"]
        .iter()
        .any(|start| text.starts_with(start))
    {
        return Some(text.find('}')? + 1);
    }
    if let Some(escaped) = text.strip_prefix('\\') {
        return Some(if escaped.starts_with('u') {
            6
        } else {
            1 + escaped.chars().next()?.len_utf8()
        });
    }
    let tail = if is_in_class {
        let name = text.strip_prefix("[:");
        name.and_then(|name| {
            name.trim_start_matches(|c: char| c.is_ascii_lowercase())
                .strip_prefix(":]")
        })
    } else {
        let count = text.strip_prefix('{');
        count.and_then(|count| {
            count
                .trim_start_matches(|c: char| c.is_ascii_digit() || c == ',')
                .strip_prefix('}')
        })
    };
    Some(tail.map_or(text.chars().next()?.len_utf8(), |tail| text.len() - tail.len()))
}

struct GoSyntax {
    /// The product of the counts of the enclosing repetitions.
    copies: Vec<usize>,
    parts: usize,
}

fn knows_flags(flags: &Flags) -> bool {
    let mut kinds = flags.items.iter().map(|item| &item.kind);
    !kinds.any(|kind| {
        matches!(
            kind,
            FlagsItemKind::Flag(Flag::Unicode | Flag::CRLF | Flag::IgnoreWhitespace)
        )
    })
}

impl GoSyntax {
    fn admit_class(&mut self, class: &ClassUnicode) -> bool {
        self.parts += CLASS_PARTS;
        match &class.kind {
            ClassUnicodeKind::OneLetter(letter) => "CLMNPSZ".contains(*letter),
            ClassUnicodeKind::Named(name) => CLASSES.split(' ').any(|known| known == name),
            ClassUnicodeKind::NamedValue { .. } => false,
        }
    }
}

impl Visitor for GoSyntax {
    type Output = usize;
    type Err = ();

    fn finish(self) -> Result<usize, ()> {
        Ok(self.parts)
    }

    fn visit_pre(&mut self, part: &Ast) -> Result<(), ()> {
        use RepetitionRange::{AtLeast, Bounded, Exactly};
        let copies = self.copies.last().copied().unwrap_or(1);
        self.parts = self.parts.saturating_add(copies);
        let is_known = match part {
            Ast::Flags(set) => knows_flags(&set.flags),
            Ast::ClassUnicode(class) => self.admit_class(class),
            Ast::Group(group) => {
                !matches!(&group.kind, GroupKind::NonCapturing(flags) if !knows_flags(flags))
            }
            Ast::Repetition(repetition) => {
                let count = match repetition.op.kind {
                    RepetitionKind::Range(Exactly(count) | AtLeast(count) | Bounded(_, count)) => {
                        count.max(1)
                    }
                    _ => 1,
                };
                self.copies.push(copies.saturating_mul(count as usize));
                !matches!(*repetition.ast, Ast::Repetition(_))
            }
            _ => true,
        };
        (is_known && copies <= MOST_COPIES).then_some(()).ok_or(())
    }

    fn visit_post(&mut self, part: &Ast) -> Result<(), ()> {
        if matches!(part, Ast::Repetition(_)) {
            self.copies.pop();
        }
        Ok(())
    }

    fn visit_class_set_item_pre(&mut self, item: &ClassSetItem) -> Result<(), ()> {
        match item {
            ClassSetItem::Unicode(class) if !self.admit_class(class) => Err(()),
            _ => Ok(()),
        }
    }
}
