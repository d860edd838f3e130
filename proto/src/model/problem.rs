//! The reasons for rejecting a request: all of them, not only the first.

use super::field_path::{self, Field};
use crate::wire::{ErrorObject, ErrorReason};
use std::{borrow::Cow, fmt};

/// One reason for rejecting a request.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Problem {
    /// The label before the message, such as `--mount` or `service web: --mount`. Only for display, and may be empty.
    pub field: String,
    /// The cause and the remedy.
    pub message: String,
    /// The field within the object's spec, such as `task.constraints[1]`. Empty if no single field is at fault.
    pub path: String,
    /// The kind of problem.
    pub reason: ErrorReason,
    /// The object, if the request has several.
    pub object: Option<ErrorObject>,
    /// The rejected value, for the reasons that document one.
    pub value: String,
}

/// The subject of a problem: a [`Field`] of a spec, an object, or a label of a front end.
pub trait Subject {
    /// Returns a problem with only the label, the path and the object. `index` selects an entry of a list.
    fn locate(self, index: Option<usize>) -> Problem;
}

impl Subject for String {
    fn locate(self, _: Option<usize>) -> Problem {
        Problem { field: self, ..Problem::default() }
    }
}

impl<T: AsRef<str> + ?Sized> Subject for &T {
    fn locate(self, index: Option<usize>) -> Problem {
        self.as_ref().to_owned().locate(index)
    }
}

impl Subject for Cow<'_, str> {
    fn locate(self, index: Option<usize>) -> Problem {
        self.into_owned().locate(index)
    }
}

impl Subject for Field {
    fn locate(self, index: Option<usize>) -> Problem {
        let path = index.map_or(self, |index| self.at(index)).path();
        Problem { field: self.label().to_owned(), path, ..Problem::default() }
    }
}

impl Subject for &ErrorObject {
    fn locate(self, _: Option<usize>) -> Problem {
        Problem { field: self.to_string(), object: Some(self.clone()), ..Problem::default() }
    }
}

impl ErrorObject {
    /// Identifies an object, such as the `service` named `web`.
    pub fn new(kind: impl fmt::Display, name: impl fmt::Display) -> Self {
        Self { kind: kind.to_string(), name: name.to_string() }
    }
}

impl fmt::Display for ErrorObject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind, self.name)
    }
}

impl Problem {
    /// Creates a problem with the reason `Rejected`.
    pub fn new(subject: impl Subject, message: impl fmt::Display) -> Self {
        subject.locate(None).rejected(&message)
    }

    /// Creates a problem that displays exactly as `error`, which may include the field's label.
    pub fn of_error(field: Field, error: impl fmt::Display) -> Self {
        let text = error.to_string();
        match text.strip_prefix(&format!("{}: ", field.label())) {
            Some(message) => Self::new(field, message),
            None => Self::new(field.labeled(""), text),
        }
    }

    /// Returns the message with a front end's names for the fields that it mentions. `name_of` receives their paths.
    pub fn message_with(&self, name_of: impl Fn(&str) -> Option<String>) -> String {
        field_path::rename_flags(&self.message, &name_of)
    }

    fn rejected(self, message: &dyn fmt::Display) -> Self {
        Self { message: message.to_string(), reason: ErrorReason::Rejected, ..self }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separator = if self.field.is_empty() { "" } else { ": " };
        write!(f, "{}{separator}{}", self.field, self.message)
    }
}

/// All problems found in one request.
#[derive(Debug, Clone, Default, PartialEq, Eq, thiserror::Error)]
pub struct Problems(pub Vec<Problem>);

impl Problems {
    /// A single problem.
    pub fn one(subject: impl Subject, message: impl fmt::Display) -> Self {
        Self(vec![Problem::new(subject, message)])
    }

    /// Adds a problem.
    pub fn add(&mut self, subject: impl Subject, message: impl fmt::Display) {
        self.0.push(Problem::new(subject, message));
    }

    /// Adds a problem with the `nth` valid entry of a list. If another entry has a problem, `nth` may not be the index in
    /// the request, so the path is that of the list.
    pub(crate) fn add_for_valid(&mut self, list: Field, nth: usize, message: impl fmt::Display) {
        self.add(if self.has(list) { list } else { list.at(nth) }, message);
    }

    /// Whether a field, or a part of it, has a problem.
    pub(crate) fn has(&self, field: Field) -> bool {
        let path = field.path();
        self.0.iter().rev().any(|problem| field_path::ancestors(&problem.path).any(|it| it == path))
    }

    /// Returns the value of a result, or adds its error.
    pub fn take<T, E: fmt::Display>(&mut self, subject: impl Subject, result: Result<T, E>) -> Option<T> {
        result.map_err(|error| self.add(subject, error)).ok()
    }

    /// Returns the valid entries of a list, and adds each error with its index.
    pub fn take_all<T, E: fmt::Display>(
        &mut self,
        list: impl Subject + Copy,
        results: impl IntoIterator<Item = Result<T, E>>,
    ) -> Vec<T> {
        let take = |(index, result): (usize, Result<T, E>)| {
            result.map_err(|error| self.0.push(list.locate(Some(index)).rejected(&error))).ok()
        };
        results.into_iter().enumerate().filter_map(take).collect()
    }

    /// Returns the value of a result, or adds its problems as those of `object`.
    pub fn take_within<T>(
        &mut self,
        object: &ErrorObject,
        result: Result<T, impl Into<Problems>>,
    ) -> Option<T> {
        result.map_err(|found| self.0.extend(found.into().within(object).0)).ok()
    }

    /// Attributes the problems to one object of a request.
    pub fn within(mut self, object: &ErrorObject) -> Self {
        for problem in &mut self.0 {
            problem.field = match problem.field.as_str() {
                "" => object.to_string(),
                label => format!("{object}: {label}"),
            };
            problem.object = Some(object.clone());
        }
        self
    }

    /// Replaces the labels, and the flags in the messages, with a front end's names. `name_of` receives a path, and
    /// returns `None` to keep the flag.
    pub fn renamed(mut self, name_of: impl Fn(&str) -> Option<String>) -> Self {
        for problem in &mut self.0 {
            problem.message = problem.message_with(&name_of);
            if let Some(name) = name_of(&problem.path).filter(|_| !problem.field.is_empty()) {
                problem.field = name;
            }
        }
        self
    }

    /// Returns the value if there is no problem.
    pub fn finish<T>(self, value: T) -> Result<T, Problems> {
        if self.0.is_empty() { Ok(value) } else { Err(self) }
    }
}

impl fmt::Display for Problems {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (nth, problem) in self.0.iter().enumerate() {
            if nth > 0 {
                f.write_str("\n")?;
            }
            write!(f, "{problem}")?;
        }
        Ok(())
    }
}
