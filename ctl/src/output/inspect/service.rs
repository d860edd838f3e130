//! A service in docker's JSON.

use crate::output::{fixtures, json, template};
use docker_core::service::InspectedService;

#[test]
fn a_service_is_described_as_docker_describes_it() {
    let text = json::indented(&[InspectedService::from(fixtures::web())]).unwrap();
    assert_eq!(text, include_str!("service.golden.json"));
}

#[test]
fn the_endpoint_has_the_port_that_was_chosen_and_the_spec_what_was_asked_for() {
    let parse = |text: &str| crate::parse::publish::parse(text).unwrap();
    let mut service = fixtures::web();
    service.spec.as_mut().unwrap().ports = parse("target=80,host-ip=10.0.0.5,traffic=local-first");
    service.ports = parse("published=30000,target=80,host-ip=10.0.0.5,traffic=local-first");
    let value = json::template_value(&InspectedService::from(service)).unwrap();
    let source = "{{json .Spec.EndpointSpec.Ports}} {{json .Endpoint.Ports}}";
    let template = template::parse(source, template::Target::Object).unwrap();
    let port = |published: &str| {
        format!(
            r#"[{{"HostIP":"10.0.0.5","Protocol":"tcp","PublishMode":"ingress",{published}"TargetPort":80,"Traffic":"local-first"}}]"#
        )
    };
    assert_eq!(
        template::execute(&template, &value).unwrap(),
        format!("{} {}", port(""), port(r#""PublishedPort":30000,"#))
    );
}

#[test]
fn templates_see_dockers_fields() {
    let value = json::template_value(&InspectedService::from(fixtures::web())).unwrap();
    let source = "{{.Spec.Mode.Replicated.Replicas}} {{.Spec.TaskTemplate.ContainerSpec.Image}} {{.UpdateStatus.State}}";
    let template = template::parse(source, template::Target::Object).unwrap();
    assert_eq!(template::execute(&template, &value).unwrap(), "3 nginx:1.27 completed");
}

#[test]
fn templates_read_empty_fields_and_reject_typos() {
    let mut service = fixtures::web();
    service.rollout = None;
    service.spec.as_mut().unwrap().task.as_mut().unwrap().container = Some(Default::default());
    let service = InspectedService::from(service);
    let render = |source: &str| {
        let source = source.replace('@', ".Spec.TaskTemplate.ContainerSpec");
        template::render(&template::parse(&source, template::Target::Object).unwrap(), &service)
    };
    for (source, expected) in [
        ("{{json @.Env}} {{len @.Mounts}} <{{@.User}}>", "[] 0 <>"),
        ("{{with @}}{{range .Env}}x{{else}}none{{end}}{{end}}", "none"),
        ("{{json .UpdateStatus}}", "null"),
        ("{{if .UpdateStatus}}{{.UpdateStatus.State}}{{end}}", ""),
        ("{{if ne .UpdateStatus nil}}{{.UpdateStatus.State}}{{end}}", ""),
    ] {
        assert_eq!(render(source).unwrap(), expected, "{source}");
    }
    assert!(!render("{{@.Env}} {{json @}}").unwrap().contains("Mounts"));
    assert!(render("{{@.Evn}}").unwrap_err().report().contains(" Env,"));
    for typo in ["{{.Spec.Env}}", "{{.UpdateStatus.Stat}}", "{{@.Env}} {{.Nope}}"] {
        assert!(render(typo).is_err(), "{typo}");
    }
}
