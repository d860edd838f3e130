//! Write coalescing for HTTP/2: frames that are written back to back are sent in a single flush.
//!
//! A call's headers, its message and its end are written one by one, and each is flushed at once. Each would be a TLS record, a
//! packet, and a wake-up at the other end. So a flush waits until the connection's task has been polled again with nothing
//! more to say: that costs a turn of the scheduler, and no time that anybody set.
//!
//! That turn comes when the thread has nothing else to do, and wakes another one. So the end of a request or an answer, for which
//! somebody waits, is sent at once, with all that was said before it. So is a probe, and a message of a call that had begun
//! before: nothing follows these.

use std::{
    io,
    pin::{Pin, pin},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Wake, Waker, ready},
};
use tokio::{
    io::{AsyncRead, AsyncWrite, BufWriter, ReadBuf},
    runtime::{Handle, RuntimeFlavor},
    task::{block_in_place, yield_now},
};
use tonic::transport::server::Connected;

/// What is gathered at most, in bytes. More is passed on as it comes.
const GATHERED_BYTES_MAX: usize = 4096;

/// So often in a row a flush is put off.
const PUT_OFF_MAX: u8 = 4;

/// With so many bytes, beginning with `PRI`, a client begins; frames follow (RFC 9113, 3.4 and 4.1).
const PREFACE_BYTES: usize = 24;
/// Length, type, flags and stream.
const HEAD_BYTES: usize = 9;
/// The types of frames that may end a stream: data, and headers.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
/// The type of a probe, and of its answer.
const PING: u8 = 6;
/// The flag by which a frame ends a stream.
const END_STREAM: u8 = 1;

/// Does work that may take long. What was put off on this thread would else wait for its end: another thread goes on with it.
pub fn aside<T>(work: impl FnOnce() -> T) -> T {
    match Handle::current().runtime_flavor() {
        RuntimeFlavor::MultiThread => block_in_place(work),
        _ => work(),
    }
}

/// A stream that is written to by something that flushes whenever it is polled, as HTTP/2 connections do.
#[derive(Debug)]
pub struct CoalescingStream<S> {
    stream: BufWriter<S>,
    frames: Frames,
    /// Whether something was written since the last flush.
    has_news: bool,
    /// How often flushing was put off since it was last done.
    put_off: u8,
    /// Whether it still is to be done.
    is_owed: Arc<AtomicBool>,
}

/// Follows what is written, to tell when a request or an answer is whole.
#[derive(Debug, Default)]
struct Frames {
    /// The head of the next frame, as far as it has come.
    head: Vec<u8>,
    /// How many bytes are to come before it.
    left: usize,
    /// Whether something is whole that was written since the last flush.
    has_end: bool,
    /// Whether there are headers among that.
    has_headers: bool,
}

impl Frames {
    fn follow(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let (before, rest) = bytes.split_at(bytes.len().min(self.left));
            let (head, rest) = rest.split_at(rest.len().min(HEAD_BYTES - self.head.len()));
            self.left -= before.len();
            self.head.extend(head);
            if let [one, two, three, kind, flags, _, _, _, _] = *self.head {
                self.left = match [one, two, three] {
                    [b'P', b'R', b'I'] => PREFACE_BYTES - HEAD_BYTES,
                    _ => u32::from_be_bytes([0, one, two, three]) as usize,
                };
                self.has_end |= matches!(kind, DATA | HEADERS) && flags & END_STREAM != 0;
                self.has_end |= matches!(kind, DATA | PING) && !self.has_headers;
                self.has_headers |= kind == HEADERS;
                self.head.clear();
            }
            bytes = rest;
        }
    }
}

/// Wakes a connection's task for a flush that was put off, unless that has been done by then.
struct Reminder {
    is_owed: Arc<AtomicBool>,
    task: Waker,
}

impl Wake for Reminder {
    fn wake(self: Arc<Self>) {
        if self.is_owed.load(Ordering::Relaxed) {
            self.task.wake_by_ref();
        }
    }
}

impl<S: AsyncWrite> CoalescingStream<S> {
    /// Gathers what is written to a stream.
    pub fn new(stream: S) -> Self {
        Self {
            stream: BufWriter::with_capacity(GATHERED_BYTES_MAX, stream),
            frames: Frames::default(),
            has_news: false,
            put_off: 0,
            is_owed: Arc::default(),
        }
    }
}

impl<S: Connected + AsyncWrite> Connected for CoalescingStream<S> {
    type ConnectInfo = S::ConnectInfo;

    fn connect_info(&self) -> S::ConnectInfo {
        self.stream.get_ref().connect_info()
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for CoalescingStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for CoalescingStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.has_news = true;
        let written = ready!(Pin::new(&mut self.stream).poll_write(cx, buf))?;
        self.frames.follow(&buf[..written]);
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let is_whole = std::mem::take(&mut self.frames.has_end);
        if std::mem::take(&mut self.has_news) && !is_whole && self.put_off < PUT_OFF_MAX {
            self.put_off += 1;
            self.is_owed.store(true, Ordering::Relaxed);
            let reminder = Reminder { is_owed: self.is_owed.clone(), task: cx.waker().clone() };
            // It leaves the waker behind, for when this thread has nothing else to do.
            let _ = pin!(yield_now()).poll(&mut Context::from_waker(&Waker::from(Arc::new(reminder))));
            return Poll::Ready(Ok(()));
        }
        (self.put_off, self.frames.has_headers) = (0, false);
        self.is_owed.store(false, Ordering::Relaxed);
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{future::poll_fn, sync::mpsc, time::Duration};
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    /// Polls a flush once, as a connection's task does at the end of each turn.
    async fn turn(stream: &mut CoalescingStream<tokio::io::DuplexStream>) {
        poll_fn(|cx| Pin::new(&mut *stream).poll_flush(cx)).await.unwrap();
    }

    #[tokio::test]
    async fn what_is_said_in_several_turns_arrives_at_once_when_there_is_no_more() {
        let (near, mut far) = duplex(1 << 16);
        let (mut near, mut arrived) = (CoalescingStream::new(near), [0; 64]);
        for part in ["headers ", "message ", "end"] {
            near.write_all(part.as_bytes()).await.unwrap();
            turn(&mut near).await;
        }
        assert!(futures::FutureExt::now_or_never(far.read(&mut arrived)).is_none());
        turn(&mut near).await;
        let length = far.read(&mut arrived).await.unwrap();
        assert_eq!(&arrived[..length], b"headers message end");
    }

    #[tokio::test]
    async fn the_end_of_a_request_waits_for_nothing_and_takes_along_what_came_before_it() {
        let (near, mut far) = duplex(1 << 16);
        let (mut near, mut arrived) = (CoalescingStream::new(near), [0; 64]);
        let headers = [0, 0, 2, HEADERS, 4, 0, 0, 0, 1, 7, 7];
        let end = [0, 0, 3, DATA, END_STREAM, 0, 0, 0, 1, 0, 0, 1];
        for (part, is_sent) in [
            (&b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"[..], false),
            (&headers[..], false),
            (&end[..], true),
            (&headers[..], false),
        ] {
            near.write_all(part).await.unwrap();
            turn(&mut near).await;
            let read = futures::FutureExt::now_or_never(far.read(&mut arrived));
            assert_eq!(read.map(Result::unwrap), is_sent.then_some(24 + headers.len() + end.len()));
        }
    }

    #[tokio::test]
    async fn a_later_message_of_a_call_and_a_probe_wait_for_nothing() {
        let (near, mut far) = duplex(1 << 16);
        let (mut near, mut arrived) = (CoalescingStream::new(near), [0; 64]);
        let [headers, message, ping] = [HEADERS, DATA, PING].map(|kind| [0, 0, 1, kind, 0, 0, 0, 0, 1, 7]);
        for (part, sent) in [(&headers[..], 0), (&message, 0), (&[], 20), (&message, 10), (&ping, 10)] {
            near.write_all(part).await.unwrap();
            turn(&mut near).await;
            let read = futures::FutureExt::now_or_never(far.read(&mut arrived));
            assert_eq!(read.map_or(0, Result::unwrap), sent);
        }
    }

    #[test]
    fn frames_are_followed_in_whatever_pieces_they_are_written() {
        // Its payload looks like the end of a stream.
        let data = [0, 0, 9, DATA, 0, 0, 0, 0, 1, 0, 0, 0, DATA, END_STREAM, 0, 0, 0, 1];
        let (headers, ping) = ([0, 0, 0, HEADERS, 4, 0, 0, 0, 1], [0, 0, 0, PING, 1, 0, 0, 0, 0]);
        let end = [0, 0, 0, HEADERS, 4 | END_STREAM, 0, 0, 0, 1];
        let open = [&headers[..], &data, &ping].concat();
        let whole = [&open[..], &end].concat();
        for size in 1..whole.len() {
            let has_end = |bytes: &[u8]| {
                let mut frames = Frames::default();
                bytes.chunks(size).for_each(|piece| frames.follow(piece));
                frames.has_end
            };
            assert_eq!((has_end(&open), has_end(&whole)), (false, true), "{size}");
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn what_is_put_off_does_not_wait_for_long_work_on_the_same_thread() {
        let (near, mut far) = duplex(1 << 16);
        let (arrived, waiting) = mpsc::channel();
        let working = tokio::spawn(async move {
            let work = tokio::spawn(async move { aside(|| waiting.recv_timeout(Duration::from_secs(10))) });
            // It was made last, so it runs first. As a connection does, it flushes whenever it is polled.
            tokio::spawn(async move {
                let mut near = CoalescingStream::new(near);
                near.write_all(b"a").await.unwrap();
                poll_fn::<(), _>(|cx| {
                    let _ = Pin::new(&mut near).poll_flush(cx);
                    Poll::Pending
                })
                .await;
            });
            work.await.unwrap()
        });
        far.read_u8().await.unwrap();
        // Nobody listens any more if it was too late.
        let _ = arrived.send(());
        assert_eq!(working.await.unwrap(), Ok(()));
    }

    #[tokio::test]
    async fn who_never_stops_talking_is_heard_all_the_same() {
        let (near, mut far) = duplex(1 << 16);
        let mut near = CoalescingStream::new(near);
        for _ in 0..=PUT_OFF_MAX {
            near.write_all(b"a").await.unwrap();
            turn(&mut near).await;
        }
        let mut arrived = [0; 64];
        assert_eq!(far.read(&mut arrived).await.unwrap(), usize::from(PUT_OFF_MAX) + 1);
    }
}
