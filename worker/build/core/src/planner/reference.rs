//! Generates `docs/reference/dockerfile.md` from samples, each of which is planned and checked.

use super::tests::{build, options};
use crate::{
    dockerfile::{MAX_BYTES, MAX_INSTRUCTIONS, MAX_STAGES},
    planner::{MAX_PLAN_BYTES, MAX_VALUE_BYTES, check},
};
use proto::testing::{assert_generated, markdown_text};

const HEAD: &str = "# Dockerfile

<!-- Generated from tested samples by `SHOAL_WRITE=1 cargo test -p build-core reference`. Do not edit. -->

Shoal implements the Dockerfile language of BuildKit. `shoal build --check` reports a Dockerfile's problems without
building it. It reads no images, so it does not report undefined variables in a stage that is based on one.
";

/// A feature, a sample, and a part of its plan's `Debug` form. A sample without `FROM` gets one.
#[rustfmt::skip]
pub(super) const FEATURES: &[(&str, &str, &str)] = &[
    ("`# syntax=docker/dockerfile:TAG`, which is never pulled", "# syntax=docker/dockerfile:1\nFROM scratch", "Scratch"),
    ("`# escape=`", "# escape=`\nFROM scratch\nRUN a `\nb\\", r#"["/bin/sh", "-c", "a b\\"]"#),
    ("Continuation lines, with comments between them", "RUN a \\\n# c\n b", r#""a  b""#),
    ("A byte order mark and CRLF. A `RUN` heredoc then gets LF", "\u{feff}FROM scratch\r\nRUN <<E\r\na\r\nE\r\n", r#""a\n""#),
    ("`ARG` before `FROM`, and again in a stage", "ARG V=1\nFROM base:$V\nARG V\nRUN a", "RUN |1 V=1 /bin/sh -c a # buildkit"),
    ("`BUILDPLATFORM`, `TARGETPLATFORM` and their parts", "ARG TARGETARCH\nRUN a", "TARGETARCH=amd64"),
    ("`FROM --platform`", "FROM --platform=linux/aarch64 base", r#"reference: "base", platform: "linux/arm64""#),
    ("`${V:-X}`, `${V-X}`, `${V:+X}`, `${V+X}`, `${V:?X}`, `${V?X}`", "ARG E= S=s\nUSER ${E:-1}${E-2}${E:+3}${E+4}${S:?}${E?}", "USER 14s"),
    ("`${V#P}`, `${V##P}`, `${V%P}`, `${V%%P}`", "ARG V=a.b.c\nUSER ${V#*.}_${V##*.}_${V%.*}_${V%%.*}", "USER b.c_c_a.b_a"),
    ("`${V/P/X}`, `${V//P/X}`", "ARG V=a.b.c\nUSER ${V/./-}_${V//.?/+}", "USER a-b.c_a++"),
    ("`RUN` in the JSON form", r#"RUN ["a", "$b"]"#, r#"args: ["a", "$b"]"#),
    ("`RUN <<EOF`, `<<-EOF`", "RUN <<-E\n\ta\n\tE", r#""-c", "a\n"]"#),
    ("`RUN <<EOF` with a shebang", "RUN <<E\n#!/bin/a\nE", r#"Script { target: "/dev/pipes/E""#),
    ("`RUN COMMAND <<A <<B`", "RUN a <<A && b <<'B'\n1\nA\n2\nB", r#""a <<A && b <<'B'\n1\nA\n2\nB""#),
    ("`RUN --mount=type=bind`", "RUN --mount=src=a,target=/b,rw c", r#"Context(""), source: "/a", target: "/b", is_writable: true"#),
    ("`RUN --mount=type=cache`", "RUN --mount=type=cache,target=/c,sharing=locked a", r#"id: "/c", target: "/c", is_writable: true, sharing: Locked"#),
    ("`RUN --mount=type=tmpfs`", "RUN --mount=type=tmpfs,target=/t,size=1k a", "size_bytes: Some(1024)"),
    ("`RUN --mount=type=secret`, as a file", "RUN --mount=type=secret,id=s a", r#"Some("/run/secrets/s")"#),
    ("`RUN --mount=type=secret,env=NAME`", "RUN --mount=type=secret,id=s,env=S,required a", r#"target: None, env: Some("S"), is_required: true"#),
    ("`RUN --mount=type=ssh`", "RUN --mount=type=ssh a", r#"id: "default", target: "/run/buildkit/ssh_agent.0""#),
    ("`RUN --network`, `--security`", "RUN --network=none --security=insecure a", "network: None, is_insecure: true"),
    ("`COPY --from` an earlier stage or an image", "FROM scratch AS a\nFROM scratch\nCOPY --from=a b c", "from: Stage(0)"),
    ("`COPY --chown`, `--chmod`", "COPY --chown=a:b --chmod=u+x c d", r#"chown: Some("a:b"), chmod: Some("u+x")"#),
    ("`COPY --link`", "COPY --link a b", "is_linked: true"),
    ("`COPY --link --chown`, as an ordinary copy", "COPY --link --chown=a b c", "is_linked: false"),
    ("`COPY --parents`, `--exclude`", "COPY --parents --exclude=*.md a b", r#"keeps_parents: true, excludes: ["*.md"]"#),
    ("`COPY <<EOF`, which expands variables", "ARG V=1\nCOPY <<E /a\n'$V'\nE", "content: [39, 49, 39, 10]"),
    ("`COPY <<\"EOF\"`, which does not", "COPY <<\"E\" /a\n$V\nE", "content: [36, 86, 10]"),
    ("`ADD` of an archive", "ADD a.tar /", r#"pattern: "a.tar", unpack: true"#),
    ("`ADD` of a URL, with `--checksum` and `--unpack`", "ADD --unpack https://h/a /", r#"url: "https://h/a", checksum: None, unpack: true"#),
    ("`ADD` of a Git repository, with `--checksum` and `--keep-git-dir`", "ADD --checksum=ab12 --keep-git-dir https://h/a.git#v1 /", r#"checksum: Some("ab12"), keeps_git_dir: true"#),
    ("`WORKDIR`", "WORKDIR /a\nWORKDIR b/../c\nCOPY d .", r#"destination: "/a/c/""#),
    ("`ENV`", "ENV A=1\nENV A=2 B=\"$A x\"", "ENV A=2 B=1 x"),
    ("`LABEL`", "LABEL \"a b\"=c", r#""a b": String("c")"#),
    ("`MAINTAINER`", "MAINTAINER me", r#""author": String("me")"#),
    ("`CMD`, `ENTRYPOINT`, `SHELL`", "SHELL [\"s\"]\nENTRYPOINT a b", r#"[String("s"), String("a b")]"#),
    ("`EXPOSE`, also of ranges", "EXPOSE 80 7-8/udp", "EXPOSE [80/tcp 7/udp 8/udp]"),
    ("`HEALTHCHECK`", "HEALTHCHECK --interval=90s CMD a", "{Test:[CMD-SHELL a] Interval:1m30s Timeout:0s"),
    ("`STOPSIGNAL`", "STOPSIGNAL SIGQUIT", r#""StopSignal": String("SIGQUIT")"#),
    ("`USER`", "USER a:b\nRUN c", r#"user: "a:b""#),
    ("`VOLUME`", "VOLUME [\"/a\", \"/b\"]", "VOLUME [/a /b]"),
    ("`ONBUILD`", "FROM scratch AS a\nONBUILD RUN <<E\nb\nE\nFROM a", "ONBUILD RUN <<E (b)"),
];

/// A rejected feature with its alternative, a sample, and a part of the error.
#[rustfmt::skip]
const REJECTED: &[(&str, &str, &str)] = &[
    ("Other frontends in `# syntax=`. Build with BuildKit, and load the image", "# syntax=a/b\nFROM a", "cannot run the frontend"),
    ("`RUN --device`", "RUN --device=a b", "cannot use devices"),
    ("`submodules=false` in a Git URL", "ADD https://h/a.git?submodules=false /", "cannot skip the submodules"),
    ("A variable in `--from`, as in BuildKit. Name a stage instead", "COPY --from=$A b c", "cannot expand variables"),
    ("`--from` a later stage, as in BuildKit. Move it up", "FROM a AS one\nCOPY --from=b c d\nFROM a AS b\nFROM one", "comes after"),
];

/// A rule, what it reports, and a sample that violates it.
#[rustfmt::skip]
const CHECKS: &[(&str, &str, &str)] = &[
    ("ConsistentInstructionCasing", "Instructions in mixed case", "RUN a\nrun b"),
    ("DuplicateStageName", "Two stages with one name", "FROM a AS b\nFROM a AS b"),
    ("ExposeInvalidFormat", "A host address or port in `EXPOSE`", "EXPOSE 80:80"),
    ("ExposeProtoCasing", "A protocol in uppercase", "EXPOSE 80/TCP"),
    ("FromAsCasing", "`FROM` and `AS` in different case", "FROM a as b"),
    ("FromPlatformFlagConstDisallowed", "A constant in `FROM --platform`", "FROM --platform=linux/amd64 a"),
    ("InvalidBaseImagePlatform", "A base image for another platform", "FROM --platform=linux/arm64 a"),
    ("JSONArgsRecommended", "`CMD` or `ENTRYPOINT` in the shell form", "CMD a"),
    ("LegacyKeyValueFormat", "`ENV` or `LABEL` without `=`", "ENV A b"),
    ("MaintainerDeprecated", "`MAINTAINER`", "MAINTAINER a"),
    ("MultipleInstructionsDisallowed", "An overridden `CMD`, `ENTRYPOINT` or `HEALTHCHECK`", "CMD []\nCMD []"),
    ("NoEmptyContinuation", "An empty line in a continued instruction", "RUN a \\\n\n b"),
    ("RedundantTargetPlatform", "`FROM --platform=$TARGETPLATFORM`", "FROM --platform=$TARGETPLATFORM a"),
    ("ReservedStageName", "A stage named `context` or `scratch`", "FROM a AS context"),
    ("SecretsUsedInArgOrEnv", "A variable whose name suggests credentials", "ARG API_TOKEN"),
    ("StageNameCasing", "A stage name with uppercase letters", "FROM a AS B"),
    ("UndefinedArgInFrom", "An undeclared argument in `FROM`", "FROM a$B"),
    ("UndefinedVar", "An undefined variable", "USER a$B"),
    ("WorkdirRelativePath", "A relative first `WORKDIR`", "WORKDIR a"),
];

pub(super) fn complete(sample: &str) -> String {
    if sample.contains("FROM") { sample.to_owned() } else { format!("FROM scratch\n{sample}") }
}

#[test]
fn the_reference_lists_what_the_planner_does() {
    let mut page = format!("{HEAD}\n## Supported\n\n| Feature |\n| --- |\n");
    for (feature, sample, expected) in FEATURES {
        let plan = format!("{:?}", build(&complete(sample), &options()).expect(feature));
        assert!(plan.contains(expected), "{feature}: {plan}");
        page += &format!("| {} |\n", markdown_text(feature));
    }
    page += "\n## Rejected\n\n| Feature |\n| --- |\n";
    for (feature, sample, expected) in REJECTED {
        let errors = build(&complete(sample), &options()).expect_err(feature);
        assert!(errors[0].message.contains(expected), "{feature}: {errors:?}");
        page += &format!("| {} |\n", markdown_text(feature));
    }
    page += "\n## Build checks\n\nA violation is a warning. The directive `# check=skip=RULE,...;error=true` turns off \
             rules, or `all`, and makes the other\nviolations fail the build.\n\n| Rule | Reports |\n| --- | --- |\n";
    for (rule, description, sample) in CHECKS {
        let is_reported = |directive: &str| {
            let plan = build(&format!("{directive}{}", complete(sample)), &options()).expect(rule);
            plan.warnings.iter().any(|warning| warning.message.starts_with(&format!("{rule}: ")))
        };
        assert!(is_reported("") && !is_reported(&format!("# check=skip={rule}\n")), "{rule}");
        page += &format!("| `{rule}` | {} |\n", markdown_text(description));
    }
    page += &format!(
        "\n## Limits\n\n| Object | Limit |\n| --- | --- |\n| Dockerfile | {} MiB |\n| Stages | {MAX_STAGES} |\n\
         | Instructions, with `ONBUILD` triggers | {MAX_INSTRUCTIONS} |\n| One expanded value | {} MiB |\n\
         | All expanded values, environments and configs | {} MiB |\n",
        MAX_BYTES >> 20,
        MAX_VALUE_BYTES >> 20,
        MAX_PLAN_BYTES >> 20
    );
    assert_generated("docs/reference/dockerfile.md", &page);
}

#[test]
fn a_check_accepts_every_supported_feature() {
    for (feature, sample, _) in FEATURES {
        assert_eq!(check(complete(sample).as_bytes(), &options()).errors, [], "{feature}");
    }
}
