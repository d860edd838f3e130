//! `port`.

use super::{all, find};
use crate::{args::container::PortArgs, commands::Session, error::CliError, parse::standalone};
use docker_core::container::ports::Port;
use proto::model::Problems;
use tonic::Status;

/// Lists the published ports of a container.
pub async fn run(session: &Session, args: PortArgs) -> Result<(), CliError> {
    let wanted = args.port.as_deref().map(standalone::exposed_ports).transpose();
    let wanted = wanted.map_err(|error| Problems::one("PORT", error))?;
    let containers = all(&session.client().await?).await?;
    let lines = lines(find(&containers, &args.container)?.ports(), wanted.as_deref());
    if let Some(port) = args.port.filter(|_| lines.is_empty()) {
        let message =
            format!("port {port} of container {0} is not published: see 'shoal port {0}'", args.container);
        return Err(CliError::node(Status::not_found(message)));
    }
    Ok(session.printer.data(lines.concat())?)
}

/// Formats each binding, or only the addresses of the `wanted` ports.
fn lines(mut ports: Vec<Port>, wanted: Option<&[String]>) -> Vec<String> {
    ports.sort_by_key(|port| (port.private, port.protocol, port.ip.contains(':')));
    let line = |port: &Port| {
        let name = format!("{}/{}", port.private, port.protocol);
        let host = if port.ip.contains(':') { format!("[{}]", port.ip) } else { port.ip.clone() };
        let address = format!("{host}:{}\n", port.public?);
        match wanted {
            Some(wanted) => wanted.contains(&name).then_some(address),
            None => Some(format!("{name} -> {address}")),
        }
    };
    ports.iter().filter_map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn published_ports_are_listed_in_dockers_format() {
        let port = |ip: &str, private, public| Port { ip: ip.into(), private, public, protocol: "tcp" };
        let ports = || vec![port("::", 80, Some(8080)), port("", 22, None), port("0.0.0.0", 80, Some(8080))];
        assert_eq!(lines(ports(), None).concat(), "80/tcp -> 0.0.0.0:8080\n80/tcp -> [::]:8080\n");
        assert_eq!(lines(ports(), Some(&["80/tcp".to_owned()][..])).concat(), "0.0.0.0:8080\n[::]:8080\n");
        assert!(lines(ports(), Some(&["22/tcp".to_owned()][..])).is_empty());
    }
}
