//! Stages: their bases, the references between them, and the selection of those that the target needs.

use super::{evaluator::Evaluator, expand::Syntax, platform::Platform, state::State};
use crate::{
    diagnostic::{closest, quote, suggest},
    dockerfile::{
        self,
        ast::{StageSource, Word},
        checks::Rule,
    },
    plan::{ImageRequest, Mount, Operation, Source, Stage},
};
use proto::{
    convert::check_image_reference,
    image_reference::{DEFAULT_TAG, Parts, canonical_name},
};
use serde_json::{Map, Value};

/// An expanded `FROM` instruction.
pub(super) struct Header {
    /// `None` after an error.
    base: Option<Word>,
    /// The earlier stage that `base` names.
    parent: Option<usize>,
    platform: Platform,
    /// The context that replaces the whole stage.
    replacement: Option<String>,
}

/// A stage whose references to other stages are still indexes into the Dockerfile.
pub(super) struct Evaluated<'a> {
    stage: Stage,
    state: State<'a>,
}

/// Returns a form in which all spellings of an image reference are equal.
pub(super) fn normalize(reference: &str) -> String {
    let Parts { name, tag, digest } = Parts::split(reference);
    format!("{}:{}@{}", canonical_name(name), tag.unwrap_or(DEFAULT_TAG), digest.unwrap_or_default())
}

impl<'a> Evaluator<'a> {
    pub(super) fn resolve_headers(&mut self, globals: &State) {
        let file = self.file;
        let syntax = Syntax { escape: file.escape(), has_quotes: true };
        for (index, source) in file.stages.iter().enumerate() {
            let base = source.base.as_ref().and_then(|word| {
                let text = self.expand(globals, word, syntax, Rule::UndefinedArgInFrom)?;
                if text.is_empty() {
                    let next = "give the argument a default before the first FROM, or use --build-arg";
                    return self
                        .reject(word.position, format!("the base {} is empty: {next}", quote(&word.text)));
                }
                Some(Word { text, position: word.position })
            });
            let platform = self.platform_flag(globals, source, syntax);
            let name = source.name.as_ref().map(|name| name.text.as_str());
            let replacement =
                name.filter(|name| self.options.contexts.contains_key(*name)).map(str::to_owned);
            let parent = base.as_ref().and_then(|base| self.find_stage(&base.text, index));
            self.headers.push(Header {
                base,
                parent: parent.filter(|_| replacement.is_none()),
                platform: platform.unwrap_or_else(|| self.target_platform.clone()),
                replacement,
            });
        }
    }

    fn platform_flag(&mut self, globals: &State, source: &StageSource, syntax: Syntax) -> Option<Platform> {
        let word = source.platform.as_ref()?;
        let text = self.expand(globals, word, syntax, Rule::UndefinedArgInFrom)?;
        let platform = match Platform::parse(&text, &self.build_platform) {
            Ok(platform) => platform,
            Err(message) => return self.reject(word.position, message),
        };
        let name = source.name.as_ref().map_or("", |name| name.text.as_str());
        if matches!(word.text.as_str(), "$TARGETPLATFORM" | "${TARGETPLATFORM}") {
            self.warn(
                Rule::RedundantTargetPlatform,
                word.position,
                "the target platform is the default: remove the flag",
            );
        } else if !word.text.contains('$')
            && !name.contains(&platform.os)
            && !name.contains(&platform.architecture)
        {
            let message =
                "a constant platform prevents builds for others: use `$BUILDPLATFORM`, or remove the flag";
            self.warn(Rule::FromPlatformFlagConstDisallowed, word.position, message);
        }
        Some(platform)
    }

    /// Finds the last stage with this name among the first `count`.
    fn find_stage(&self, name: &str, count: usize) -> Option<usize> {
        let is_named =
            |stage: &StageSource| stage.name.as_ref().is_some_and(|own| own.text.eq_ignore_ascii_case(name));
        self.file.stages[..count].iter().rposition(is_named)
    }

    fn stage_names(&self, count: usize) -> Vec<&'a str> {
        let file = self.file;
        file.stages[..count].iter().filter_map(|stage| Some(stage.name.as_ref()?.text.as_str())).collect()
    }

    /// Evaluates the target and the stages that it needs, and returns the target's index.
    pub(super) fn evaluate_target(&mut self) -> Option<usize> {
        let (count, options) = (self.file.stages.len(), self.options);
        let target = match options.target.as_deref().filter(|name| !name.is_empty()) {
            None => count.checked_sub(1),
            Some(name) => {
                let found = self.find_stage(name, count);
                if found.is_none() {
                    let names = self.stage_names(count);
                    let next = if names.is_empty() {
                        "name a stage with `AS`".into()
                    } else {
                        suggest(name, &names)
                    };
                    self.errors.add(None, format!("the target stage {} does not exist: {next}", quote(name)));
                }
                found
            }
        };
        self.pending.extend(target);
        while let Some(index) = self.pending.pop() {
            self.evaluate(index);
        }
        target
    }

    /// Evaluates a stage, after the stages that it is based on.
    pub(super) fn evaluate(&mut self, index: usize) {
        let chain: Vec<usize> = std::iter::successors(Some(index), |&index| self.headers[index].parent)
            .take_while(|index| !self.evaluated.contains_key(index))
            .collect();
        for index in chain.into_iter().rev() {
            if !self.is_over_limit() {
                let evaluated = self.evaluate_stage(index);
                self.evaluated.insert(index, evaluated);
            }
        }
    }

    fn evaluate_stage(&mut self, index: usize) -> Evaluated<'a> {
        let file = self.file;
        let source = &file.stages[index];
        self.is_uncertain = false;
        let (base, mut state) = self.base(index);
        self.budget.spend(state.size_bytes);
        let mut steps = Vec::new();
        if self.headers[index].replacement.is_none() {
            let mut instructions = Vec::new();
            for text in state.take_strings("OnBuild") {
                self.instruction_count += 1;
                if self.is_over_limit() {
                    break;
                }
                self.budget.spend(text.len());
                self.trigger = Some(quote(&text));
                match dockerfile::parse_trigger(&text, source.position) {
                    Ok(instruction) => instructions.push((self.trigger.take(), instruction)),
                    Err(message) => self.error(source.position, message),
                }
            }
            self.instruction_count += source.instructions.len();
            let triggers = instructions.iter().map(|(text, instruction)| (text.clone(), instruction));
            let own = source.instructions.iter().map(|instruction| (None, instruction));
            steps = self.steps(index, &mut state, triggers.chain(own));
        }
        let name = source.name.as_ref().map_or_else(|| format!("stage-{index}"), |name| name.text.clone());
        let stage =
            Stage { name, position: source.position, base, platform: state.platform.to_string(), steps };
        Evaluated { stage, state }
    }

    fn base(&mut self, index: usize) -> (Source, State<'a>) {
        let header = &self.headers[index];
        if let Some(parent) = header.parent
            && let Some(evaluated) = self.evaluated.get(&parent)
        {
            return (Source::Stage(parent), evaluated.state.clone());
        }
        let (platform, position) = (header.platform.clone(), self.file.stages[index].position);
        let name =
            header.replacement.clone().map(|text| Word { text, position }).or_else(|| header.base.clone());
        let source = name.and_then(|name| self.external(&name, &platform, index));
        let images = self.images;
        let image = match &source {
            Some(Source::Image(request)) => images.get(request),
            _ => None,
        };
        if let Some(actual) = image.and_then(Platform::of_image)
            && !actual.differs_only_in_variant(&platform)
        {
            let actual = quote(&actual.to_string());
            let message = format!("the base image is for {actual}, not for `{platform}`: use another image");
            self.warn(Rule::InvalidBaseImagePlatform, position, &message);
        }
        let mut state = State::new(image, platform);
        state.has_unknown_base = image.is_none() && matches!(source, None | Some(Source::Image(_)));
        (source.unwrap_or(Source::Scratch), state)
    }

    /// Resolves a name that is not a stage: `scratch`, a context or an image.
    fn external(&mut self, name: &Word, platform: &Platform, stage: usize) -> Option<Source> {
        if name.text == "scratch" {
            return Some(Source::Scratch);
        }
        let contexts = &self.options.contexts;
        let context = contexts
            .get_key_value(&name.text)
            .or_else(|| contexts.get_key_value(*self.contexts.get(&normalize(&name.text))?));
        let reference = match context {
            Some((name, None)) => return Some(Source::Context(name.clone())),
            Some((_, Some(reference))) if reference == "scratch" => return Some(Source::Scratch),
            Some((_, Some(reference))) => reference.clone(),
            None => name.text.clone(),
        };
        let may_be_stage = context.is_none() && !reference.contains(['/', ':', '@']);
        if let Err(error) = check_image_reference(&reference) {
            let cause = crate::diagnostic::printable(&error.to_string(), 300);
            return self.reject(name.position, format!("invalid image {}: {cause}", quote(&reference)));
        }
        let request = ImageRequest { reference, platform: platform.to_string() };
        if !self.images.contains_key(&request) && !self.needs.contains(&request) {
            if may_be_stage && let Some(other) = closest(&request.reference, self.stage_names(stage)) {
                let image = quote(&request.reference);
                let message =
                    format!("{image} is not a stage, so it is an image: did you mean {}?", quote(other));
                self.note(Some(name.position), message);
            }
            self.needs.insert(request.clone());
        }
        Some(Source::Image(request))
    }

    /// Resolves the `from` of an instruction in the stage `current`.
    pub(super) fn source(&mut self, from: &Word, current: usize) -> Option<Source> {
        let (count, name) = (self.file.stages.len(), quote(&from.text));
        let index = match from.text.parse::<i64>() {
            Ok(number) => Some(usize::try_from(number).unwrap_or(usize::MAX)),
            Err(_) => self.find_stage(&from.text, count),
        };
        let message = match index {
            _ if from.text.contains('$') => {
                format!(
                    "cannot expand variables in the source {name}: add a stage `FROM ... AS NAME`, and use its name"
                )
            }
            None => return self.external(from, &self.target_platform.clone(), current),
            Some(index) if index < current => {
                self.pending.push(index);
                return Some(Source::Stage(index));
            }
            Some(index) if index == current => {
                format!("the stage {name} depends on itself: use an earlier stage, or rename this one")
            }
            Some(index) if index < count => {
                format!(
                    "the stage {name} comes after the stage that uses it: move it up, and remove any circular dependency"
                )
            }
            Some(_) => format!("there is no stage {name}: stages are numbered from 0 to {}", count - 1),
        };
        self.error(from.position, message);
        None
    }

    /// Returns the evaluated stages, renumbered, and the config of the target.
    pub(super) fn into_stages(self, target: usize) -> Option<(Vec<Stage>, Map<String, Value>)> {
        let indexes: Vec<usize> = self.evaluated.keys().copied().collect();
        let renumber = |source: &mut Source| {
            if let Source::Stage(index) = source {
                *index = indexes.partition_point(|&other| other < *index);
            }
        };
        let (mut stages, mut config) = (Vec::new(), None);
        for (index, Evaluated { mut stage, state }) in self.evaluated {
            renumber(&mut stage.base);
            for operation in stage.steps.iter_mut().filter_map(|step| step.operation.as_mut()) {
                match operation {
                    Operation::Copy(copy) => renumber(&mut copy.from),
                    Operation::Run(run) => {
                        for mount in &mut run.mounts {
                            if let Mount::Bind { from, .. } | Mount::Cache { from, .. } = mount {
                                renumber(from);
                            }
                        }
                    }
                    Operation::Workdir { .. } => {}
                }
            }
            stages.push(stage);
            if index == target {
                // A cross-compiled image is for the target platform, whatever its base is.
                let platform =
                    (self.target_platform != self.build_platform).then(|| self.target_platform.clone());
                config = Some(state.into_image(&self.options.labels, platform));
            }
        }
        Some((stages, config?))
    }
}
