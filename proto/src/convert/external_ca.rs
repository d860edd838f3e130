//! Certificate authorities outside of the cluster.

use crate::{
    model::{
        ExternalCa, Problems,
        external_ca::EXTERNAL_CAS_MAX,
        field_path::{self as field, Field},
    },
    wire,
};

/// The option by which they are given.
const OPTION: Field = field::EXTERNAL_CA;
/// The longest address.
const URL_BYTES_MAX: usize = 2000;

impl From<&[ExternalCa]> for wire::ExternalCas {
    fn from(cas: &[ExternalCa]) -> Self {
        wire::ExternalCas { list: cas.iter().map(Into::into).collect() }
    }
}

impl From<&ExternalCa> for wire::ExternalCa {
    fn from(ca: &ExternalCa) -> Self {
        wire::ExternalCa { url: ca.url.clone(), root_pem: ca.root_pem.clone() }
    }
}

/// Reads them; all that is wrong is reported.
pub(super) fn read(cas: Vec<wire::ExternalCa>, problems: &mut Problems) -> Vec<ExternalCa> {
    if cas.len() > EXTERNAL_CAS_MAX {
        problems
            .add(OPTION, format!("too many external CAs ({}): the limit is {EXTERNAL_CAS_MAX}", cas.len()));
    }
    for ca in &cas {
        if let Err(why) = check_url(&ca.url) {
            problems.add(OPTION, format!("`{}` {why}: expected https://HOST[:PORT]/PATH", ca.url));
        }
    }
    cas.into_iter().map(|wire::ExternalCa { url, root_pem }| ExternalCa { url, root_pem }).collect()
}

fn check_url(url: &str) -> Result<(), &'static str> {
    let rest = url.strip_prefix("https://").ok_or("does not start with https://")?;
    let host = rest.split(['/', '?', '#']).next().unwrap_or_default();
    let is_plain = |byte: u8| byte.is_ascii_graphic();
    match () {
        () if host.is_empty() || host.starts_with(':') => Err("has no host"),
        () if host.contains('@') => {
            Err("contains credentials, but managers authenticate with their certificates")
        }
        () if !url.bytes().all(is_plain) || url.len() > URL_BYTES_MAX => Err("is not a valid URL"),
        () => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_addresses_at_which_the_answer_can_be_trusted_are_taken() {
        for good in ["https://ca", "https://10.0.0.1:8888/api/v1/cfssl/sign", "https://[fd00::1]:1/x?y=z"] {
            assert_eq!(check_url(good), Ok(()), "{good}");
        }
        let too_long = format!("https://ca/{}", "x".repeat(URL_BYTES_MAX));
        for bad in [
            "",
            "ca:8888",
            "http://ca/",
            "https:///x",
            "https://:1/",
            "https://a@b/",
            "https://a/ b",
            &too_long,
        ] {
            assert!(check_url(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn all_that_is_wrong_is_told() {
        let mut problems = Problems::default();
        let ca = |url: &str| wire::ExternalCa { url: url.into(), ..Default::default() };
        read(
            vec![ca("http://a"), ca("https://"), ca("https://a"), ca("https://b"), ca("https://c")],
            &mut problems,
        );
        assert_eq!(problems.0.len(), 3, "{problems}");
    }
}
