//! A JSON value together with its field path, which collects the [`Problem`]s found in it.
//!
//! A `null` is an absent field, as on the API server. Nothing here knows a kind.

use std::{cell::RefCell, fmt, ops::RangeInclusive};

use indexmap::IndexMap;
use serde_json::Value;

use super::problem::{Problem, Quoted};

#[derive(Clone, Copy)]
enum Segment<'a> {
    Name(&'a str),
    Index(usize),
}

/// A field or list item, present or not. Displays as its path, which is borrowed so that only a problem allocates.
#[derive(Clone, Copy)]
pub(super) struct Field<'a> {
    pub(super) value: &'a Value,
    segment: Segment<'a>,
    /// Whether decoding refuses unknown fields, here and below.
    pub(super) is_strict: bool,
    parent: Option<&'a Field<'a>>,
    /// Messages by path, in the order found.
    problems: Option<&'a RefCell<IndexMap<String, String>>>,
}

impl fmt::Display for Field<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.parent.map_or(Ok(()), |parent| parent.fmt(f))?;
        match self.segment {
            Segment::Name(name) if self.parent.is_none() => f.write_str(name),
            Segment::Name(name) if Quoted(name).is_plain() => write!(f, ".{name}"),
            Segment::Name(name) => write!(f, "[{}]", Quoted(name)),
            Segment::Index(index) => write!(f, "[{index}]"),
        }
    }
}

impl<'a> Field<'a> {
    /// Returns a top-level field of an object. Its problems are discarded outside of [`Self::collect`].
    pub(super) fn root(object: &'a Value, name: &'static str) -> Self {
        Self {
            value: object.get(name).unwrap_or_default(),
            segment: Segment::Name(name),
            is_strict: false,
            parent: None,
            problems: None,
        }
    }

    /// Runs `read` and returns the problems that it finds. An enclosing `collect` does not see them.
    pub(super) fn collect<T>(&self, read: impl FnOnce(Field<'_>) -> T) -> (T, Vec<Problem>) {
        let found = RefCell::default();
        let problems = Some(&found);
        let result = read(Field { problems, ..*self });
        let to_problem = |(path, message)| Problem { path, message };
        (result, found.into_inner().into_iter().map(to_problem).collect())
    }

    fn child(&'a self, segment: Segment<'a>, value: &'a Value) -> Self {
        Self {
            value,
            segment,
            parent: Some(self),
            ..*self
        }
    }

    /// Returns a field of this object. Refuses a value that is not an object.
    pub(super) fn field(&'a self, name: &'a str) -> Self {
        self.check_type(self.value.as_object(), "must be an object");
        self.child(Segment::Name(name), self.value.get(name).unwrap_or_default())
    }

    /// Iterates over the fields that are set. Refuses a value that is not an object.
    pub(super) fn entries(&'a self) -> impl Iterator<Item = (&'a str, Self)> {
        let map = self.check_type(self.value.as_object(), "must be an object");
        let set = map.into_iter().flatten().filter(|(_, value)| !value.is_null());
        set.map(|(name, value)| (name.as_str(), self.child(Segment::Name(name), value)))
    }

    /// Iterates over the items. Refuses a value that is not a list.
    pub(super) fn items(&'a self) -> impl ExactSizeIterator<Item = Self> {
        let list = self.check_type(self.value.as_array(), "must be a list");
        let items = list.map(Vec::as_slice).unwrap_or_default().iter().enumerate();
        items.map(|(index, item)| self.child(Segment::Index(index), item))
    }

    /// Reads the items into a list without spare capacity, because the cache keeps the list.
    pub(super) fn read_each<T>(&self, read: impl FnMut(Field<'_>) -> Option<T>) -> Vec<T> {
        let mut list = Vec::with_capacity(self.items().len());
        list.extend(self.items().filter_map(read));
        list
    }

    /// Returns the string, and refuses any other type.
    pub(super) fn text(&self) -> Option<&'a str> {
        self.check_type(self.value.as_str(), "must be a string")
    }

    pub(super) fn check_type<T>(&self, typed: Option<T>, message: &str) -> Option<T> {
        if typed.is_none() && self.is_set() {
            self.refuse(message);
        }
        typed
    }

    /// Returns whether the field is present. A `null` in a list is present, with a wrong type.
    pub(super) fn is_set(&self) -> bool {
        !self.value.is_null() || matches!(self.segment, Segment::Index(_))
    }

    /// Returns whether this field or an enclosing one has a problem.
    pub(super) fn is_refused(&self) -> bool {
        self.problems.map(RefCell::borrow).is_some_and(|found| {
            let mut upwards = std::iter::successors(Some(self), |field| field.parent);
            !found.is_empty() && upwards.any(|field| found.contains_key(&field.to_string()))
        })
    }

    /// Returns whether this field or one inside it has a problem.
    pub(super) fn has_problems(&self) -> bool {
        self.problems
            .is_some_and(|found| found.borrow().keys().any(|path| self.contains(path)))
    }

    fn contains(&self, path: &str) -> bool {
        let rest = path.strip_prefix(&self.to_string());
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
    }

    /// Records a problem, unless the field is already refused. Returns `None`, as the result of the refused field.
    pub(super) fn fail<T>(&self, message: impl Into<String>) -> Option<T> {
        if let Some(found) = self.problems.filter(|_| !self.is_refused()) {
            found.borrow_mut().insert(self.to_string(), message.into());
        }
        None
    }

    /// Records a problem like [`Self::fail`], for callers that go on.
    pub(super) fn refuse(&self, message: impl Into<String>) {
        self.fail::<()>(message);
    }

    /// Returns the result of a check, or records its error.
    pub(super) fn accept<T>(&self, checked: Result<T, impl Into<String>>) -> Option<T> {
        checked.map_or_else(|why| self.fail(why), Some)
    }

    /// Replaces the problems in this field with a message that names a better remedy.
    pub(super) fn overrule<T>(&self, message: impl Into<String>) -> Option<T> {
        self.problems?.borrow_mut().retain(|path, _| !self.contains(path));
        self.fail(message)
    }

    /// Refuses the value of an enumeration, and quotes it.
    pub(super) fn refuse_value<T>(&self, remedy: &str) -> Option<T> {
        self.overrule(format!("{} is not supported; {remedy}", Quoted(self.text()?)))
    }

    /// Refuses the field `name` if it is set.
    pub(super) fn forbid(&self, name: &str, message: &str) {
        if self.field(name).is_set() {
            self.field(name).overrule::<()>(message);
        }
    }

    pub(super) fn forbid_unknown(&self, known: &[&str]) {
        for (_, unknown) in self.entries().filter(|(name, _)| !known.contains(name)) {
            unknown.refuse("is not supported; remove the field");
        }
    }

    /// Refuses the list `name` if it is longer than `max`.
    pub(super) fn limit(&self, name: &str, max: usize) {
        if self.field(name).items().len() > max {
            self.field(name)
                .refuse(format!("must have at most {max} entries"));
        }
    }

    /// Refuses the field `name` if its decoded `text` is empty.
    pub(super) fn require(&self, name: &str, text: String) -> Option<String> {
        non_empty(Some(text)).or_else(|| self.field(name).fail("must be set"))
    }

    /// Refuses this field if its decoded `number` is out of range.
    pub(super) fn check_range<T: TryFrom<i32>>(&self, number: i32, range: RangeInclusive<i32>) -> Option<T> {
        let (min, max) = (range.start(), range.end());
        let valid = T::try_from(number).ok().filter(|_| range.contains(&number));
        valid.or_else(|| self.overrule(format!("must be a whole number from {min} to {max}")))
    }

    /// Checks the decoded value of the field `port`, if that is set.
    pub(super) fn check_port(&self, port: Option<i32>) -> Option<u16> {
        Some(self.field("port"))
            .filter(Field::is_set)?
            .check_range(port?, 1..=65535)
    }
}

/// Treats an empty string as absent.
pub(super) fn non_empty(text: Option<String>) -> Option<String> {
    text.filter(|text| !text.is_empty())
}
