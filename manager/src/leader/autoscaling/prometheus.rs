//! Asks a Prometheus server for one value.

use super::container_routes::{CheckedResolver, check_route};
use proto::{
    http_proxy::ProxyConfig,
    model::{MetricLogin, MetricQuery},
};
use reqwest::{Client, Proxy, StatusCode, Url, redirect::Policy};
use serde::Deserialize;
use std::{
    error::Error,
    net::IpAddr,
    sync::{Arc, OnceLock},
    time::Duration,
};

/// How long a server may take: meanwhile no service is scaled.
const PATIENCE: Duration = Duration::from_secs(2);
/// The longest answer that is read; one value has some 100 bytes.
const ANSWER_BYTES_MAX: usize = 64 << 10;
/// How much is repeated of what a server says.
const WORDS_MAX: usize = 200;

/// Says why there is no value. People see that in events and logs, so servers are named without a user and password.
#[derive(Debug, thiserror::Error)]
pub enum QueryError {
    /// The URL is none.
    #[error("invalid query url: expected a Prometheus server, such as http://prometheus.lan:9090")]
    Url,
    /// It can't be asked.
    #[error("cannot query {url}: {why}")]
    Unreachable {
        /// The server.
        url: String,
        /// What went wrong.
        why: String,
    },
    /// It refuses.
    #[error("{url} rejected the query: {why}")]
    Refused {
        /// The server.
        url: String,
        /// In its words.
        why: String,
    },
    /// It does not know us.
    #[error("{url} returned {status}: provide credentials with login=USER:PASSWORD or a token")]
    Stranger {
        /// The server.
        url: String,
        /// Its status.
        status: StatusCode,
    },
    /// What answers is something else.
    #[error(
        "{url} returned {status}, which is not a Prometheus response: use the server's URL, without /api/v1/query"
    )]
    Foreign {
        /// The server.
        url: String,
        /// Its status.
        status: StatusCode,
    },
    /// There is not one value.
    #[error("the query returned {0} values instead of one: aggregate them, as in sum(...)")]
    NotOne(usize),
}

/// The way to servers. It is made when it is first needed.
#[derive(Debug, Default)]
pub struct Prometheus(OnceLock<Client>);

#[derive(Debug, Deserialize)]
#[serde(tag = "status", rename_all = "lowercase")]
enum PrometheusResponse {
    Success { data: Data },
    Error { error: String },
}

#[derive(Debug, Deserialize)]
#[serde(tag = "resultType", content = "result", rename_all = "lowercase")]
enum Data {
    Vector(Vec<Series>),
    Scalar((f64, String)),
}

#[derive(Debug, Deserialize)]
struct Series {
    /// When, and what.
    value: (f64, String),
}

impl Prometheus {
    /// The value of a query now.
    pub async fn ask(&self, query: &MetricQuery) -> Result<f64, QueryError> {
        let path = format!("{}/api/v1/query", query.url.trim_end_matches('/'));
        let url = Url::parse_with_params(&path, [("query", &query.query)]).map_err(|_| QueryError::Url)?;
        let server = url.origin().ascii_serialization();
        // The client's resolver sees only host names.
        if let Ok(address) = url.host_str().unwrap_or_default().trim_matches(['[', ']']).parse::<IpAddr>() {
            check_route(address)
                .map_err(|error| QueryError::Unreachable { url: server.clone(), why: error.to_string() })?;
        }
        let unreachable = |error: reqwest::Error| {
            let error = error.without_url();
            // The innermost cause says what happened, and the others where, which is known.
            let mut cause: &dyn Error = &error;
            while let Some(source) = cause.source() {
                cause = source;
            }
            QueryError::Unreachable { url: server.clone(), why: cause.to_string() }
        };
        let client = match self.0.get() {
            Some(client) => client,
            None => {
                let made = client().map_err(unreachable)?;
                self.0.get_or_init(|| made)
            }
        };
        let mut request = client.get(url);
        if let Some(MetricLogin(login)) = &query.login {
            request = match login.split_once(':') {
                Some((user, password)) => request.basic_auth(user, Some(password)),
                None => request.bearer_auth(login),
            };
        }
        let mut response = request.send().await.map_err(unreachable)?;
        let (status, mut body) = (response.status(), Vec::new());
        while let Some(piece) = response.chunk().await.map_err(unreachable)? {
            body.extend_from_slice(&piece);
            if body.len() > ANSWER_BYTES_MAX {
                break;
            }
        }
        read(&server, status, &body)
    }
}

fn client() -> reqwest::Result<Client> {
    if rustls::crypto::CryptoProvider::get_default().is_none() {
        // Fails only if another thread was faster, which is just as well.
        drop(std::sync::Arc::unwrap_or_clone(proto::tls::provider()).install_default());
    }
    let proxy = Proxy::custom(|url| {
        ProxyConfig::of_process().proxy_for(url.scheme(), url.host_str()?, url.port_or_known_default()?)
    });
    // A redirect could lead to a server that the user has not named.
    Client::builder()
        .timeout(PATIENCE)
        .redirect(Policy::none())
        .proxy(proxy)
        .dns_resolver(Arc::new(CheckedResolver))
        .build()
}

fn read(url: &str, status: StatusCode, body: &[u8]) -> Result<f64, QueryError> {
    if matches!(status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) {
        return Err(QueryError::Stranger { url: url.to_owned(), status });
    }
    let foreign = || QueryError::Foreign { url: url.to_owned(), status };
    let values = match serde_json::from_slice(body).map_err(|_| foreign())? {
        PrometheusResponse::Success { data: Data::Scalar((_, value)) } => vec![value],
        PrometheusResponse::Success { data: Data::Vector(series) } => {
            series.into_iter().map(|one| one.value.1).collect()
        }
        PrometheusResponse::Error { error } => {
            let why = error.chars().filter(|char| !char.is_control()).take(WORDS_MAX).collect();
            return Err(QueryError::Refused { url: url.to_owned(), why });
        }
    };
    match &values[..] {
        [value] => value.parse().map_err(|_| foreign()),
        _ => Err(QueryError::NotOne(values.len())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proto::testing::{damaged, read_frugally};

    const ANSWERS: [&[u8]; 3] = [
        br#"{"status":"success","data":{"resultType":"vector","result":[{"metric":{"job":"web"},"value":[1700000000.1,"42.5"]}]}}"#,
        br#"{"status":"success","data":{"resultType":"scalar","result":[1700000000,"3"]}}"#,
        br#"{"status":"error","errorType":"bad_data","error":"parse error"}"#,
    ];

    proptest! {
        #[test]
        fn garbled_answers_are_survived(body in damaged(ANSWERS.map(<[u8]>::to_vec).to_vec())) {
            let _ = read_frugally(&body, |body| read("http://p", StatusCode::OK, body));
        }
    }

    #[tokio::test]
    async fn a_server_that_can_not_be_asked_is_named_without_the_password() {
        let login = Some(MetricLogin("me:secret".to_owned()));
        let url = "http://127.0.0.1:1/prometheus".to_owned();
        let query = MetricQuery { url, query: "up".to_owned(), target: 1.0, login };
        let error = Prometheus::default().ask(&query).await.unwrap_err().to_string();
        assert!(error.contains("http://127.0.0.1:1") && !error.contains("secret"), "{error}");
    }

    #[test]
    fn one_value_is_read_and_anything_else_says_what_to_do() {
        let read =
            |body: &str| read("http://p", StatusCode::OK, body.as_bytes()).map_err(|error| error.to_string());
        let vector = |values: &str| {
            format!(r#"{{"status":"success","data":{{"resultType":"vector","result":[{values}]}}}}"#)
        };
        let one = r#"{"metric":{"job":"web"},"value":[1700000000.1,"42.5"]}"#;
        assert_eq!(read(&vector(one)), Ok(42.5));
        let scalar = r#"{"status":"success","data":{"resultType":"scalar","result":[1700000000,"3"]}}"#;
        assert_eq!(read(scalar), Ok(3.0));
        for (body, says) in [
            (vector(""), "0 values instead of one"),
            (vector(&format!("{one},{one}")), "2 values instead of one"),
            (
                r#"{"status":"error","errorType":"bad_data","error":"parse error"}"#.into(),
                "rejected the query: parse error",
            ),
            ("<html>".into(), "returned 200 OK, which is not a Prometheus response"),
            (
                r#"{"status":"success","data":{"resultType":"matrix","result":[]}}"#.into(),
                "not a Prometheus response",
            ),
        ] {
            let error = read(&body).unwrap_err();
            assert!(error.contains(says), "{body}: {error}");
        }
    }
}
