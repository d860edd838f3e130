//! The secrets and configs that a stack makes. What they hold comes beside the spec, which is shown and kept.

use crate::{
    model::{
        Content, PayloadSpec, Problems, StackSpec,
        stack::{STACK_LABEL, stack_of},
    },
    wire::{self, ErrorObject},
};
use prost::Message;
use std::collections::BTreeSet;

/// What managers accept in one message, and so the most that a stack has together with all contents.
pub const REQUEST_BYTES_MAX: usize = 4 << 20;

fn subject(spec: &PayloadSpec) -> ErrorObject {
    ErrorObject::new(spec.kind, &spec.name)
}

/// Reads what people say of a stack's secrets and configs.
pub(super) fn specs(wires: Vec<wire::PayloadSpec>, problems: &mut Problems) -> Vec<PayloadSpec> {
    let spec = |wire: wire::PayloadSpec| {
        let kind = if wire.kind() == wire::PayloadKind::Config { "config" } else { "secret" };
        let subject = ErrorObject::new(kind, &wire.name);
        problems.take_within(&subject, PayloadSpec::try_from(wire))
    };
    wires.into_iter().filter_map(spec).collect()
}

/// Notes secrets and configs that do not go together, or are not marked as the stack's.
pub(super) fn check(spec: &StackSpec, problems: &mut Problems) {
    let mut names = BTreeSet::new();
    for payload in &spec.payloads {
        if !names.insert((payload.kind, &payload.name)) {
            let message = format!("duplicate {} name: rename one of them", payload.kind);
            problems.add(&subject(payload), message);
        }
        if stack_of(&payload.labels) != Some(spec.name.as_str()) {
            problems.add(&subject(payload), format!("label {STACK_LABEL} must be `{}`", spec.name));
        }
    }
}

/// Reads what the secrets and configs of a stack hold, in their order.
pub fn stack_contents(spec: &StackSpec, wires: Vec<wire::Content>) -> Result<Vec<Content>, Problems> {
    let mut problems = Problems::default();
    if wires.len() != spec.payloads.len() {
        let (given, wanted) = (wires.len(), spec.payloads.len());
        problems.add("contents", format!("got {given} for {wanted} secrets and configs: send one for each"));
        return Err(problems);
    }
    let read = |(payload, wire): (&PayloadSpec, wire::Content)| {
        problems.take_within(&subject(payload), payload.content(Some(wire)))
    };
    let contents = spec.payloads.iter().zip(wires).filter_map(read).collect();
    problems.finish(contents)
}

/// Refuses a stack that does not fit into one message, and so not into one change.
pub fn check_stack_size(request: &wire::ApplyStackRequest) -> Result<(), Problems> {
    let mut problems = Problems::default();
    let bytes = request.encoded_len();
    if bytes > REQUEST_BYTES_MAX {
        let message = format!(
            "the stack exceeds the limit of {} KiB per deployment: it has {} KiB including secrets and configs; {}",
            REQUEST_BYTES_MAX >> 10,
            bytes.div_ceil(1 << 10),
            size_remedy(request, bytes - REQUEST_BYTES_MAX),
        );
        problems.add("STACK", message);
    }
    problems.finish(())
}

/// Suggests how to remove `excess` bytes. External secrets and configs only help if the rest of the stack fits.
fn size_remedy(request: &wire::ApplyStackRequest, excess: usize) -> String {
    let contents: usize = request.contents.iter().map(|content| content.data.len()).sum();
    let payloads = request.spec.iter().flat_map(|spec| &spec.payloads).zip(&request.contents);
    if let Some((spec, content)) = payloads.max_by_key(|(_, content)| content.data.len())
        && contents >= excess
    {
        let kind = if spec.kind() == wire::PayloadKind::Config { "config" } else { "secret" };
        return format!(
            "the largest is {}, with {} KiB; create some of them separately with `shoal {kind} create` and set \
             external: true",
            spec.name,
            content.data.len() >> 10,
        );
    }
    let services = request.spec.iter().flat_map(|spec| &spec.services).filter_map(|one| one.spec.as_ref());
    let largest = services.max_by_key(|spec| spec.encoded_len()).map_or_else(String::new, |spec| {
        format!("the largest service is {}, with {} KiB; ", spec.name, spec.encoded_len() >> 10)
    });
    format!("{largest}split the stack, or shorten the services' environment, labels and commands")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{model::PayloadKind, testing};

    fn payload(kind: PayloadKind, name: &str, stack: &str) -> wire::PayloadSpec {
        wire::PayloadSpec {
            kind: wire::PayloadKind::from(kind).into(),
            name: name.into(),
            labels: [(STACK_LABEL.to_owned(), stack.to_owned())].into(),
            ..Default::default()
        }
    }

    fn spec(payloads: Vec<wire::PayloadSpec>) -> Result<StackSpec, String> {
        let mut spec = wire::StackSpec::from(&testing::sample(testing::stack_spec()));
        for labels in spec.services.iter_mut().flat_map(|one| one.spec.as_mut()).map(|spec| &mut spec.labels)
        {
            labels.insert(STACK_LABEL.into(), "shop".into());
        }
        let spec = wire::StackSpec { name: "shop".into(), networks: vec![], payloads, ..spec };
        StackSpec::try_from(spec).map_err(|problems| problems.to_string())
    }

    #[test]
    fn everything_that_is_wrong_with_secrets_is_told_with_their_names() {
        use PayloadKind::{Config, Secret};
        let good = vec![payload(Secret, "shop_key", "shop"), payload(Config, "shop_key", "shop")];
        assert_eq!(spec(good.clone()).map(|spec| spec.payloads.len()), Ok(2));
        let wrong =
            [&good[..], &[payload(Config, "shop_key", "other"), payload(Secret, "a b", "shop")]].concat();
        let refused = spec(wrong).unwrap_err();
        let lines: Vec<&str> = refused.lines().collect();
        assert!(lines[0].starts_with("secret a b: NAME: `a b` is not a valid name"), "{refused}");
        assert_eq!(
            lines[1..],
            [
                "config shop_key: duplicate config name: rename one of them",
                "config shop_key: label com.docker.stack.namespace must be `shop`"
            ]
        );
    }

    #[test]
    fn contents_are_read_in_order_and_never_shown() {
        use PayloadKind::{Config, Secret};
        let spec =
            spec(vec![payload(Secret, "shop_key", "shop"), payload(Config, "shop_site", "shop")]).unwrap();
        let content = |text: &str| wire::Content { data: text.into() };
        let read = stack_contents(&spec, vec![content("hunter2"), content("b")]).unwrap();
        assert_eq!(read.iter().map(Content::bytes).collect::<Vec<_>>(), [&b"hunter2"[..], b"b"]);
        let refused = stack_contents(&spec, vec![content("hunter2"), content("")]).unwrap_err().to_string();
        assert!(refused.starts_with("config shop_site: FILE: content is empty"), "{refused}");
        let refused = stack_contents(&spec, vec![content("hunter2")]).unwrap_err().to_string();
        assert_eq!(refused, "contents: got 1 for 2 secrets and configs: send one for each");
    }

    #[test]
    fn a_stack_that_is_too_large_for_one_change_is_refused_with_what_to_do() {
        let names = ["shop_a", "shop_b", "shop_c", "shop_d", "shop_e"];
        let payloads = names.map(|name| payload(PayloadKind::Config, name, "shop")).to_vec();
        let request = |kib: [usize; 5]| wire::ApplyStackRequest {
            spec: Some(wire::StackSpec { payloads: payloads.clone(), ..Default::default() }),
            contents: kib.map(|kib| wire::Content { data: vec![0; kib << 10] }).to_vec(),
            ..Default::default()
        };
        assert!(check_stack_size(&request([900, 900, 900, 900, 400])).is_ok());
        let refused = check_stack_size(&request([900, 900, 950, 900, 900])).unwrap_err().to_string();
        let expected = "STACK: the stack exceeds the limit of 4096 KiB per deployment: it has 4551 KiB including \
             secrets and configs; the largest is shop_c, with 950 KiB; create some";
        assert!(refused.starts_with(expected), "{refused}");
    }

    #[test]
    fn the_remedy_for_an_oversized_stack_names_its_cause() {
        let error = |secret_kib: usize, label_kib: usize| {
            let labels = [("a".to_owned(), "x".repeat(label_kib << 10))].into();
            let spec = Some(wire::ServiceSpec { name: "shop_web".into(), labels, ..Default::default() });
            let request = wire::ApplyStackRequest {
                spec: Some(wire::StackSpec {
                    services: vec![wire::StackService { spec, ..Default::default() }],
                    payloads: vec![payload(PayloadKind::Secret, "shop_key", "shop")],
                    ..Default::default()
                }),
                contents: vec![wire::Content { data: vec![0; secret_kib << 10] }],
                ..Default::default()
            };
            check_stack_size(&request).unwrap_err().to_string()
        };
        assert!(error(400, 4000).contains("`shoal secret create`"));
        assert!(error(1, 4200).contains("the largest service is shop_web, with 4200 KiB; split the stack"));
    }
}
