//! Deliveries to mocks of each service.

pub mod mock;

use super::{DeliveryError, check, parse_url, request, send_within, text::Text, webhook};
use base64::{Engine, engine::general_purpose::STANDARD};
use mock::{Mock, Received, Security};
use proptest::{prelude::*, test_runner::RngSeed};
use proto::model::{
    Timestamp,
    alert::{
        ChannelKind::{self, *},
        ChannelSpec, Incident, Notification, NotificationKind, NotifiedAlert,
    },
};
use serde_json::{Value, json};
use std::time::{Duration, UNIX_EPOCH};

const DEADLINE: Duration = Duration::from_secs(60);
const LINK: &str = "https://shoal.example/services/web";

type Outcome = Result<(), DeliveryError>;

pub fn channel(kind: ChannelKind, url: &str) -> ChannelSpec {
    ChannelSpec {
        name: "ops".parse().unwrap(),
        kind,
        url: url.into(),
        stacks: Vec::new(),
        from: "shoal@example.com".into(),
        to: vec![if kind == Telegram { "-100".into() } else { "eve@example.com".into() }],
        // From the test vector of Standard Webhooks.
        signing_secret: "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw".into(),
        ca_pem: String::new(),
    }
}

pub fn problem(name: &str) -> Notification {
    let incident = Incident {
        subject: "service/web".into(),
        name: name.into(),
        reason: "down".into(),
        command: "shoal service ps web".into(),
        is_critical: true,
        page: "/services/web".into(),
        ..Default::default()
    };
    Notification {
        id: "n-1".into(),
        kind: NotificationKind::Problem,
        at: Timestamp(120_000),
        cluster: "c1".into(),
        dashboard_url: "https://shoal.example".into(),
        alerts: vec![NotifiedAlert { id: "a1".into(), incident, ..Default::default() }],
    }
}

/// The body of [`problem`].
const BODY: &str =
    "service/web: down\nSince: 1970-01-01T00:00:00Z\nNext: shoal service ps web\n\nCluster: c1";

async fn exchange(kind: ChannelKind, name: &str, head: &str, response: &str) -> (Outcome, Received) {
    let mock = Mock::bind(Security::Off).await;
    let channel = channel(kind, &format!("http://eve:p%40ss@{}/botSECRET", mock.addr));
    let (outcome, received) =
        tokio::join!(send_within(DEADLINE, channel, problem(name)), mock.http(head, response));
    (outcome, received.unwrap())
}

async fn delivered(kind: ChannelKind, name: &str) -> (Received, Value) {
    let (outcome, received) = exchange(kind, name, "200 OK", "").await;
    assert_eq!(outcome, Ok(()));
    let json = serde_json::from_str(&received.body).unwrap_or_default();
    (received, json)
}

async fn mailed(security: Security, url: &str, name: &str, reply: &str) -> (Outcome, Vec<String>) {
    let mock = Mock::bind(security).await;
    let url = url.replace("MOCK", &mock.addr.to_string());
    let channel = ChannelSpec { ca_pem: mock.ca_pem.clone(), ..channel(Smtp, &url) };
    tokio::join!(send_within(DEADLINE, channel, problem(name)), mock.smtp(reply))
}

#[test]
fn the_signature_matches_the_test_vector_of_standard_webhooks() {
    let key = channel(Webhook, "").signing_key().unwrap();
    let signature =
        webhook::signature(&key, "msg_p5jXN8AQM9LWM0D4loKWxJek", 1614265330, r#"{"test": 2432232314}"#);
    assert_eq!(signature, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
}

#[tokio::test]
async fn a_webhook_gets_the_documented_fields_signed_at_the_time_of_the_attempt() {
    let (Received { headers, body, .. }, json) = delivered(Webhook, "a\"\nb").await;
    let alert = json!({
        "id": "a1", "subject": "service/web", "name": "a\"\nb", "stack": "", "reason": "down",
        "command": "shoal service ps web", "critical": true, "url": LINK, "effects": [],
        "started_at": "1970-01-01T00:00:00Z", "resolved_at": null,
    });
    let data = json!({ "title": "Problem: a\" b", "cluster": "c1", "alerts": [alert] });
    assert_eq!(json, json!({ "type": "alert.problem", "timestamp": "1970-01-01T00:02:00Z", "data": data }));
    let key = channel(Webhook, "").signing_key().unwrap();
    let seconds: u64 = headers["webhook-timestamp"].parse().unwrap();
    assert_ne!(seconds, 120);
    assert_eq!(headers["webhook-id"], "n-1");
    assert_eq!(headers["webhook-signature"], webhook::signature(&key, "n-1", seconds, &body));
}

#[tokio::test]
async fn slack_gets_no_mentions_or_markup() {
    let (_, json) = delivered(Slack, "<!channel> & *b*").await;
    let text = format!("Problem: &lt;!channel&gt; &amp; *b*\n{BODY}\n{LINK}");
    assert_eq!(json, json!({ "text": text, "mrkdwn": false, "unfurl_links": false, "unfurl_media": false }));
}

#[tokio::test]
async fn discord_gets_one_code_block_and_no_mentions() {
    let (received, json) = delivered(Discord, "``` @everyone").await;
    let content = format!("```\nProblem: ''' @everyone\n{BODY}\n```\n{LINK}");
    assert_eq!(received.line, "POST /botSECRET?wait=true");
    assert_eq!(json, json!({ "content": content, "allowed_mentions": { "parse": [] }, "flags": 4 }));
}

#[tokio::test]
async fn telegram_gets_preformatted_text_measured_in_utf_16() {
    let (received, json) = delivered(Telegram, "@eve \u{1f41f}").await;
    assert_eq!(received.line, "POST /botSECRET/sendMessage");
    assert_eq!(json["chat_id"], "-100");
    assert_eq!(json["text"], format!("Problem: @eve \u{1f41f}\n{BODY}\n{LINK}"));
    assert_eq!(json["entities"], json!([{ "type": "pre", "offset": 0, "length": 17 + BODY.len() }]));
}

#[tokio::test]
async fn ntfy_gets_an_encoded_title_and_basic_authentication() {
    let (received, _) = delivered(Ntfy, "é&tags=x").await;
    let query = "title=Problem%3A+%C3%A9%26tags%3Dx&priority=high&click=https%3A%2F%2Fshoal.example";
    assert_eq!(received.line, format!("POST /botSECRET?{query}%2Fservices%2Fweb"));
    assert_eq!(received.headers["authorization"], format!("Basic {}", STANDARD.encode("eve:p@ss")));
    assert_eq!(received.body, BODY);
}

#[tokio::test]
async fn a_heartbeat_is_an_empty_get() {
    let (received, _) = delivered(Heartbeat, "web").await;
    assert_eq!((received.line.as_str(), received.body.as_str()), ("GET /botSECRET", ""));
}

#[tokio::test]
async fn rejections_are_classified_and_omit_the_url() {
    for (kind, head, body, is_permanent, delay_ms) in [
        (Slack, "429 Wait\r\nretry-after: 30", "rate_limited", false, Some(30_000)),
        (Discord, "429 Wait", r#"{"retry_after": 1.5}"#, false, Some(1500)),
        (Discord, "429 Wait", r#"{"retry_after": -1}"#, false, None),
        (Telegram, "429 Wait", r#"{"parameters": {"retry_after": 7}}"#, false, Some(7000)),
        (Webhook, "503 Down\r\nretry-after: 999999", "", false, Some(3_600_000)),
        (Webhook, "404 botSECRET", "Cannot POST /botSECRET", true, None),
        (Webhook, "307 Moved\r\nlocation: /botSECRET/", "", true, None),
    ] {
        let error = exchange(kind, "web", head, body).await.0.unwrap_err();
        assert_eq!(
            (error.is_permanent, error.retry_after),
            (is_permanent, delay_ms.map(Duration::from_millis))
        );
        assert!(error.cause.contains(&head[..3]) && !error.cause.contains("SECRET"), "{error}");
    }
}

#[tokio::test]
async fn https_needs_a_trusted_certificate() {
    let mock = Mock::bind(Security::Implicit).await;
    let mut channel = channel(Slack, &format!("https://{}/SECRET", mock.addr));
    let (outcome, _) =
        tokio::join!(send_within(DEADLINE, channel.clone(), problem("web")), mock.http("200 OK", ""));
    let error = outcome.unwrap_err();
    assert!(error.cause.contains("certificate") && !error.cause.contains("SECRET"), "{error}");
    channel.ca_pem = mock.ca_pem.clone();
    let (outcome, _) = tokio::join!(send_within(DEADLINE, channel, problem("web")), mock.http("200 OK", ""));
    assert_eq!(outcome, Ok(()));
}

#[tokio::test]
async fn a_receiver_that_never_responds_is_a_transient_failure() {
    let mock = Mock::bind(Security::Off).await;
    for (kind, scheme) in [(Slack, "http"), (Smtp, "smtp")] {
        let channel = channel(kind, &format!("{scheme}://{}", mock.addr));
        let error = send_within(Duration::from_millis(50), channel, problem("web")).await.unwrap_err();
        assert!(!error.is_permanent && error.cause.starts_with("no response"), "{error}");
        // A port with implicit TLS sends no greeting.
        assert_eq!(error.cause.contains("use smtps://"), kind == Smtp, "{error}");
    }
}

#[tokio::test]
async fn implicit_tls_on_a_starttls_port_names_the_right_scheme() {
    let mock = Mock::bind(Security::StartTls).await;
    let channel =
        ChannelSpec { ca_pem: mock.ca_pem.clone(), ..channel(Smtp, &format!("smtps://{}", mock.addr)) };
    let (outcome, ()) = tokio::join!(send_within(DEADLINE, channel, problem("web")), mock.greet());
    let error = outcome.unwrap_err();
    assert!(error.cause.contains("smtp:// for STARTTLS"), "{error}");
}

#[tokio::test]
async fn a_name_stays_text_in_the_subject_of_a_mail() {
    let (outcome, lines) =
        mailed(Security::Off, "smtp://MOCK?tls=off", "a\nBcc: b =?utf-8?q?c?=", "250 ok").await;
    assert_eq!(outcome, Ok(()));
    for expected in [
        "RCPT TO:<eve@example.com>",
        "Subject: Problem: a Bcc: b = ?utf-8?q?c?=",
        "Message-ID: <n-1@example.com>",
        "service/web: down",
    ] {
        assert!(lines.iter().any(|line| line == expected), "{expected}: {lines:?}");
    }
}

#[tokio::test]
async fn a_mail_password_is_sent_only_over_tls() {
    let login = format!("AUTH PLAIN {}", STANDARD.encode("\0eve\0p@ss"));
    for (security, scheme) in
        [(Security::Implicit, "smtps"), (Security::StartTls, "smtp"), (Security::Off, "smtp")]
    {
        let (outcome, lines) =
            mailed(security, &format!("{scheme}://eve:p%40ss@MOCK"), "web", "250 ok").await;
        let has_tls = security != Security::Off;
        assert_eq!((outcome.is_ok(), lines.contains(&login)), (has_tls, has_tls), "{outcome:?} {lines:?}");
    }
}

#[tokio::test]
async fn only_a_5xx_reply_of_a_mail_server_is_permanent() {
    for (reply, is_permanent) in [("451 SECRET", false), ("550 SECRET", true)] {
        let error = mailed(Security::Off, "smtp://MOCK?tls=off", "web", reply).await.0.unwrap_err();
        assert_eq!(error.is_permanent, is_permanent);
        assert!(error.cause.contains(&reply[..3]) && !error.cause.contains("SECRET"), "{error}");
    }
}

#[test]
fn unusable_channels_are_rejected_without_quoting_the_url() {
    let mail = channel(Smtp, "smtps://eve:SECRET@mail.example");
    assert_eq!(check(&mail), Ok(()));
    for (channel, advice) in [
        (channel(Ntfy, "https://eve:SECRET@ntfy.example/"), "TOPIC"),
        (channel(Telegram, "https://telegram.example/SECRET"), "botTOKEN"),
        (channel(Smtp, "smtp://eve:SECRET/1@mail.example"), "percent-encoded"),
        (channel(Smtp, "smtp://eve:SECRET@mail.example?tls=off"), "needs TLS"),
        (channel(Smtp, "smtp://mail.example?tls=SECRET"), "STARTTLS"),
        (ChannelSpec { to: vec!["eve".into()], ..mail.clone() }, "--to"),
        (ChannelSpec { ca_pem: "text".into(), ..mail }, "--ca-file"),
    ] {
        let error = check(&channel).unwrap_err();
        assert!(error.cause.contains(advice) && !error.cause.contains("SECRET"), "{error}");
    }
}

#[test]
fn a_recovery_has_its_period_and_no_next_step() {
    let mut recovery =
        Notification { kind: NotificationKind::Resolved, dashboard_url: String::new(), ..problem("web") };
    recovery.alerts[0].resolved_at = Some(Timestamp(60_000));
    let text = Text::new(&recovery, 2000);
    let body = "service/web was: down\nFrom 1970-01-01T00:00:00Z to 1970-01-01T00:01:00Z\n\nCluster: c1";
    assert_eq!(
        (text.title.as_str(), text.body.as_str(), text.link.as_deref()),
        ("Resolved: web", body, None)
    );
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, rng_seed: RngSeed::Fixed(1), ..Default::default() })]

    #[test]
    fn any_text_fits_the_limits_of_each_service(text in "(?s).{0,600}", count in 1..40usize) {
        let mut notification = problem(&text);
        notification.alerts[0].incident.reason = text;
        notification.alerts = vec![notification.alerts[0].clone(); count];
        for (kind, field, limit) in [(Discord, "content", 2000), (Telegram, "text", 4096), (Ntfy, "", 4096)] {
            let channel = channel(kind, "https://chat.example/bot1");
            let built = request::build(&channel, parse_url(&channel).unwrap(), &notification, UNIX_EPOCH);
            let body = built.unwrap().body.unwrap();
            let json: Value = serde_json::from_str(&body).unwrap_or_default();
            let shown = json[field].as_str().unwrap_or(&body);
            prop_assert!(shown.len() <= limit && shown.contains("service/web"));
            prop_assert!(shown.chars().all(|c| c == '\n' || !c.is_control()));
        }
    }
}
