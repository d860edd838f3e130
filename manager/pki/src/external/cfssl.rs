//! The protocol of cfssl: a JSON document is posted that has the request and what the certificate is to say, and the answer
//! has the certificate.

use super::{Failure, connection};
use crate::{issue::Wanted, material::Material};
use http::{Request, StatusCode, header};
use http_body_util::{BodyExt, Full, Limited};
use hyper::{body::Bytes, client::conn::http1};
use hyper_util::rt::TokioIo;
use proto::model::ExternalCa;
use serde::{Deserialize, Serialize};

/// The longest answer that is read; a certificate has some 1,000 bytes.
const ANSWER_BYTES_MAX: usize = 64 << 10;
/// How much is repeated of what an authority says.
const WORDS_MAX: usize = 300;
/// The signing profile that is asked for when the key of a new root is to be signed. Where there is none of this name, cfssl
/// goes by its default, which signs no authorities.
const ROOT_PROFILE: &str = "root-rotation";

/// What is posted.
#[derive(Debug, Serialize)]
pub(super) struct SignRequest<'a> {
    certificate_request: &'a str,
    hosts: &'a [String],
    #[serde(skip_serializing_if = "Option::is_none")]
    subject: Option<Subject<'a>>,
    #[serde(skip_serializing_if = "str::is_empty")]
    profile: &'static str,
}

#[derive(Debug, Serialize)]
struct Subject<'a> {
    #[serde(rename = "CN")]
    common_name: &'a str,
    names: [Name<'a>; 1],
}

#[derive(Debug, Serialize)]
struct Name<'a> {
    #[serde(rename = "O")]
    organisation: &'a str,
    #[serde(rename = "OU")]
    unit: &'a str,
}

impl<'a> SignRequest<'a> {
    /// For the certificate of a node or a person.
    pub(super) fn for_holder(csr_pem: &'a str, wanted: &'a Wanted, names: &'a [String]) -> Self {
        let name = Name { organisation: &wanted.cluster, unit: &wanted.unit };
        let subject = Some(Subject { common_name: &wanted.holder, names: [name] });
        SignRequest { certificate_request: csr_pem, hosts: names, subject, profile: "" }
    }

    /// For the key of another root, which says itself what it is.
    pub(super) fn for_root(csr_pem: &'a str) -> Self {
        SignRequest { certificate_request: csr_pem, hosts: &[], subject: None, profile: ROOT_PROFILE }
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct CfsslResponse {
    success: bool,
    result: Option<Signed>,
    errors: Vec<Said>,
}

#[derive(Debug, Deserialize)]
struct Signed {
    certificate: String,
}

#[derive(Debug, Deserialize)]
struct Said {
    message: String,
}

/// Says why an authority that was reached has signed nothing.
#[derive(Debug, thiserror::Error)]
pub enum Refusal {
    /// It says no.
    #[error("refuses: {0}")]
    Refused(String),
    /// What answers does not speak the protocol.
    #[error(
        "returned {0}, which is not a cfssl response: check the URL path, which is /api/v1/cfssl/sign for \
         cfssl itself"
    )]
    Foreign(StatusCode),
    /// It says too much.
    #[error("returned more than {} KiB, which is not a CA response", ANSWER_BYTES_MAX >> 10)]
    TooLong,
}

/// Asks an authority; the certificate as it came.
pub(super) async fn ask(
    ca: &ExternalCa,
    request: &SignRequest<'_>,
    shown: Option<&Material>,
) -> Result<String, Failure> {
    let target = connection::Target::of(&ca.url)?;
    let stream = connection::open(&target, &ca.root_pem, shown).await?;
    let lost = |error: hyper::Error| connection::ConnectionError::of(&error, shown);
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(lost)?;
    let body = serde_json::to_vec(request).map_err(|error| Refusal::Refused(error.to_string()))?;
    let request = Request::post(target.path())
        .header(header::HOST, target.authority())
        .header(header::CONTENT_TYPE, "application/json")
        .header(header::CONNECTION, "close")
        .body(Full::new(Bytes::from(body)))
        .map_err(|error| Refusal::Refused(error.to_string()))?;
    let answered = async move {
        let answer = sender.send_request(request).await.map_err(lost)?;
        let status = answer.status();
        let body = Limited::new(answer.into_body(), ANSWER_BYTES_MAX).collect().await;
        let body = body.map_err(|error| match error.downcast::<hyper::Error>() {
            Ok(error) => Failure::from(lost(*error)),
            Err(_) => Refusal::TooLong.into(),
        })?;
        Ok::<_, Failure>((status, body.to_bytes()))
    };
    // The connection lives as long as this call. Its own end says no more than the answer.
    let ((status, body), _) = tokio::try_join!(answered, async { Ok(connection.await) })?;
    read(status, &body).map_err(Failure::from)
}

fn read(status: StatusCode, body: &[u8]) -> Result<String, Refusal> {
    let answer: CfsslResponse = serde_json::from_slice(body).map_err(|_| Refusal::Foreign(status))?;
    match answer {
        CfsslResponse { success: true, result: Some(signed), .. } => Ok(signed.certificate),
        CfsslResponse { errors, .. } if !errors.is_empty() => {
            let words: Vec<_> = errors.into_iter().map(|said| said.message).collect();
            Err(Refusal::Refused(
                words.join("; ").chars().filter(|char| !char.is_control()).take(WORDS_MAX).collect(),
            ))
        }
        _ => Err(Refusal::Foreign(status)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proto::testing::{damaged, read_frugally};

    #[test]
    fn a_refusal_is_told_in_the_authoritys_words_and_anything_else_is_no_certificate() {
        let said = |body: &str| read(StatusCode::OK, body.as_bytes()).map_err(|refusal| refusal.to_string());
        assert_eq!(
            said(r#"{"success":true,"result":{"certificate":"pem","x":1},"errors":[]}"#),
            Ok("pem".into())
        );
        let refused =
            r#"{"success":false,"result":null,"errors":[{"code":9002,"message":"CSR Decode\u0007 failed"}]}"#;
        assert_eq!(said(refused), Err("refuses: CSR Decode failed".into()));
        for foreign in ["", "<html>", "[]", "{}", r#"{"success":true}"#, r#"{"success":false,"errors":[]}"#] {
            assert!(said(foreign).unwrap_err().contains("not a cfssl response"), "{foreign}");
        }
    }

    const ANSWERS: [&[u8]; 2] = [
        br#"{"success":true,"result":{"certificate":"-----BEGIN CERTIFICATE-----\n"},"errors":[],"messages":[]}"#,
        br#"{"success":false,"result":null,"errors":[{"code":9002,"message":"CSR Decode failed"}]}"#,
    ];

    proptest! {
        #[test]
        fn garbled_answers_are_survived(body in damaged(ANSWERS.map(<[u8]>::to_vec).to_vec())) {
            let said = read_frugally(&body, |body| read(StatusCode::OK, body));
            // What is said of it is shown to people.
            let _ = said.map_err(|refusal| refusal.to_string());
        }
    }
}
