use super::*;
use crate::convert::testing::{loaded, shop_of};

/// Returns the input for the service `web` of `f.yml`, and the errors.
fn input_of(files: &[(&str, &str)]) -> (BuildInput, Vec<String>) {
    let (loaded, report) = loaded("f.yml", files);
    let web = &loaded.project.services["web"];
    let input =
        input(web, web.build.as_ref().unwrap(), &loaded.project, "shop", Some(&loaded.values), &report);
    (input, report.errors().into_iter().map(|error| error.message).collect())
}

#[test]
fn every_key_reaches_the_build() {
    let file = "
services:
  base: {build: base}
  web:
    build:
      context: web
      dockerfile: ../docker/web.Dockerfile
      args: [A=1, FROM_ENV, UNSET]
      target: final
      labels: [tier=front]
      tags: [web:1]
      secrets: [token, {source: key, target: id}]
      ssh: [default, deploy=keys/id]
      additional_contexts: [docs=../docs, base=service:base, tools=docker-image://tools:1]
      network: host
      extra_hosts: ['db:10.0.0.1']
      shm_size: 1m
      ulimits: {nofile: {soft: 1, hard: 2}}
      no_cache: true
      no_cache_filter: deps
      pull: true
      platforms: [linux/arm64]
      privileged: true
secrets: {token: {environment: FROM_ENV}, key: {file: key.txt}}
";
    let (input, errors) = input_of(&[("f.yml", file), (".env", "FROM_ENV=2")]);
    assert_eq!(errors, [""; 0]);
    let expected = BuildOptions {
        target: "final".into(),
        build_args: [("A".into(), "1".into()), ("FROM_ENV".into(), "2".into())].into(),
        labels: [("tier".into(), "front".into())].into(),
        platform: "linux/arm64".into(),
        stack: "shop".into(),
        repository: "shoal.internal/shop/web".into(),
        on_cluster: true,
        no_cache: true,
        no_cache_stages: vec!["deps".into()],
        pull: true,
        network: "host".into(),
        extra_hosts: vec!["db:10.0.0.1".into()],
        shm_size_bytes: 1 << 20,
        ulimits: vec!["nofile=1:2".into()],
        entitlements: vec![HOST_NETWORK.into(), INSECURE.into()],
        ..Default::default()
    };
    assert_eq!(input.options, expected);
    assert_eq!(input.context, "/project/web");
    assert_eq!(input.dockerfile, DockerfileSource::Path("/project/docker/web.Dockerfile".into()));
    assert_eq!(
        input.contexts.values().collect::<Vec<_>>(),
        ["service:base", "/docs", "docker-image://tools:1"]
    );
    assert!(input.secrets["token"] == SecretSource::Value(b"2".to_vec()));
    assert!(input.secrets["id"] == SecretSource::File("/project/key.txt".into()));
    assert!(input.ssh["default"].is_empty() && input.ssh["deploy"] == [PathBuf::from("/project/keys/id")]);
    // A secret that only builds use is not stored in the cluster.
    assert_eq!(shop_of("f.yml", &[("f.yml", file)]).0.payloads, []);
}

#[test]
fn paths_start_at_the_file_that_has_them_and_urls_stay() {
    let other = ("sub/g.yml", "services: {web: {build: {context: src, args: {A: 1, B: 1}}}}");
    let extends = "services: {web: {extends: {file: sub/g.yml, service: web}, build: {args: [B=2]}}}";
    let (input, _) = input_of(&[("f.yml", extends), other]);
    assert_eq!(input.context, "/project/sub/src");
    assert_eq!([&input.options.build_args["A"], &input.options.build_args["B"]], ["1", "2"]);

    let inline = ("sub/g.yml", "services: {web: {build: {dockerfile_inline: FROM scratch}}}");
    let (input, _) = input_of(&[("f.yml", "include: [sub/g.yml]"), inline]);
    assert_eq!(input.context, "/project/sub");
    assert_eq!(input.dockerfile, DockerfileSource::Inline("FROM scratch".into()));

    for url in ["https://git.example/app.git#main:web", "git@git.example:app.git"] {
        let file = format!("services: {{web: {{build: {{context: '{url}', dockerfile: a/b}}}}}}");
        let (input, _) = input_of(&[("f.yml", &file)]);
        assert_eq!((input.context.as_str(), input.dockerfile), (url, DockerfileSource::Path("a/b".into())));
    }
}

#[test]
fn errors_in_a_build_do_not_block_a_service_that_has_an_image() {
    for (keys, error) in [
        ("dockerfile: a, dockerfile_inline: b", "conflicts with dockerfile"),
        ("traget: a", "did you mean target?"),
        ("network: back", "cannot join network `back`"),
        ("entitlements: [root]", "unknown entitlement `root`"),
        ("shm_size: big", "is not a size"),
        ("tags: [UPPER]", "is not valid"),
        ("secrets: [none]", "secret `none` is not defined"),
        ("secrets: [stored]", "cannot read secret `stored`"),
        ("additional_contexts: [a]", "a value is required"),
        ("additional_contexts: [a=service:none]", "service `none` is not defined"),
        ("additional_contexts: [a=service:web]", "form a cycle"),
    ] {
        let file = |image: &str| {
            format!(
                "services: {{web: {{{image}build: {{{keys}}}}}}}\nsecrets: {{stored: {{external: true}}}}"
            )
        };
        let errors = shop_of("f.yml", &[("f.yml", &file(""))]).1;
        assert!(
            matches!(&errors[..], [one] if one.starts_with("f.yml:1:") && one.contains(error)),
            "{errors:?}"
        );
        let with_image = file("image: app, ");
        assert_eq!(shop_of("f.yml", &[("f.yml", &with_image)]).1, [""; 0], "{keys}");
        assert!(input_of(&[("f.yml", &with_image)]).1.concat().contains(error), "{keys}");
    }
}

#[test]
fn only_a_second_platform_warns() {
    let file =
        "services: {web: {build: {cache_from: [a], sbom: true, platforms: [linux/amd64, linux/arm64]}}}";
    let (_, errors, warnings) = shop_of("f.yml", &[("f.yml", file)]);
    assert_eq!((errors.len(), warnings.len()), (0, 1), "{warnings:?}");
    assert_eq!(input_of(&[("f.yml", file)]).0.options.platform, "");
}

#[test]
fn every_name_gets_a_valid_repository_of_its_own() {
    let names = ["web", "Web", "_web", "web-", "w.-b", "_", "php7.4"];
    let repositories: BTreeSet<String> = names.iter().map(|name| repository(name, name)).collect();
    assert_eq!(repositories.len(), names.len());
    assert!(repositories.iter().all(|repository| check_image_reference(repository).is_ok()));
    assert_eq!(repository("shop", "A"), "shoal.internal/shop/a-c40bf6cc");
    assert!(is_built("shop", "shoal.internal/shop/web@sha256:a"));
    assert!(!is_built("shop", "shoal.internal/shop/web:1@sha256:a"));
}
