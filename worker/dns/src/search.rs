//! Tries a name without a dot in the search domains, for clients that do not because of `ndots:0`.

use hickory_proto::op::{Message, Query, ResponseCode};
use hickory_proto::rr::rdata::CNAME;
use hickory_proto::rr::{Name, RData, Record, RecordType};
use worker_core::dns::TTL;

use crate::request::Request;

/// Returns the requests to try after `response` to `request`: none unless that is an address query for a single label
/// that found no records.
pub(crate) fn candidates(request: &Request, response: &[u8], domains: &[Name]) -> Vec<Request> {
    let Query { name, query_type, .. } = &request.query;
    let applies = !domains.is_empty()
        && name.iter().count() == 1
        && matches!(query_type, RecordType::A | RecordType::AAAA)
        && Message::from_vec(response).is_ok_and(|it| it.answers.is_empty() && !it.metadata.truncation);
    if !applies {
        return Vec::new();
    }
    let names = domains.iter().filter_map(|domain| name.clone().append_domain(domain).ok());
    let request_for = |name| Request {
        metadata: request.metadata,
        query: Query::query(name, *query_type),
        edns: request.edns.clone(),
    };
    names.map(request_for).collect()
}

/// Turns the response to a candidate into one to the original request, by way of a CNAME record. Returns `None` if the
/// candidate's name does not exist.
pub(crate) fn as_alias(request: &Request, candidate: &Request, response: &[u8]) -> Option<Vec<u8>> {
    let mut message = Message::from_vec(response).ok()?;
    if message.metadata.response_code != ResponseCode::NoError {
        return None;
    }
    let target = RData::CNAME(CNAME(candidate.query.name.clone()));
    message.answers.insert(0, Record::from_rdata(request.query.name.clone(), TTL, target));
    message.queries = vec![request.query.clone()];
    // The CNAME record is not signed.
    message.metadata.authentic_data = false;
    message.to_vec().ok()
}
