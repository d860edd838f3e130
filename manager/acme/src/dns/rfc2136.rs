//! Dynamic updates (RFC 2136), signed with TSIG (RFC 8945).

use super::{DnsError, TTL, Value, exchange};
use base64::{Engine, engine::general_purpose::STANDARD};
use hickory_proto::{
    op::{Message, OpCode, ResponseCode},
    rr::{
        DNSClass, RData, Record, RecordType, TSigner,
        rdata::{TXT, tsig},
    },
};
use proto::model::{HostPattern, TsigAlgorithm};
use std::{collections::BTreeSet, net::IpAddr, time::UNIX_EPOCH};

/// The difference between the clocks that a signature allows, in seconds.
const FUDGE: u16 = 300;

/// A zone's primary server.
pub(super) struct Rfc2136 {
    server: String,
    zone: HostPattern,
    signer: TSigner,
}

impl Rfc2136 {
    pub(super) fn new(
        server: &str,
        zone: &HostPattern,
        key_name: &str,
        algorithm: TsigAlgorithm,
        secret: &[u8],
    ) -> Result<Self, DnsError> {
        let algorithm = match algorithm {
            TsigAlgorithm::Sha256 => tsig::TsigAlgorithm::HmacSha256,
            TsigAlgorithm::Sha384 => tsig::TsigAlgorithm::HmacSha384,
            TsigAlgorithm::Sha512 => tsig::TsigAlgorithm::HmacSha512,
        };
        let key = STANDARD.decode(secret).map_err(|_| DnsError::Secret)?;
        let signer = TSigner::new(key, algorithm, exchange::name(key_name)?, FUDGE)
            .expect("ring has these algorithms");
        Ok(Self { server: server.to_owned(), zone: zone.clone(), signer })
    }

    /// Sends both lists in one update, which is atomic.
    pub(super) async fn change(
        &self,
        name: &str,
        added: &[Value],
        removed: &[Value],
    ) -> Result<(), DnsError> {
        let owner = exchange::name(name)?;
        let mut update = exchange::question(self.zone.as_str(), RecordType::SOA)?;
        (update.metadata.op_code, update.metadata.recursion_desired) = (OpCode::Update, false);
        for (values, class, ttl) in [(added, DNSClass::IN, TTL), (removed, DNSClass::NONE, 0)] {
            for value in values {
                let data = match value {
                    Value::Txt(text) => RData::TXT(TXT::try_from(text.clone())?),
                    Value::Address(address) => RData::from(*address),
                };
                let mut record = Record::from_rdata(owner.clone(), ttl, data);
                record.dns_class = class;
                // That section holds the changes of an update.
                update.add_authority(record);
            }
        }
        let remedy = match self.send(update).await?.metadata.response_code {
            ResponseCode::NoError => return Ok(()),
            ResponseCode::Refused => {
                "Refused: allow the key to update this name in the zone's update policy".to_owned()
            }
            ResponseCode::NotAuth => {
                "NotAuth: check the key's name, algorithm and secret, the zone's name, and the clocks"
                    .to_owned()
            }
            code => code.to_string(),
        };
        Err(DnsError::Rejected(format!(
            "the DNS server {} has rejected the update with {remedy}",
            self.server
        )))
    }

    pub(super) async fn addresses(&self, name: &str) -> Result<BTreeSet<IpAddr>, DnsError> {
        let mut addresses = BTreeSet::new();
        for kind in [RecordType::A, RecordType::AAAA] {
            // Signed, because the key may select the server's view.
            let response = self.send(exchange::question(name, kind)?).await?;
            let answers = exchange::answers(&self.server, response)?;
            if !answers.iter().any(|data| matches!(data, RData::CNAME(_))) {
                addresses.extend(answers.iter().filter_map(RData::ip_addr));
            }
        }
        Ok(addresses)
    }

    /// Signs and sends a message. A successful response must be signed too.
    async fn send(&self, mut request: Message) -> Result<Message, DnsError> {
        let verifier = request.finalize(&self.signer, UNIX_EPOCH.elapsed().unwrap_or_default().as_secs())?;
        let bytes = exchange::over_tcp(&self.server, &request.to_vec()?).await?;
        let response = exchange::parse(&self.server, &request, &bytes)?;
        if let Some(mut verifier) =
            verifier.filter(|_| response.metadata.response_code == ResponseCode::NoError)
        {
            verifier.verify(&bytes)?;
        }
        Ok(response)
    }
}
