//! Applies the conntrack timeouts of half-closed connections to the host, sandboxes and containers.

use tracing::warn;
use worker_core::network::NodeShort;
use worker_core::network::half_close::{SYSCTLS, TIMEOUT_SECONDS, host_table, removal};

use crate::namespace::Namespace;
use crate::nft::{Nft, NftError};
use crate::nft_loaded::Loaded;
use crate::sysctl::{self, Setting, SysctlError};

/// Raises the timeouts of a sandbox or container, unless its user has set them. The sysctls exist only once a rule has loaded
/// the conntrack module.
pub(crate) async fn raise_timeouts(namespace: &Namespace) -> Result<(), SysctlError> {
    for (key, default) in SYSCTLS {
        sysctl::replace(namespace, default, vec![Setting::new(key, TIMEOUT_SECONDS)]).await?;
    }
    Ok(())
}

/// Loads the host's table, and replaces it if it differs from `before`. Returns `None` if the kernel rejects it.
pub(crate) async fn load_host_table(
    nft: &Nft,
    host: &Namespace,
    node: &NodeShort,
    before: Option<Loaded>,
) -> Result<Option<Loaded>, NftError> {
    let whole = || removal(node) + &host_table(node);
    match Loaded::load(nft, host, &node.timeouts_table(), before, host_table(node), whole).await {
        Ok(loading) => Ok(Some(loading.loaded)),
        Err(error @ NftError::Refused { .. }) => {
            warn!(%error, "half-closed connections to published ports keep the host's conntrack timeouts; enable CONFIG_NF_CONNTRACK_TIMEOUT to extend them");
            Ok(None)
        }
        Err(error) => Err(error),
    }
}
