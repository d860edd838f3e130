use super::*;
use crate::convert::stack_spec;
use compose::{Files, Source};
use std::io;

/// Files that a test makes up.
struct Given<'a>(&'a [(&'a str, &'a str)]);

impl Files for Given<'_> {
    fn read(&self, path: &str) -> io::Result<Vec<u8>> {
        let found = self.0.iter().find(|(name, _)| path == format!("/project/{name}"));
        found.map(|(_, text)| text.as_bytes().to_vec()).ok_or_else(|| io::ErrorKind::NotFound.into())
    }
}

/// What the managers would be asked for.
struct Shop {
    spec: wire::StackSpec,
    contents: Vec<Content>,
    errors: Vec<String>,
    printed: String,
}

/// The stack `shop` of the first file.
fn shop(given: &[(&str, &str)]) -> Shop {
    let (files, report) = (Given(given), Report::default());
    let paths = [format!("/project/{}", given[0].0)];
    let variable = |name: &str| (name == "TOKEN").then(|| "from the caller".to_owned());
    let source = Source {
        paths: &paths,
        directory: None,
        env_files: &[],
        files: &files,
        variable: &variable,
        keeps_variables: false,
    };
    let loaded = compose::read(&source, &[], &report).expect("there is a tree");
    let spec = stack_spec(&loaded.project, "shop", &report);
    let read = |_, path: &str| files.read(path).map_err(|why| format!("cannot read {path}: {why}"));
    let contents = contents(&loaded.project, &spec.payloads, &loaded.values, &read, &report);
    assert!(!format!("{loaded:?}").contains("from the caller"));
    let errors = report.errors().iter().map(|error| error.to_string().replace("/project/", "")).collect();
    Shop { spec, contents, errors, printed: compose::yaml::to_text(&loaded.tree) }
}

#[test]
fn contents_come_from_files_variables_and_the_file_itself() {
    let file = r#"
services: {web: {image: x}}
secrets:
  key: {file: ./keys/key.pem, labels: [team=a]}
  there: {external: true}
  token: {environment: TOKEN, name: exactly}
configs:
  site: {content: "port ${PORT:-80}", template_driver: golang}
  more: {environment: MORE}
"#;
    let given = [("f.yml", file), ("keys/key.pem", "pem\n"), (".env", "MORE=from .env")];
    let Shop { spec, contents, errors, printed } = shop(&given);
    assert_eq!(errors, [""; 0]);
    let names: Vec<_> =
        spec.payloads.iter().map(|it| (it.kind(), it.name.as_str(), it.template_driver.as_str())).collect();
    let (secret, config) = (wire::PayloadKind::Secret, wire::PayloadKind::Config);
    assert_eq!(
        names,
        [
            (secret, "shop_key", ""),
            (secret, "exactly", ""),
            (config, "shop_more", ""),
            (config, "shop_site", "golang")
        ]
    );
    let labels = [("team", "a"), (NAMESPACE, "shop")].map(|(key, value)| (key.to_owned(), value.to_owned()));
    assert_eq!(spec.payloads[0].labels, labels.into());
    let texts: Vec<_> =
        contents.into_iter().map(|content| String::from_utf8(content.data).unwrap()).collect();
    assert_eq!(texts, ["pem\n", "from the caller", "from .env", "port 80"]);
    assert!(!printed.contains("from the caller") && !printed.contains("from .env"), "{printed}");
}

#[test]
fn an_included_project_has_its_own_variables() {
    let secret = "services: {db: {image: x}}\nsecrets: {inner: {environment: WORD}}";
    let file = "include: [sub/f.yml]\nservices: {web: {image: x}}\nsecrets: {outer: {environment: WORD}}";
    let given = [("f.yml", file), (".env", "WORD=outer"), ("sub/f.yml", secret), ("sub/.env", "WORD=inner")];
    let Shop { contents, errors, .. } = shop(&given);
    assert_eq!(errors, [""; 0]);
    // The variables around a project count more than its own file of them, as with docker.
    assert_eq!(contents.iter().map(|content| &content.data[..]).collect::<Vec<_>>(), [b"outer", b"outer"]);
    let given = [("f.yml", file), ("sub/f.yml", secret), ("sub/.env", "WORD=inner")];
    let Shop { contents, errors, .. } = shop(&given);
    assert_eq!(contents[0].data, b"inner");
    assert_eq!(
        errors,
        ["f.yml:3:32: secrets.outer.environment: variable WORD is not set: export it, or add it to .env"]
    );
}

#[test]
fn services_find_them_as_docker_has_it() {
    let file = r#"
services:
  web:
    image: x
    secrets:
      - key
      - there
      - {source: key, target: tls/own.pem, uid: "101", gid: 102, mode: 0440}
    configs:
      - site.conf
      - {source: site.conf, target: "/etc/a,b", mode: "0400"}
secrets: {key: {file: k}, there: {external: true}}
configs: {site.conf: {name: own-name, content: x}}
"#;
    let Shop { spec, errors, .. } = shop(&[("f.yml", file), ("k", "k")]);
    assert_eq!(errors, [""; 0]);
    let container = spec.services[0].spec.clone().unwrap().task.unwrap().container.unwrap();
    let used = |payload: &str, target: &str, uid, gid, mode| wire::PayloadUse {
        payload: payload.into(),
        target: target.into(),
        uid,
        gid,
        mode,
        ..Default::default()
    };
    let secrets = [
        used("shop_key", "key", 0, 0, None),
        used("there", "there", 0, 0, None),
        used("shop_key", "tls/own.pem", 101, 102, Some(0o440)),
    ];
    assert_eq!(container.secrets, secrets);
    let configs = [
        used("own-name", "site.conf", 0, 0, None),
        used("own-name", "/etc/a,b", u32::MAX, u32::MAX, Some(0o400)),
    ];
    assert_eq!(container.configs, configs);
}

#[test]
fn what_is_wrong_is_said_at_its_place_with_all_else() {
    let file = r#"
services:
  web:
    image: Nginx
    secrets: [{source: key, uid: www}, {source: token, target: ../x}]
    configs: [site, {source: empty, target: /site}]
secrets:
  key: {file: ./gone.pem}
  token: {environment: NOPE}
  said: {content: hunter2}
configs:
  site: {content: "a\n{{nope hunter2}}", template_driver: golang}
  empty: {file: empty}
  odd: {content: x, template_driver: jinja}
  "a b": {content: x}
"#;
    let Shop { errors, .. } = shop(&[("f.yml", file), ("empty", "")]);
    let begins = [
        "f.yml:4:12: services.web.image: image name `Nginx` is not valid",
        "f.yml:5:34: services.web.secrets[0].uid: invalid uid `www`: names cannot be resolved outside",
        "f.yml:5:49: services.web.secrets[1].source: target `../x` must be",
        "f.yml:6:30: services.web.configs[1].source: duplicate target `/site`",
        "f.yml:8:15: secrets.key.file: cannot read gone.pem: ",
        "f.yml:9:24: secrets.token.environment: variable NOPE is not set",
        "f.yml:10:19: secrets.said.content: inline content is not allowed for a secret",
        "f.yml:12:19: configs.site.content: line 2 has an unknown expression",
        "f.yml:13:17: configs.empty.file: the content is empty: a config must have at least one byte",
        "f.yml:14:38: configs.odd.template_driver: unknown template driver `jinja`: use golang",
        "f.yml:15:3: configs.a b: `shop_a b` is not a valid name",
    ];
    assert_eq!(errors.len(), begins.len(), "{errors:#?}");
    for (error, begin) in errors.iter().zip(begins) {
        assert!(error.starts_with(begin), "{error}\nis not {begin}");
    }
    assert!(!errors.concat().contains("hunter2"));

    let file = "services: {web: {image: x, secrets: [{source: key, target: ../x}], configs: [site, {source: other, target: /site}]}}\n\
                secrets: {key: {file: k}}\nconfigs: {site: {file: k}, other: {file: k}}";
    let Shop { errors, .. } = shop(&[("f.yml", file), ("k", "k")]);
    assert_eq!(errors.len(), 2, "{errors:#?}");
    assert!(
        errors[0].starts_with("f.yml:1:47: services.web.secrets[0].source: target `../x` must be"),
        "{errors:#?}"
    );
    assert!(
        errors[1].contains("services.web.configs")
            && errors[1].contains("duplicate target `/site` for `shop_other`"),
        "{errors:#?}"
    );
}
