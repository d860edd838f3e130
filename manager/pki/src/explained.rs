//! Errors of connections between machines that trust different roots, or whose clocks differ, in words that say what to do.

use rustls::{AlertDescription, CertificateError, Error, pki_types::UnixTime};
use std::{
    io, iter,
    pin::Pin,
    task::{Context, Poll, ready},
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
};
use tokio_rustls::client::TlsStream;

const OTHER_ROOT: &str = "the certificates of the two hosts are not signed by the same root CA: they belong to different clusters, \
 or one was offline during a root CA rotation; for a node, run `shoal swarm leave --force` on it and join \
 it again; for a context, recreate it with a new token";

const OTHER_TIME: &str = "the peer rejected this host's certificate as expired or not yet valid: compare `date` on both hosts and \
 correct the wrong clock; if both are right, the context was unused for too long and must be recreated \
 with a new token";

/// A peer's certificate is outside its validity period by this host's clock.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error(
    "by this host's clock, the peer's certificate {} {} hours: compare `date` on both hosts and correct the wrong clock",
    if self.time < self.bound { "only becomes valid in" } else { "has been expired for" },
    self.time.abs_diff(self.bound).div_ceil(3600)
)]
pub struct ClockSkew {
    /// The Unix time of the handshake, in seconds.
    time: u64,
    /// The nearer end of the validity period.
    bound: u64,
}

impl ClockSkew {
    /// Finds it among the causes of a failed connection.
    pub fn find(error: &(dyn std::error::Error + 'static)) -> Option<Self> {
        iter::successors(Some(error), |&error| error.source())
            .find_map(|error| error.downcast_ref::<io::Error>()?.get_ref()?.downcast_ref().copied())
    }

    /// Whether this host's clock would still reject the certificate.
    pub fn persists(&self) -> bool {
        (UnixTime::now().as_secs() < self.bound) == (self.time < self.bound)
    }
}

/// The dialling end of a connection. With TLS 1.3 it learns that its certificate was refused only when it reads.
pub(crate) struct Explained(pub TlsStream<TcpStream>);

/// Says what an error of TLS means, where that is not plain.
pub(crate) fn explain(error: io::Error) -> io::Error {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<Error>());
    let other_time = |time: &UnixTime, bound: &UnixTime| {
        io::Error::new(error.kind(), ClockSkew { time: time.as_secs(), bound: bound.as_secs() })
    };
    match cause {
        Some(Error::InvalidCertificate(CertificateError::NotValidYetContext { time, not_before })) => {
            other_time(time, not_before)
        }
        Some(Error::InvalidCertificate(CertificateError::ExpiredContext { time, not_after })) => {
            other_time(time, not_after)
        }
        Some(Error::AlertReceived(AlertDescription::CertificateExpired)) => {
            io::Error::new(error.kind(), OTHER_TIME)
        }
        // All roots have the same name, so one that is not the right one shows by the signature.
        Some(
            Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature)
            | Error::AlertReceived(AlertDescription::UnknownCA | AlertDescription::DecryptError),
        ) => io::Error::new(error.kind(), OTHER_ROOT),
        _ => error,
    }
}

impl AsyncRead for Explained {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Poll::Ready(ready!(Pin::new(&mut self.0).poll_read(cx, buf)).map_err(explain))
    }
}

impl AsyncWrite for Explained {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}
