//! Options for resolving and tracking a service's image.

use crate::spec::image_updates::DEFAULT_INTERVAL;
use clap::Args;

/// Image resolution options.
#[derive(Debug, Default, Args)]
pub struct ImageArgs {
    /// Do not resolve the image tag to a digest in the registry; each node uses its local image or pulls the
    /// tag
    #[arg(long)]
    pub no_resolve_image: bool,
    /// Send the registry credentials stored by 'docker login' to the nodes
    #[arg(long)]
    pub with_registry_auth: bool,
    /// Update the service automatically when its image tag points to a new digest, or when a newer tag
    /// matches a version range
    ///
    /// For example, --follow-image=1.25.x updates 1.25.3 to 1.25.4, and 1.x also to 1.26.0; '^1.2' and
    /// '>=1.2, <1.5' are valid ranges too. A tag suffix such as -alpine is preserved, and pre-releases match
    /// only if the range names one, as in '^2.0.0-rc.1'. The registry is polled every 5m unless you give an
    /// interval: --follow-image=1h or --follow-image=1.x,1h.
    ///
    /// Automatic updates use the --update-* settings and roll back if too many tasks fail. An image that was
    /// rolled back is not retried automatically. A job needs a --schedule to follow its image, and uses the
    /// newest image on its next run.
    #[arg(long, value_name = "RANGE,INTERVAL", num_args = 0..=1, require_equals = true, default_missing_value = DEFAULT_INTERVAL)]
    pub follow_image: Option<String>,
    /// Disable automatic image updates; the image stays the same until you set it again
    #[arg(long, conflicts_with = "follow_image")]
    pub no_follow_image: bool,
}
