//! What is wrong with a file, and what of it is not honoured: all of it, each with its place.

use crate::{
    place::{At, KeyPath, SourceLocation},
    redact::{KnownValues, Substitution},
};
use proto::model::variables::VariableUse;
use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet},
    fmt,
};

/// One thing to say about one place.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Finding {
    /// Where.
    pub place: SourceLocation,
    /// The keys that lead there; empty for a whole file.
    pub path: KeyPath,
    /// What is wrong and what would be right.
    pub message: String,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.path.as_str() {
            "" => write!(f, "{}: {}", self.place, self.message),
            path => write!(f, "{}: {path}: {}", self.place, self.message),
        }
    }
}

/// The most values that a project may have once everything is written out. A few lines of aliases of aliases, of variables
/// in variables, or of files that include others twice, could fill the memory.
const VALUES_MAX: usize = 500_000;

/// Everything there is to say, and how much may still be read. It is passed around by shared reference, so that every reader
/// can add to it.
#[derive(Default)]
pub struct Report {
    errors: RefCell<BTreeSet<Finding>>,
    warnings: RefCell<BTreeSet<Finding>>,
    /// Where texts stand whose variables could not be filled in.
    unfilled: RefCell<BTreeSet<SourceLocation>>,
    /// The variables that the files refer to.
    variables: RefCell<VariableUse>,
    /// The first use of each variable that becomes empty.
    unset: RefCell<Vec<Finding>>,
    /// The variable values to redact from diagnostics at each location.
    substitutions: RefCell<BTreeMap<SourceLocation, Substitution>>,
    /// The variable values to redact from quotes at any location.
    known_values: RefCell<KnownValues>,
    values: Cell<usize>,
    pub(crate) is_unattended: bool,
}

impl fmt::Debug for Report {
    /// Omits the values of variables.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Report")
            .field("errors", &self.errors)
            .field("warnings", &self.warnings)
            .finish_non_exhaustive()
    }
}

impl Report {
    /// Returns a report for files that the cluster deploys, in which a path that depends on a client's directories is an error.
    pub fn unattended() -> Self {
        Self { is_unattended: true, ..Self::default() }
    }

    /// Notes an error. Of a text whose variables are not filled in nothing else can be said.
    pub fn error(&self, place: &SourceLocation, path: &KeyPath, message: impl fmt::Display) {
        if !self.unfilled.borrow().contains(place) {
            self.errors.borrow_mut().insert(self.finding(place, path, message));
        }
    }

    /// Records an interpolation error, and suppresses further errors about the same string.
    pub fn unfilled(&self, place: &SourceLocation, path: &KeyPath, message: impl fmt::Display) {
        self.error(place, path, message);
        self.suppress(place);
    }

    /// Suppresses further errors at a location.
    pub(crate) fn suppress(&self, place: &SourceLocation) {
        self.unfilled.borrow_mut().insert(place.clone());
    }

    /// Records a variable that is not set and has no default.
    pub(crate) fn unset_variable(&self, place: &SourceLocation, path: &KeyPath, name: &str) {
        if self.variables.borrow_mut().unset.insert(name.to_owned()) {
            let message = format!("variable {name} is not set: set it, or use ${{{name}:-}}");
            self.unset.borrow_mut().push(self.finding(place, path, message));
        }
    }

    /// Records another use of a variable.
    pub(crate) fn used_variable(&self, name: &str, is_set: bool) {
        let mut variables = self.variables.borrow_mut();
        let names = if is_set { &mut variables.set } else { &mut variables.defaulted };
        if !names.contains(name) {
            names.insert(name.to_owned());
        }
    }

    /// Returns the variables that the files refer to. One that only some places lack counts as missing.
    pub fn variables(&self) -> VariableUse {
        let VariableUse { set, defaulted, unset } = &*self.variables.borrow();
        VariableUse { set: &(set - defaulted) - unset, defaulted: defaulted - unset, unset: unset.clone() }
    }

    /// Returns the first use of each variable that is not set and has no default.
    pub fn unset_variables(&self) -> Vec<Finding> {
        self.unset.borrow().clone()
    }

    /// Returns whether the text at a location contains the value of a variable.
    pub fn is_substituted(&self, place: &SourceLocation) -> bool {
        self.substitutions.borrow().contains_key(place)
    }

    /// Records the variables substituted at a location, so that later diagnostics omit their values.
    pub(crate) fn substituted(&self, place: &SourceLocation, substitution: Substitution) {
        self.known_values.borrow_mut().add(&substitution);
        self.substitutions.borrow_mut().insert(place.clone(), substitution);
    }

    /// The number of values that can still be added before the project exceeds its limit.
    pub(crate) fn remaining_values(&self) -> usize {
        VALUES_MAX.saturating_sub(self.values.get())
    }

    /// Notes a warning.
    pub fn warn(&self, place: &SourceLocation, path: &KeyPath, message: impl fmt::Display) {
        self.warnings.borrow_mut().insert(self.finding(place, path, message));
    }

    /// Takes the value out of a result, noting the error if it is one.
    pub fn take<T, E: fmt::Display>(
        &self,
        place: &SourceLocation,
        path: &KeyPath,
        result: Result<T, E>,
    ) -> Option<T> {
        result.map_err(|error| self.error(place, path, error)).ok()
    }

    /// Reads a value, noting what is wrong with it at its place.
    pub fn read<T, U, E: fmt::Display>(
        &self,
        at: &At<T>,
        read: impl FnOnce(&T) -> Result<U, E>,
    ) -> Option<U> {
        self.take(&at.place, &at.path, read(&at.value))
    }

    /// Whether there is room for so many more values. That there is none is noted the first time.
    pub fn has_room(&self, values: usize, place: &SourceLocation) -> bool {
        let before = self.values.get();
        self.values.set(before.saturating_add(values));
        if before <= VALUES_MAX && self.values.get() > VALUES_MAX {
            let message = format!(
                "the project exceeds the limit of {VALUES_MAX} values after expanding aliases, variables, extends and includes: reduce its size"
            );
            self.error(place, &KeyPath::root(), message);
        }
        self.values.get() <= VALUES_MAX
    }

    /// Whether anything is wrong.
    pub fn has_errors(&self) -> bool {
        !self.errors.borrow().is_empty()
    }

    /// Whether something is wrong at this very place.
    pub fn is_wrong_at(&self, place: &SourceLocation) -> bool {
        let first = Finding { place: place.clone(), path: KeyPath::root(), message: String::new() };
        self.errors.borrow().range(first..).next().is_some_and(|finding| finding.place == *place)
    }

    /// What is wrong, in the order of files and lines.
    pub fn errors(&self) -> Vec<Finding> {
        self.errors.borrow().iter().cloned().collect()
    }

    /// What is not as one might think, in the order of files and lines.
    pub fn warnings(&self) -> Vec<Finding> {
        self.warnings.borrow().iter().cloned().collect()
    }

    /// Returns a diagnostic without the values of variables, and does not record it.
    pub fn finding(&self, place: &SourceLocation, path: &KeyPath, message: impl fmt::Display) -> Finding {
        let (message, substitutions) = (message.to_string(), self.substitutions.borrow());
        let (path, message) = match substitutions.get(place) {
            Some(substitution) => (substitution.path(path), substitution.redact(&message)),
            None => (path, message),
        };
        Finding {
            place: place.clone(),
            path: path.clone(),
            message: self.known_values.borrow().redact(&message),
        }
    }
}
