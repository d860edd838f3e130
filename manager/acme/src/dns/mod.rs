//! Reads and changes the records of the cluster's DNS zones.

mod cloudflare;
mod exchange;
mod resolver;
mod rfc2136;

pub(crate) use resolver::Resolver;

use cloudflare::Cloudflare;
use proto::model::{ClusterDns, DnsProvider, DnsZone, HostPattern};
use rfc2136::Rfc2136;
use std::{
    collections::BTreeSet,
    io,
    net::{IpAddr, SocketAddr},
};

/// The TTL of all records, in seconds. It is the lowest that Cloudflare allows.
const TTL: u32 = 60;
/// The TXT value with which permissions are tested.
const TEST_VALUE: &str = "shoal-test";

/// Error of a DNS server or a provider's API. It never contains a token.
#[derive(Debug, thiserror::Error)]
pub enum DnsError {
    /// There is no valid response.
    #[error("no response from {0}: {1}")]
    Unreachable(String, io::Error),
    /// A name or a message is invalid.
    #[error("invalid DNS name or message: {0}")]
    Protocol(#[from] hickory_proto::ProtoError),
    /// The value of a record is too long.
    #[error("invalid DNS record: {0}")]
    Record(#[from] hickory_proto::serialize::txt::ParseError),
    /// The server or the API has responded with an error.
    #[error("{0}")]
    Rejected(String),
    /// The TSIG secret cannot be decoded.
    #[error("the TSIG secret is not base64: pass only the value of `secret` in the key file")]
    Secret,
    /// The zone was removed meanwhile.
    #[error("its zone is missing: add it with `shoal dns zone add`")]
    NoZone,
    /// A change was accepted, but has no effect.
    #[error("the provider has ignored the change: remove any CNAME of that name")]
    Ignored,
    /// An authoritative server lacks a record.
    #[error(
        "the DNS server {0} does not serve it: check the zone's replication, or set --resolver for split DNS"
    )]
    NotServed(String),
}

/// The type and data of a record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Value {
    Txt(String),
    /// A or AAAA.
    Address(IpAddr),
}

/// A zone with its credentials.
pub(crate) struct Zone {
    name: HostPattern,
    provider: Provider,
    resolver: Option<SocketAddr>,
}

enum Provider {
    Cloudflare(Cloudflare),
    Rfc2136(Box<Rfc2136>),
}

/// Checks a zone's credentials by adding a test record and removing it.
pub async fn check_zone(name: &HostPattern, zone: &DnsZone) -> Result<(), DnsError> {
    // An update policy may allow only this name.
    let (record, value) = (format!("_acme-challenge.{name}"), [Value::Txt(TEST_VALUE.to_owned())]);
    let zone = Zone::new(name, zone).await?;
    zone.change(&record, &value, &[]).await?;
    zone.change(&record, &[], &value).await
}

impl Zone {
    pub(crate) async fn open(zones: &ClusterDns, name: &HostPattern) -> Result<Self, DnsError> {
        Self::new(name, zones.zones.get(name).ok_or(DnsError::NoZone)?).await
    }

    async fn new(name: &HostPattern, zone: &DnsZone) -> Result<Self, DnsError> {
        let token = zone.token.bytes();
        let provider = match &zone.provider {
            DnsProvider::Cloudflare => {
                Provider::Cloudflare(Cloudflare::open(cloudflare::API, name, token).await?)
            }
            DnsProvider::Rfc2136 { server, key_name, algorithm } => {
                Provider::Rfc2136(Box::new(Rfc2136::new(server, name, key_name, *algorithm, token)?))
            }
        };
        Ok(Self { name: name.clone(), provider, resolver: zone.resolver })
    }

    /// Adds values to a name, and then removes others. It is idempotent, and leaves all other values alone.
    pub(crate) async fn change(
        &self,
        name: &str,
        added: &[Value],
        removed: &[Value],
    ) -> Result<(), DnsError> {
        match &self.provider {
            Provider::Cloudflare(api) => api.change(name, added, removed).await,
            Provider::Rfc2136(server) => server.change(name, added, removed).await,
        }
    }

    /// Returns whether the provider rejects changes to a name's TXT records. It tests that by removing a value that is absent.
    pub(crate) async fn rejects_txt(&self, name: &str) -> bool {
        let removed = self.change(name, &[], &[Value::Txt(TEST_VALUE.to_owned())]).await;
        matches!(removed, Err(DnsError::Rejected(_)))
    }

    /// Returns the A and AAAA records of a name, as the provider has them.
    pub(crate) async fn addresses(&self, name: &str) -> Result<BTreeSet<IpAddr>, DnsError> {
        match &self.provider {
            Provider::Cloudflare(api) => api.addresses(name).await,
            Provider::Rfc2136(server) => server.addresses(name).await,
        }
    }

    /// Checks that the authoritative servers have a TXT value.
    pub(crate) async fn check_served(&self, name: &str, value: &str) -> Result<(), DnsError> {
        Resolver::new(self.resolver).await.check_served(self.name.as_str(), name, value).await
    }
}
