//! The open uploads of this manager. They are not replicated, and do not survive a restart.

use super::{
    error::{ApiError, Code},
    route::Name,
};
use http::StatusCode;
use proto::model::PersonId;
use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};
use worker_images::Upload;

/// The maximum number of open uploads. Each has an open file.
const SESSIONS_MAX: usize = 256;
/// The same for one user.
const SESSIONS_PER_USER_MAX: usize = 64;
/// How long an upload stays open without a request.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);

/// The only user and repository for which a session is valid.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Owner {
    pub user: PersonId,
    pub name: Name,
}

struct Session {
    owner: Owner,
    /// `None` while a request has it.
    upload: Option<Upload>,
    /// The bytes that have been acknowledged.
    size: u64,
    used_at: Instant,
}

/// The sessions by ID.
#[derive(Default)]
pub(super) struct Sessions(Mutex<BTreeMap<String, Session>>);

/// One request's exclusive use of a session. Dropping it ends the session, so a request that fails or is cut off leaves
/// nothing behind.
pub(super) struct Lease<'a> {
    sessions: &'a Sessions,
    pub id: String,
    is_released: bool,
}

impl Sessions {
    /// Opens a session, which has no upload until the lease is released.
    pub(super) fn open(&self, owner: Owner) -> Result<Lease<'_>, ApiError> {
        let id = new_uuid()?;
        let mut sessions = self.lock();
        let of_user = sessions.values().filter(|session| session.owner.user == owner.user).count();
        if of_user >= SESSIONS_PER_USER_MAX || sessions.len() >= SESSIONS_MAX {
            let message = format!(
                "too many open uploads (at most {SESSIONS_PER_USER_MAX} per user and {SESSIONS_MAX} per manager): finish or \
                 cancel some, or wait {} minutes for abandoned ones to expire",
                IDLE_TIMEOUT.as_secs() / 60
            );
            return Err(ApiError::new(Code::TooManyRequests, message));
        }
        sessions.insert(id.clone(), Session { owner, upload: None, size: 0, used_at: Instant::now() });
        Ok(Lease { sessions: self, id, is_released: false })
    }

    /// Takes a session's upload for one request.
    pub(super) fn lease(&self, id: &str, owner: &Owner) -> Result<(Lease<'_>, Upload), ApiError> {
        let upload = find(&mut self.lock(), id, owner)?.upload.take().ok_or_else(|| {
            ApiError::new(
                Code::BlobUploadInvalid,
                format!("upload {id} is receiving another chunk: send chunks in order"),
            )
            .with_status(StatusCode::RANGE_NOT_SATISFIABLE)
        })?;
        Ok((Lease { sessions: self, id: id.to_owned(), is_released: false }, upload))
    }

    /// Returns the number of bytes that a session has acknowledged.
    pub(super) fn size(&self, id: &str, owner: &Owner) -> Result<u64, ApiError> {
        find(&mut self.lock(), id, owner).map(|session| session.size)
    }

    /// Ends a session. Returns its upload unless a request has it.
    pub(super) fn cancel(&self, id: &str, owner: &Owner) -> Result<Option<Upload>, ApiError> {
        let mut sessions = self.lock();
        find(&mut sessions, id, owner)?;
        Ok(sessions.remove(id).and_then(|session| session.upload))
    }

    /// Ends the abandoned sessions, and returns their uploads.
    pub(super) fn expire(&self, now: Instant) -> Vec<Upload> {
        let mut sessions = self.lock();
        let expired = sessions.extract_if(.., |_, session| {
            session.upload.is_some() && now.duration_since(session.used_at) >= IDLE_TIMEOUT
        });
        expired.filter_map(|(_, session)| session.upload).collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Session>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Lease<'_> {
    /// Keeps the session open for the next request. Fails if it was canceled meanwhile.
    pub(super) fn release(mut self, upload: Upload) -> Result<(), ApiError> {
        self.is_released = true;
        let mut sessions = self.sessions.lock();
        let session = sessions.get_mut(&self.id).ok_or_else(|| unknown(&self.id))?;
        (session.size, session.used_at) = (upload.size(), Instant::now());
        session.upload = Some(upload);
        Ok(())
    }

    /// Fails if the session was canceled while this request had it.
    pub(super) fn check(&self) -> Result<(), ApiError> {
        if self.sessions.lock().contains_key(&self.id) { Ok(()) } else { Err(unknown(&self.id)) }
    }
}

impl Drop for Lease<'_> {
    fn drop(&mut self) {
        if !self.is_released {
            self.sessions.lock().remove(&self.id);
        }
    }
}

fn find<'a>(
    sessions: &'a mut BTreeMap<String, Session>,
    id: &str,
    owner: &Owner,
) -> Result<&'a mut Session, ApiError> {
    let session =
        sessions.get_mut(id).filter(|session| session.owner == *owner).ok_or_else(|| unknown(id))?;
    session.used_at = Instant::now();
    Ok(session)
}

fn unknown(id: &str) -> ApiError {
    let message = format!(
        "upload {id:.40} is not open on this manager: start it again, and send all of its requests to one manager"
    );
    ApiError::new(Code::BlobUploadUnknown, message)
}

/// Returns a random (version 4) UUID, which the specification requires in the location of an upload.
fn new_uuid() -> Result<String, ApiError> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes)
        .map_err(|error| ApiError::unavailable(format!("cannot generate an upload ID: {error}")))?;
    (bytes[6], bytes[8]) = ((bytes[6] & 0x0f) | 0x40, (bytes[8] & 0x3f) | 0x80);
    let hex = format!("{:032x}", u128::from_be_bytes(bytes));
    Ok([&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::content_digest::Algorithm;
    use worker_images::ReplicaStore;

    fn owner(user: u32, name: &str) -> Owner {
        Owner { user: PersonId::from_bits(user.into()), name: Name::parse(name).unwrap() }
    }

    /// Opens a session with three bytes.
    fn open(sessions: &Sessions, root: &tempfile::TempDir) -> String {
        let mut upload = ReplicaStore::open(root.path()).unwrap().upload(Algorithm::Sha256).unwrap();
        upload.write(b"abc").unwrap();
        let lease = sessions.open(owner(1, "app")).unwrap();
        let id = lease.id.clone();
        lease.release(upload).unwrap();
        id
    }

    fn files(root: &tempfile::TempDir) -> usize {
        std::fs::read_dir(root.path().join("uploads")).unwrap().count()
    }

    #[test]
    fn a_session_serves_one_request_of_its_owner_at_a_time() {
        let (sessions, root, ours) = (Sessions::default(), tempfile::tempdir().unwrap(), owner(1, "app"));
        let id = open(&sessions, &root);
        for other in [owner(2, "app"), owner(1, "other")] {
            assert_eq!(sessions.size(&id, &other).unwrap_err().code, Code::BlobUploadUnknown);
            assert!(sessions.lease(&id, &other).is_err() && sessions.cancel(&id, &other).is_err());
        }
        let (lease, upload) = sessions.lease(&id, &ours).unwrap();
        assert_eq!(sessions.lease(&id, &ours).err().unwrap().code, Code::BlobUploadInvalid);
        assert_eq!(sessions.size(&id, &ours), Ok(3));
        assert!(sessions.cancel(&id, &ours).unwrap().is_none());
        assert!(lease.check().is_err() && lease.release(upload).is_err());
        assert_eq!(files(&root), 0);
    }

    #[test]
    fn abandoned_and_failed_uploads_leave_nothing() {
        let (sessions, root) = (Sessions::default(), tempfile::tempdir().unwrap());
        open(&sessions, &root);
        assert!(sessions.expire(Instant::now()).is_empty());
        assert_eq!(sessions.expire(Instant::now() + IDLE_TIMEOUT).len(), 1);
        assert_eq!(files(&root), 0);

        let busy = sessions.lease(&open(&sessions, &root), &owner(1, "app")).unwrap();
        sessions.expire(Instant::now() + IDLE_TIMEOUT);
        assert_eq!(busy.0.check(), Ok(()));
        drop(busy);
        assert!(sessions.lock().is_empty() && files(&root) == 0);
    }

    #[test]
    fn sessions_are_limited_per_user_and_in_total() {
        let sessions = Sessions::default();
        let fill = |user| std::iter::from_fn(|| sessions.open(owner(user, "app")).ok()).collect::<Vec<_>>();
        let mut leases: Vec<_> = (0..5).map(fill).collect();
        assert_eq!(leases.iter().map(Vec::len).collect::<Vec<_>>(), [64, 64, 64, 64, 0]);
        leases[0].pop();
        assert_eq!(fill(4).len(), 1);
    }
}
