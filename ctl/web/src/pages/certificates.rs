//! The list of the routes' certificates.

use crate::{
    api::Api,
    ui::{
        self, Context,
        list::{List, Row},
        status,
    },
};
use maud::{Html, html};
use proto::wire::{ListCertificatesRequest, SiteCertificate, site_certificate::Source};
use tonic::Status;

const LIST: List<5> = List {
    noun: "certificates",
    columns: ["Host", "Status", "Source", "Expires", "Renews"],
    hint: (
        "A route gets its certificate automatically:",
        "shoal service update --route-add app.example.com:80 web",
    ),
};

pub async fn load(api: &Api, cx: &Context) -> Result<Html, Status> {
    let certificates = api.list_certificates(ListCertificatesRequest {}).await?.certificates;
    Ok(html! {
        (cx.heading("The TLS certificates of routes.", ui::nothing()))
        (LIST.view(cx, &certificates, |it| format!("{} {}", it.host, status::certificate(it).1), |it| row(cx, it)))
    })
}

fn row(cx: &Context, certificate: &SiteCertificate) -> Row<5> {
    let time = |at: Option<i64>| at.map(|at| cx.time(at)).unwrap_or_default();
    let source = match certificate.source() {
        Source::Acme => "ACME",
        Source::Internal => "Internal CA",
        Source::Secret => "Secret",
        Source::Unspecified => "",
    };
    let cells = [
        html! { (certificate.host) @if !certificate.in_use { (ui::detail("Unused")) } },
        html! { (status::certificate(certificate).badge()) (ui::detail(&certificate.error)) },
        html! { (source) (ui::detail(&certificate.issuer)) },
        time(certificate.not_after),
        time(certificate.retry_at.max(certificate.renew_at)),
    ];
    Row(certificate.host.clone(), cells)
}
