//! Collects the inputs of a build for its [source key](build_core::source_key).

use crate::{solve::Solver, steps::Origin};
use build_core::{cache::Key, source_key, tree::FileDigest};
use proto::{image_reference::Parts, wire::named_build_context::Remote};
use std::sync::PoisonError;

impl Solver<'_> {
    /// Records files that a step reads. Those of stages and images follow from the plan, and may differ between runs.
    pub(crate) fn record_input(&self, origin: &Origin, path: &str, fingerprint: FileDigest) {
        let context = match origin {
            Origin::Client(name, _) => name.as_str(),
            Origin::Layers(snapshot) if self.is_stage_or_image(&snapshot.id) => return,
            Origin::Layers(_) => "",
        };
        let input = Key::new("input", "").and(context).and(path).and(fingerprint).finish();
        self.build.inputs.lock().unwrap_or_else(PoisonError::into_inner).insert(input);
    }

    fn is_stage_or_image(&self, snapshot: &str) -> bool {
        self.images.values().any(|image| image.snapshot.id == snapshot)
            || self.stages.iter().any(|stage| stage.borrow().as_ref().is_some_and(|it| it.id == snapshot))
    }

    /// Returns the source key. All stages must be complete.
    pub(crate) fn source_key(&self) -> String {
        let options = &self.build.job.options;
        let key = source_key::of_plan(self.plan, |request| {
            // The client identifies such a context, which may be the result of another build.
            let digest = Parts::split(&request.reference).digest;
            let contexts = options.contexts.iter().filter(|context| {
                matches!(&context.remote, Some(Remote::Image(image)) if digest.is_some() && Parts::split(image).digest == digest)
            });
            let name = contexts.map(|context| &context.name).min();
            name.or(self.images.get(request).map(|image| &image.snapshot.id)).cloned().unwrap_or_default()
        });
        let epoch = options.build_args.get("SOURCE_DATE_EPOCH").map_or("", String::as_str);
        let key = options.extra_hosts.iter().fold(key.and(epoch).and(&options.network), Key::and);
        let inputs = self.build.inputs.lock().unwrap_or_else(PoisonError::into_inner);
        inputs.iter().fold(key, Key::and).finish()
    }
}
