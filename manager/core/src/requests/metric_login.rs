//! Logins of Prometheus servers: people are not shown them, and may leave them as they are all the same.

use super::service::ServiceError;
use proto::model::{MetricLogin, Service, ServiceSpec};

/// Puts the login that a service has in the place of what people are told of it. It is for the server that it was given for, and
/// goes to no other one.
pub(super) fn keep(present: Option<&Service>, spec: &mut ServiceSpec) -> Result<(), ServiceError> {
    let asked = spec.autoscale.as_mut().and_then(|by| by.query.as_mut());
    let is_shown = |login: &MetricLogin| login.0 == MetricLogin::SHOWN;
    let Some(asked) = asked.filter(|asked| asked.login.as_ref().is_some_and(is_shown)) else { return Ok(()) };
    let known = present.and_then(|present| present.spec.autoscale.as_ref()?.query.as_ref());
    let known = known.filter(|known| known.url == asked.url).and_then(|known| known.login.clone());
    asked.login = Some(known.ok_or(ServiceError::LoginUnknown)?);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHarness, service};
    use proto::model::{Autoscale, MetricQuery};

    fn asking(url: &str, login: &str) -> Autoscale {
        let login = Some(MetricLogin(login.into()));
        let query = MetricQuery { url: url.into(), query: "up".into(), target: 1.0, login };
        Autoscale { query: Some(query), ..Autoscale::between(1, 9) }
    }

    #[test]
    fn who_gives_back_what_is_told_of_a_login_keeps_it_but_only_for_the_same_server() {
        let mut harness = TestHarness::new();
        let web = harness.create(service("web").autoscale(asking("http://p", "me:secret")));
        let mut update = |url: &str| {
            let by = Autoscale { max: 5, ..asking(url, MetricLogin::SHOWN) };
            let updated = harness.try_update(web, |spec| spec.autoscale = Some(by));
            let query = harness.service(web).spec.autoscale.clone().unwrap().query.unwrap();
            (updated, query.login.unwrap().0)
        };
        assert_eq!(update("http://p"), (Ok(()), "me:secret".to_owned()));
        assert_eq!(update("http://elsewhere"), (Err(ServiceError::LoginUnknown), "me:secret".to_owned()));
    }
}
