//! How the shim and the process that makes a container wait for each other.

use libcontainer::process::channel::{
    InitReceiver, InitSender, MainReceiver, MainSender, init_channel, main_channel,
};
use proto::error_chain::compact_chain;

/// What a container says while it is made, and hears from the shim.
pub(super) struct Channels {
    /// Tells how far it is.
    pub tells: MainSender,
    /// Hears that it may go on.
    pub hears: InitReceiver,
}

/// The other ends. The container begins with them open, whether they are used or not: closed, they would make telling fail.
pub(super) struct ShimsEnds {
    /// Hears how far the container is.
    pub hears: MainReceiver,
    /// Tells it that it may go on.
    pub tells: InitSender,
}

/// Makes all of them.
pub(super) fn make() -> Result<(Channels, ShimsEnds), String> {
    let (tells, shim_hears) = main_channel().map_err(|error| compact_chain(&error))?;
    let (shim_tells, hears) = init_channel().map_err(|error| compact_chain(&error))?;
    Ok((Channels { tells, hears }, ShimsEnds { hears: shim_hears, tells: shim_tells }))
}

// libcontainer's types leave open what they have.
impl Drop for Channels {
    fn drop(&mut self) {
        let _ = self.tells.close().and_then(|()| self.hears.close());
    }
}

impl Drop for ShimsEnds {
    fn drop(&mut self) {
        let _ = self.tells.close().and_then(|()| self.hears.close());
    }
}
