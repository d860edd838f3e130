//! Option values that only standalone containers have.

use super::{number, publish};
use docker_core::words::protocol;
use proto::wire::{ContainerRestartPolicy, DeviceWeight, PortRange, container_restart_policy::Condition};

/// The CDI kind that `--gpus` selects.
const GPU_KIND: &str = "nvidia.com/gpu";
/// The largest count that `--gpus` accepts.
const GPUS_MAX: u32 = 256;

/// Parses `--restart`: `no`, `always`, `unless-stopped` or `on-failure[:MAX-RETRIES]`.
pub fn restart_policy(text: &str) -> Result<ContainerRestartPolicy, String> {
    let (condition, max_retries) = match (text, text.split_once(':')) {
        ("no", _) => (Condition::No, 0),
        ("always", _) => (Condition::Always, 0),
        ("unless-stopped", _) => (Condition::UnlessStopped, 0),
        ("on-failure", _) => (Condition::OnFailure, 0),
        (_, Some(("on-failure", count))) => {
            (Condition::OnFailure, number::count(count).map_err(|error| error.to_string())?)
        }
        _ => {
            return Err(format!(
                "invalid restart policy `{}`: expected no, always, unless-stopped or on-failure[:MAX-RETRIES]",
                shown(text)
            ));
        }
    };
    Ok(ContainerRestartPolicy { condition: condition.into(), max_retries })
}

/// Parses a count, or -1 for no limit.
pub fn limit(text: &str) -> Result<i64, String> {
    let invalid =
        || format!("invalid limit `{}`: expected a non-negative integer, or -1 for no limit", shown(text));
    text.parse::<i64>().ok().filter(|limit| *limit >= -1).ok_or_else(invalid)
}

/// Parses `DEVICE:WEIGHT`. The device's path may contain colons.
pub fn device_weight(text: &str) -> Result<DeviceWeight, String> {
    let parsed = text.rsplit_once(':').and_then(|(path, weight)| {
        let weight = number::count(weight).ok().filter(|weight| (10..=1000).contains(weight))?;
        path.starts_with('/').then(|| DeviceWeight { path: path.to_owned(), weight })
    });
    parsed.ok_or_else(|| {
        format!(
            "invalid device weight `{}`: expected DEVICE:WEIGHT with a weight from 10 to 1000, such as /dev/sda:200",
            shown(text)
        )
    })
}

/// Expands `PORT[-PORT][/PROTOCOL]` to a `PORT/PROTOCOL` for each port.
pub fn exposed_ports(text: &str) -> Result<Vec<String>, String> {
    if text.contains([':', '=']) {
        return Err(format!(
            "invalid port `{}`: expected PORT[-PORT][/PROTOCOL], such as 53/udp",
            shown(text)
        ));
    }
    let ports = publish::parse(text).map_err(|error| error.to_string())?;
    Ok(ports.iter().map(|port| format!("{}/{}", port.target, protocol(port.protocol()))).collect())
}

/// Rewrites a `--publish` value that lets the node choose the host port, `0:80` or `8000-8010:80`, to one without a host
/// port. For a range, also returns the container port and the range. Other values are returned unchanged.
pub fn ephemeral_port(text: &str) -> (String, Option<(String, PortRange)>) {
    let rewritten = || {
        let (host, target) = text.rsplit_once(':')?;
        let (address, published) = host.split_at(host.rfind(':').map_or(0, |colon| colon + 1));
        let without_port = format!("{address}:{target}");
        if published == "0" {
            return Some((without_port, None));
        }
        let (first, last) = published.split_once('-')?;
        let (first, last) = (first.parse::<u16>().ok()?, last.parse::<u16>().ok()?);
        let [target]: [String; 1] = exposed_ports(target).ok()?.try_into().ok()?;
        let range = PortRange { first: first.into(), last: last.into() };
        (0 < first && first < last).then_some((without_port, Some((target, range))))
    };
    rewritten().unwrap_or_else(|| (text.to_owned(), None))
}

/// Converts `--gpus` to CDI device names.
pub fn gpus(text: &str) -> Result<Vec<String>, String> {
    // Docker requires quotes around a list of devices.
    let request = text.trim_matches('"');
    let count = request.strip_prefix("count=").unwrap_or(request);
    let names: Vec<String> = match (request.strip_prefix("device="), number::count(count)) {
        (Some(names), _) => names.split(',').map(str::to_owned).collect(),
        (None, Ok(count @ 1..=GPUS_MAX)) => (0..count).map(|index| index.to_string()).collect(),
        (None, _) if count == "all" => vec![count.to_owned()],
        (None, _) => Vec::new(),
    };
    if names.is_empty() || names.iter().any(|name| name.is_empty() || name.contains('=')) {
        return Err(format!(
            "invalid GPU request `{}`: expected all, a count, or device=NAME[,NAME...]",
            shown(text)
        ));
    }
    Ok(names.iter().map(|name| format!("{GPU_KIND}={name}")).collect())
}

fn shown(text: &str) -> String {
    text.chars().take(60).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse::text_tests::survives;
    use proptest::prelude::*;
    use proto::testing::near;

    #[test]
    fn only_on_failure_takes_a_retry_count() {
        let parsed = |text| restart_policy(text).map(|policy| (policy.condition(), policy.max_retries));
        assert_eq!(parsed("unless-stopped"), Ok((Condition::UnlessStopped, 0)));
        assert_eq!(parsed("on-failure:3"), Ok((Condition::OnFailure, 3)));
        for invalid in ["always:3", "on-failure:", "on-failure:-1", "any", ""] {
            assert!(parsed(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn a_range_exposes_each_port() {
        assert_eq!(exposed_ports("53-54/udp").unwrap(), ["53/udp", "54/udp"]);
        assert_eq!(exposed_ports("80").unwrap(), ["80/tcp"]);
        assert!(exposed_ports("8080:80").is_err());
    }

    #[test]
    fn a_host_range_for_one_port_lets_the_node_choose() {
        let range = ("53/udp".to_owned(), PortRange { first: 8000, last: 8010 });
        assert_eq!(
            ephemeral_port("[fd00::5]:8000-8010:53/udp"),
            ("[fd00::5]::53/udp".to_owned(), Some(range))
        );
        assert_eq!(ephemeral_port("0:80"), (":80".to_owned(), None));
        for text in ["80", "8080:80", "8080-8081:80-81", "9-8:80", "target=80"] {
            assert_eq!(ephemeral_port(text), (text.to_owned(), None));
        }
    }

    #[test]
    fn gpus_become_cdi_devices() {
        assert_eq!(gpus("all").unwrap(), ["nvidia.com/gpu=all"]);
        assert_eq!(gpus("2").unwrap(), ["nvidia.com/gpu=0", "nvidia.com/gpu=1"]);
        assert_eq!(gpus("\"device=1,3\"").unwrap(), ["nvidia.com/gpu=1", "nvidia.com/gpu=3"]);
        for invalid in ["0", "device=", "device=0,capabilities=utility", "many"] {
            assert!(gpus(invalid).is_err(), "{invalid}");
        }
    }

    proptest! {
        #[test]
        fn any_standalone_option_is_survived(
            text in near(&["on-failure:3", "always", "-1", "50000", "/dev/sda:200", "53-54/udp", "1-9:80", "device=0,1"])
        ) {
            survives(&text, limit, ToString::to_string)?;
            survives(&text, device_weight, |device| format!("{}:{}", device.path, device.weight))?;
            let _ = (restart_policy(&text), exposed_ports(&text), ephemeral_port(&text), gpus(&text));
        }
    }
}
