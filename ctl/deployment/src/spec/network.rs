//! A network's address pools.

use ipnet::IpNet;
use proto::wire::IpamPool;
use std::net::IpAddr;

/// A gateway or range that fits no subnet.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "named after the options")]
pub enum PlaceError {
    #[error("{0} requires a subnet: add --subnet")]
    NoSubnet(String),
    #[error("{text} is outside every subnet: it must be within {subnets}")]
    Outside { text: String, subnets: String },
    #[error("{text} conflicts with {first} in subnet {subnet}: specify only one")]
    Second { text: String, subnet: IpNet, first: String },
}

/// Assigns gateways and ranges to the subnets that contain them.
pub struct Pools {
    pools: Vec<(IpNet, IpamPool)>,
    /// Whether there is no further subnet that could not be read, and might be the one meant.
    all_read: bool,
}

impl Pools {
    /// Creates a pool for each subnet. `all_read` is false if another subnet was invalid.
    pub fn new(subnets: Vec<IpNet>, all_read: bool) -> Self {
        let pool = |subnet: IpNet| (subnet, IpamPool { subnet: subnet.to_string(), ..Default::default() });
        Self { pools: subnets.into_iter().map(pool).collect(), all_read }
    }

    /// Sets the gateway of the subnet that contains it.
    pub fn set_gateway(&mut self, gateway: IpAddr) -> Result<(), PlaceError> {
        self.place(gateway.into(), |pool| &mut pool.gateway, gateway.to_string())
    }

    /// Sets the range of the subnet that contains it.
    pub fn set_range(&mut self, range: IpNet) -> Result<(), PlaceError> {
        self.place(range, |pool| &mut pool.range, range.to_string())
    }

    /// Returns the pools in the order of their subnets.
    pub fn finish(self) -> Vec<IpamPool> {
        self.pools.into_iter().map(|(_, pool)| pool).collect()
    }

    /// Writes `text` into a field of the pool that contains `what`.
    fn place(
        &mut self,
        what: IpNet,
        field: impl Fn(&mut IpamPool) -> &mut String,
        text: String,
    ) -> Result<(), PlaceError> {
        let found = self.pools.iter_mut().find(|(subnet, _)| subnet.contains(&what));
        let Some((subnet, pool)) = found else {
            let subnets: Vec<String> = self.pools.iter().map(|(subnet, _)| subnet.to_string()).collect();
            return match subnets.as_slice() {
                _ if !self.all_read => Ok(()),
                [] => Err(PlaceError::NoSubnet(text)),
                _ => Err(PlaceError::Outside { text, subnets: subnets.join(" or ") }),
            };
        };
        let field = field(pool);
        if !field.is_empty() {
            return Err(PlaceError::Second { text, subnet: *subnet, first: field.clone() });
        }
        *field = text;
        Ok(())
    }
}
