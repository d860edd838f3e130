//! Lets the Compose files of production run beside it, as the preview of a branch.

use compose::{At, model::Project};
use proto::model::HostPattern;

/// Replaces what only one stack can have: hosts, published ports, and the names of volumes, networks, secrets and configs.
pub(super) fn isolate(project: &mut Project, stack: &str) {
    let label = stack.replace(['_', '.'], "-").to_ascii_lowercase();
    for service in project.services.values_mut() {
        for port in &mut service.ports {
            (port.published, port.mode) = (None, None);
        }
        for route in &mut service.routes {
            // Production's certificate is not one for the new host.
            route.options.retain(|(key, _)| !matches!(key.as_str(), "tls-secret" | "tls-key-secret"));
            for (_, host) in route.options.iter_mut().filter(|(key, _)| key == "host") {
                host.value = own_host(&host.value, &label);
            }
        }
        for (key, rule) in service.labels.iter_mut().chain(&mut service.deploy.labels) {
            let key = key.to_ascii_lowercase();
            if key.starts_with("traefik.http.routers.") && key.ends_with(".rule") {
                rule.value = own_rule(&rule.value, &label);
            }
        }
    }
    let scope = |name: &mut Option<At<String>>, is_external: bool| _ = name.take_if(|_| !is_external);
    project.volumes.values_mut().for_each(|it| scope(&mut it.name, it.external));
    project.networks.values_mut().for_each(|it| scope(&mut it.name, it.external));
    project
        .secrets
        .values_mut()
        .chain(project.configs.values_mut())
        .for_each(|it| scope(&mut it.name, it.external));
}

/// Puts a label before a host, unless the files have already put it in.
fn own_host(host: &str, label: &str) -> String {
    match host.strip_prefix("*.") {
        None if host.split('.').any(|it| it.eq_ignore_ascii_case(label)) => host.to_owned(),
        parent => format!("{label}.{}", parent.unwrap_or(host)),
    }
}

/// Replaces the hosts in a rule of Traefik. Every second piece is a quoted string, and no path is a valid host.
fn own_rule(rule: &str, label: &str) -> String {
    let piece = |(index, piece): (usize, &str)| match piece.strip_suffix(['`', '"']) {
        Some(text) if index % 2 == 1 && text.parse::<HostPattern>().is_ok() => {
            own_host(text, label) + &piece[text.len()..]
        }
        _ => piece.to_owned(),
    };
    rule.split_inclusive(['`', '"']).enumerate().map(piece).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::convert::{stack_spec, testing::loaded};

    const SHOP: &str = r#"
services:
  web:
    image: app
    ports: ["127.0.0.1:8080:80", {target: 53, published: 53, mode: host}]
    volumes: ["data:/data", "shared:/shared"]
    x-routes: ["shop.test:80", "api.shop-fix.test:80", "shop-fixes.test:80"]
    labels: ["traefik.http.routers.a.rule=Host(`a.test`, \"b.test\") && PathPrefix(`/x`)"]
volumes: {data: {name: production}, shared: {external: true, name: media}}
"#;

    #[test]
    fn a_preview_claims_no_host_port_or_volume_of_production() {
        let (mut loaded, report) = loaded("f.yml", &[("f.yml", SHOP)]);
        isolate(&mut loaded.project, "shop-fix");
        let rule = loaded.project.services["web"].labels[0].1.value.clone();
        assert_eq!(rule, "Host(`shop-fix.a.test`, \"shop-fix.b.test\") && PathPrefix(`/x`)");
        let web = stack_spec(&loaded.project, "shop-fix", &report).services.remove(0).spec.unwrap();
        assert_eq!(report.errors(), []);
        let hosts = Vec::from_iter(web.routes.unwrap().list.into_iter().map(|it| it.host));
        assert_eq!(hosts, ["shop-fix.shop.test", "api.shop-fix.test", "shop-fix.shop-fixes.test"]);
        let ports = Vec::from_iter(web.ports.iter().map(|it| (it.published, it.host_ip.as_str())));
        assert_eq!(ports, [(0, "127.0.0.1"), (0, "")]);
        let volumes =
            Vec::from_iter(web.task.unwrap().container.unwrap().mounts.into_iter().map(|it| it.source));
        assert_eq!(volumes, ["shop-fix_data", "media"]);
    }
}
