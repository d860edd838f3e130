//! The state of one round of planning: global arguments, expansion and diagnostics.

use super::{
    Report,
    budget::Budget,
    expand::{ExpandError, Syntax, expand},
    platform::Platform,
    run::proxy_env,
    stages::{Evaluated, Header},
    state::State,
    variables::Variables,
};
use crate::{
    diagnostic::{Diagnostics, Position, closest, quote},
    dockerfile::{
        Dockerfile, MAX_INSTRUCTIONS,
        ast::{Command, Word},
        checks::{CheckConfig, Rule},
    },
    plan::{ImageRequest, Options},
};
use serde_json::{Map, Value};
use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
};

/// The build argument that overrides the `check` directive.
const CHECK_ARG: &str = "BUILDKIT_DOCKERFILE_CHECK";
/// The build argument that prefixes the IDs of cache mounts.
pub(super) const CACHE_NAMESPACE_ARG: &str = "BUILDKIT_CACHE_MOUNT_NS";
/// The build arguments, besides proxies, that have an effect without `ARG`.
const PREDEFINED_ARGS: [&str; 5] = [
    CHECK_ARG,
    CACHE_NAMESPACE_ARG,
    crate::remote::KEEP_GIT_DIR_ARG,
    "BUILDKIT_SANDBOX_HOSTNAME",
    "SOURCE_DATE_EPOCH",
];

/// Evaluates stages. Where a method returns `None`, it has reported the cause.
pub(super) struct Evaluator<'a> {
    pub file: &'a Dockerfile,
    pub options: &'a Options,
    pub images: &'a BTreeMap<ImageRequest, Map<String, Value>>,
    pub build_platform: Platform,
    pub target_platform: Platform,
    pub proxy_env: Vec<String>,
    /// The names of the contexts, by the image reference that each overrides.
    pub contexts: BTreeMap<String, &'a str>,
    /// The scope of `FROM`.
    pub globals: State<'a>,
    /// The build arguments that an evaluated `ARG` declares.
    pub declared: BTreeSet<String>,
    pub headers: Vec<Header>,
    /// The stages, by their index in the Dockerfile.
    pub evaluated: BTreeMap<usize, Evaluated<'a>>,
    /// The stages that evaluated ones refer to.
    pub pending: Vec<usize>,
    pub needs: BTreeSet<ImageRequest>,
    pub budget: Budget,
    pub instruction_count: usize,
    /// Whether the target needs the current stage.
    pub is_needed: bool,
    /// Whether the current instruction used a variable that an unknown base image may define.
    pub is_uncertain: bool,
    /// The current instruction, if it is an `ONBUILD` trigger.
    pub trigger: Option<String>,
    pub errors: Diagnostics,
    checks: CheckConfig,
    warnings: Diagnostics,
    has_violations: bool,
}

impl<'a> Evaluator<'a> {
    pub(super) fn new(
        file: &'a Dockerfile,
        options: &'a Options,
        images: &'a BTreeMap<ImageRequest, Map<String, Value>>,
        mut errors: Diagnostics,
    ) -> Self {
        let mut platform = |text: &str, default: &Platform| {
            Platform::parse(text, default).unwrap_or_else(|message| {
                if !text.is_empty() {
                    errors.add(None, message);
                }
                default.clone()
            })
        };
        let fallback = Platform { os: "linux".into(), architecture: "amd64".into(), variant: String::new() };
        let build_platform = platform(&options.build_platform, &fallback);
        let target_platform = platform(&options.target_platform, &build_platform);
        let checks = match options.build_args.get(CHECK_ARG) {
            None => file.checks.clone(),
            Some(text) => CheckConfig::parse(text).unwrap_or_else(|message| {
                errors.add(None, format!("{CHECK_ARG}: {message}"));
                CheckConfig::default()
            }),
        };
        let mut evaluator = Self {
            file,
            options,
            images,
            build_platform,
            target_platform,
            proxy_env: proxy_env(&options.build_args),
            contexts: options
                .contexts
                .keys()
                .map(|name| (super::stages::normalize(name), name.as_str()))
                .collect(),
            globals: State::default(),
            declared: BTreeSet::new(),
            headers: Vec::new(),
            evaluated: BTreeMap::new(),
            pending: Vec::new(),
            needs: BTreeSet::new(),
            budget: Budget::default(),
            instruction_count: 0,
            is_needed: true,
            is_uncertain: false,
            trigger: None,
            errors,
            checks,
            warnings: Diagnostics::default(),
            has_violations: false,
        };
        for warning in &file.warnings {
            evaluator.warn(warning.rule, warning.position, &warning.message);
        }
        evaluator.evaluate_globals();
        evaluator
    }

    /// Evaluates the arguments before the first `FROM`, and then each `FROM`.
    fn evaluate_globals(&mut self) {
        let (file, options) = (self.file, self.options);
        let mut variables = Variables::default();
        self.build_platform.define("BUILD", &mut variables);
        self.target_platform.define("TARGET", &mut variables);
        let last = file.stages.last().and_then(|stage| stage.name.as_ref()).map(|name| name.text.as_str());
        variables.set("TARGETSTAGE", options.target.as_deref().or(last).unwrap_or("default"));
        for (name, value) in &options.build_args {
            if variables.get(name).is_some() {
                variables.set(name, value);
                self.declared.insert(name.clone());
            }
        }
        let mut globals = State::default();
        globals.variables = variables;
        for (name, default) in &file.global_args {
            self.declare(&mut globals, name, default.as_ref());
        }
        self.resolve_headers(&globals);
        self.globals = globals;
    }

    pub(super) fn is_over_limit(&self) -> bool {
        self.budget.is_exhausted() || self.instruction_count > MAX_INSTRUCTIONS
    }

    /// Reports an error that does not depend on the values of variables.
    pub(super) fn error(&mut self, position: Position, message: impl Into<String>) {
        let mut message = message.into();
        if let Some(trigger) = &self.trigger {
            message = format!("the base's ONBUILD trigger {trigger}: {message}");
        }
        let list = if self.is_needed { &mut self.errors } else { &mut self.warnings };
        list.add(position, message);
    }

    /// Rejects a value, unless it may be different once the base image is known.
    pub(super) fn reject<T>(&mut self, position: Position, message: impl Into<String>) -> Option<T> {
        if !self.is_uncertain {
            self.error(position, message);
        }
        None
    }

    /// Reports a violation of a build check. Triggers are not checked, since they are written elsewhere.
    pub(super) fn warn(&mut self, rule: Rule, position: Position, message: &str) {
        if !self.checks.skips(rule) && self.trigger.is_none() {
            self.has_violations |= self.is_needed;
            self.warnings.add(position, format!("{rule:?}: {message}"));
        }
    }

    /// Reports a warning that is not a build check.
    pub(super) fn note(&mut self, position: Option<Position>, message: String) {
        self.warnings.add(position, message);
    }

    pub(super) fn word(&mut self, state: &State, word: &Word) -> Option<String> {
        let syntax = Syntax { escape: self.file.escape(), has_quotes: true };
        self.expand(state, word, syntax, Rule::UndefinedVar)
    }

    /// Expands all words, so that each reports its errors.
    pub(super) fn words(&mut self, state: &State, words: &[Word]) -> Option<Vec<String>> {
        let values: Vec<Option<String>> = words.iter().map(|word| self.word(state, word)).collect();
        values.into_iter().collect()
    }

    /// Expands a word, and reports undefined variables under `rule`.
    pub(super) fn expand(
        &mut self,
        state: &State,
        word: &Word,
        syntax: Syntax,
        rule: Rule,
    ) -> Option<String> {
        let expansion = expand(&word.text, syntax, &state.variables, &mut self.budget);
        self.is_uncertain |= state.has_unknown_base
            && expansion.used.iter().any(|&name| {
                name == "PATH" || state.variables.get(name).is_none() || state.uncertain.contains(name)
            });
        for name in expansion.undefined {
            if state.has_unknown_base || state.args.get(name).is_some() {
                continue;
            }
            let is_shown = !self.warnings.is_full() && !self.checks.skips(rule) && self.trigger.is_none();
            let next = match is_shown.then(|| closest(name, state.variables.names())).flatten() {
                Some(other) => format!("did you mean {}?", quote(other)),
                None if rule == Rule::UndefinedArgInFrom => {
                    "declare it with ARG before the first FROM".into()
                }
                None => "declare it with ARG or ENV in this stage".into(),
            };
            self.warn(rule, word.position, &format!("the variable {} is not defined: {next}", quote(name)));
        }
        match expansion.result {
            Ok(value) => Some(value),
            Err(ExpandError::Exhausted) => None,
            Err(error @ ExpandError::Required(..)) => self.reject(word.position, error.to_string()),
            Err(error) => {
                self.error(word.position, format!("cannot expand {}: {error}", quote(&word.text)));
                None
            }
        }
    }

    /// Takes the diagnostics.
    pub(super) fn report(&mut self) -> Report {
        let mut errors = mem::take(&mut self.errors);
        if self.budget.is_exhausted() {
            errors.add(None, "the expanded Dockerfile is larger than 64 MiB: use fewer or shorter variables");
        }
        if self.instruction_count > MAX_INSTRUCTIONS {
            let message =
                format!("more than {MAX_INSTRUCTIONS} instructions with the ONBUILD triggers: remove some");
            errors.add(None, message);
        }
        self.note_unused_args();
        let warnings = mem::take(&mut self.warnings);
        if self.checks.is_error && self.has_violations {
            warnings.into_sorted().into_iter().for_each(|warning| errors.push(warning));
            errors
                .add(None, "build checks failed with `error=true`: fix the violations, or skip their rules");
            return Report { errors: errors.into_sorted(), warnings: Vec::new() };
        }
        Report { errors: errors.into_sorted(), warnings: warnings.into_sorted() }
    }

    fn note_unused_args(&mut self) {
        let (file, options) = (self.file, self.options);
        let mut declared = mem::take(&mut self.declared);
        for instruction in file.stages.iter().flat_map(|stage| &stage.instructions) {
            if let Command::Arg(args) = &instruction.command {
                declared.extend(args.iter().map(|(name, _)| name.text.clone()));
            }
        }
        for name in options.build_args.keys() {
            let is_predefined = super::run::is_proxy_arg(name) || PREDEFINED_ARGS.contains(&name.as_str());
            if is_predefined || declared.contains(name) || self.warnings.is_full() {
                continue;
            }
            let next = match closest(name, declared.iter().map(String::as_str)) {
                Some(other) => format!("did you mean {}?", quote(other)),
                None => "declare it with ARG, or remove it".into(),
            };
            self.note(None, format!("the build argument {} is not used: {next}", quote(name)));
        }
    }
}
