//! Tests of planning beyond the samples of the reference.

use super::{
    Planned, check, plan,
    reference::{FEATURES, complete},
};
use crate::{
    diagnostic::Diagnostic,
    dockerfile::{MAX_BYTES, MAX_INSTRUCTIONS, MAX_STAGES, parse},
    plan::{Operation, Options, Plan, Source},
};
use proptest::{prelude::*, test_runner::RngSeed};
use proto::testing::damaged;
use serde_json::json;
use std::collections::BTreeMap;

pub(super) fn options() -> Options {
    Options {
        build_platform: "linux/amd64".into(),
        target_platform: "linux/amd64".into(),
        ..Options::default()
    }
}

/// Plans to the end. Every image has the same config, except that `triggers` has an `ONBUILD` trigger.
pub(super) fn build(text: &str, options: &Options) -> Result<Plan, Vec<Diagnostic>> {
    let (file, mut images) = (parse(text.as_bytes())?, BTreeMap::new());
    loop {
        let requests = match plan(&file, options, &images)? {
            Planned::Ready(plan) => return Ok(plan),
            Planned::Needs(requests) => requests,
        };
        for request in requests {
            let mut image = json!({"os": "linux", "architecture": "amd64", "created": "x", "rootfs": {},
                "config": {"Env": ["PATH=/bin", "PORT=80"], "Cmd": ["sh"]}});
            if request.reference == "triggers" {
                image["config"]["OnBuild"] = json!(["COPY --from=tools a b"]);
            }
            assert!(images.insert(request, image.as_object().unwrap().clone()).is_none());
        }
    }
}

fn errors(text: &str) -> Vec<String> {
    check(text.as_bytes(), &options()).errors.iter().map(|error| error.render("F")).collect()
}

#[test]
fn all_errors_come_at_once_with_positions() {
    assert_eq!(
        errors("FROM scratch\nRNU a\nCOPY \\\n  --chwon=a b c\nUSER ${A:?set it}\n"),
        [
            "F:2:1: unknown instruction `RNU`: did you mean `RUN`?",
            "F:4:3: COPY has no flag `--chwon`: did you mean `--chown`?",
            "F:5:6: `A` is required: set it",
        ]
    );
}

#[test]
fn a_check_does_not_guess_the_base_images_variables() {
    let text = "FROM base\nENV P=${PORT:?}\nEXPOSE $PORT/udp";
    assert!(errors(text).is_empty());
    assert_eq!(build(text, &options()).unwrap().config["config"]["ExposedPorts"], json!({"80/udp": {}}));
}

#[test]
fn only_needed_stages_are_planned_including_those_of_triggers() {
    let text = "FROM a AS unused\nUSER ${X:?}\nFROM a AS tools\nFROM triggers AS app\nFROM a";
    let target = |name: &str| Options { target: Some(name.into()), ..options() };
    let plan = build(text, &target("app")).unwrap();
    assert_eq!(plan.stages.iter().map(|stage| &stage.name).collect::<Vec<_>>(), ["tools", "app"]);
    let operation = &plan.stages[1].steps[0].operation;
    assert!(matches!(operation, Some(Operation::Copy(copy)) if copy.from == Source::Stage(0)));
    assert!(plan.config["config"].get("OnBuild").is_none());
    assert!(errors(text).is_empty());
    assert!(build(text, &target("tols")).unwrap_err()[0].message.ends_with("did you mean `tools`?"));
}

#[test]
fn a_mount_defaults_to_the_working_directory_and_a_cache_has_its_namespace() {
    let build_args = [("BUILDKIT_CACHE_MOUNT_NS".to_owned(), "ci".to_owned())].into();
    let plan =
        build("FROM a\nWORKDIR /src\nRUN --mount=type=cache,id=c b", &Options { build_args, ..options() })
            .unwrap();
    let run = format!("{:?}", plan.stages[0].steps[1].operation);
    assert!(run.contains(r#"id: "ci/c", target: "/src""#), "{run}");
    assert!(plan.warnings.is_empty());
    let rejected = build("FROM scratch\nRUN --mount=type=bind b", &options()).unwrap_err();
    assert!(rejected[0].message.starts_with("cannot mount over `/`"));
}

#[test]
fn contexts_override_stages_and_images() {
    let contexts = [("src".to_owned(), None), ("base".to_owned(), Some("other:2".to_owned()))].into();
    let text = "FROM a AS src\nRUN b\nFROM docker.io/library/base:latest\nCOPY --from=src c d";
    let plan = build(text, &Options { contexts, ..options() }).unwrap();
    assert_eq!((&plan.stages[0].base, plan.stages[0].steps.len()), (&Source::Context("src".into()), 0));
    assert!(matches!(&plan.stages[1].base, Source::Image(image) if image.reference == "other:2"));
}

#[test]
fn an_entrypoint_drops_only_an_inherited_command() {
    let config = |text| build(text, &options()).unwrap().config;
    let expected = json!({"os": "linux", "architecture": "amd64",
        "config": {"Env": ["PATH=/bin", "PORT=80"], "Entrypoint": ["e"]}});
    assert_eq!(Some(&config("FROM a\nENTRYPOINT [\"e\"]")), expected.as_object());
    assert_eq!(config("FROM a\nCMD [\"c\"]\nENTRYPOINT [\"e\"]")["config"]["Cmd"], json!(["c"]));
}

#[test]
fn proxies_and_url_credentials_stay_out_of_the_history() {
    let build_args =
        [("http_proxy".to_owned(), "p".to_owned()), ("VERSON".to_owned(), "1".to_owned())].into();
    let text = "FROM a\nRUN b\nADD https://me:pw@h/f /\nARG VERSION";
    let plan = build(text, &Options { build_args, ..options() }).unwrap();
    let steps = &plan.stages[0].steps;
    assert_eq!(steps[0].created_by, "RUN /bin/sh -c b # buildkit");
    assert!(
        matches!(&steps[0].operation, Some(Operation::Run(run)) if run.proxy_env == ["HTTP_PROXY=p", "http_proxy=p"])
    );
    assert_eq!(steps[1].created_by, "ADD https://xxxxx@h/f / # buildkit");
    assert_eq!(steps[1].title, "ADD https://xxxxx@h/f /");
    assert_eq!(plan.warnings[0].message, "the build argument `VERSON` is not used: did you mean `VERSION`?");
}

#[test]
fn invalid_input_names_its_cause() {
    let doubled = format!("FROM a\nENV A=x\n{}", "ENV A=$A$A\n".repeat(21));
    let copied = format!("FROM a\nENV A=x\n{}{}", "ENV A=$A$A\n".repeat(20), "RUN a\n".repeat(100));
    for (text, expected) in [
        (" ".repeat(MAX_BYTES + 1), "larger than 1 MiB"),
        ("FROM a\n".repeat(MAX_STAGES + 1), "500 stages"),
        ("ARG a\n".repeat(MAX_INSTRUCTIONS + 1), "10000 instructions"),
        (doubled, "value is larger than 1 MiB"),
        (copied, "larger than 64 MiB"),
        (format!("FROM a\nUSER {}", "${A:-".repeat(1000)), "nested more than 32"),
        ("F\0R\0".into(), "UTF-16"),
        ("FROM a\rRUN b\r".into(), "end with CR"),
        ("FROM a\nRUN <<E\nb".into(), "unterminated heredoc"),
        ("FROM a AS b\nCOPY --from=b c d".into(), "depends on itself"),
        ("FROM a\nCOPY --chmod=99 c d".into(), "99"),
        ("FROM a\nEXPOSE 70000".into(), "invalid port"),
        ("FROM Upper".into(), "invalid image"),
        ("# check=error=true\nFROM a\nCMD b".into(), "build checks failed"),
    ] {
        let errors = errors(&text);
        assert!(errors.iter().any(|error| error.contains(expected)), "{expected}: {errors:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn damaged_dockerfiles_are_survived(
        bytes in damaged(FEATURES.iter().map(|(_, sample, _)| complete(sample).into_bytes()).collect()),
    ) {
        let report = check(&bytes, &options());
        for diagnostic in report.errors.iter().chain(&report.warnings) {
            prop_assert!(!diagnostic.message.contains(char::is_control));
        }
        match build(&String::from_utf8_lossy(&bytes), &options()) {
            Ok(plan) => prop_assert!(!plan.stages.is_empty()),
            Err(errors) => prop_assert!(!errors.is_empty()),
        }
    }

    #[test]
    fn modifiers_agree_with_string_functions(value in "[abé]{0,8}", part in "[abé]{1,2}") {
        let text = format!("FROM scratch\nARG V={value} P={part}\nLABEL a=${{V#*$P}} b=${{V%$P*}} c=${{V//$P/-}}");
        let expected = json!({
            "a": value.split_once(&part).map_or(value.as_str(), |(_, after)| after),
            "b": value.rsplit_once(&part).map_or(value.as_str(), |(before, _)| before),
            "c": value.replace(&part, "-"),
        });
        let plan = build(&text, &options()).unwrap();
        prop_assert_eq!(&plan.config["config"]["Labels"], &expected);
    }

    #[test]
    fn a_continuation_can_split_an_instruction_anywhere(at in 1usize..27, newline in "\r?\n") {
        let line = "ENV A=\"one two\" B=${C:-three}";
        let split = format!("FROM scratch\n{}\\{newline}# c{newline}{}", &line[..at], &line[at..]);
        prop_assert_eq!(build(&split, &options()), build(&complete(line), &options()));
    }
}
