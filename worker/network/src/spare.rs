//! A network namespace that is made before a container asks for it: making one is a third of what its network takes.

use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::oneshot::{self, error::TryRecvError};

use crate::container::no_router;
use crate::error::NetworkError;
use crate::namespace::Namespace;
use crate::sysctl;

/// At most one, from a node's first container on. It has no file, so it goes with the daemon.
#[derive(Debug, Default)]
pub(crate) struct Spare(Mutex<Option<oneshot::Receiver<Namespace>>>);

impl Spare {
    /// The namespace of a container, which passes no packets on: the one that is at this path, else the spare one, else a new one.
    pub(crate) async fn namespace_at(&self, path: &Path) -> Result<Namespace, NetworkError> {
        if !Namespace::is_bound(path)?
            && let Some(spare) = self.take()
            && spare.bind_to(path)?
        {
            return Ok(Namespace::open(path)?);
        }
        Ok(sysctl::namespace_with(path, no_router()).await?)
    }

    /// Has one made for the next container, unless there is one or will be.
    pub(crate) fn renew(&self) {
        self.coming().get_or_insert_with(|| {
            let (made, coming) = oneshot::channel();
            tokio::spawn(async move {
                // What is wrong is told when a container makes its own.
                let settle = |path: &Path| sysctl::maker(path.to_owned(), no_router())();
                if let Ok(namespace) = Namespace::temporary_with(settle).await {
                    drop(made.send(namespace));
                }
            });
            coming
        });
    }

    fn take(&self) -> Option<Namespace> {
        let mut coming = self.coming();
        match coming.as_mut()?.try_recv() {
            Err(TryRecvError::Empty) => None,
            made => {
                *coming = None;
                made.ok()
            }
        }
    }

    fn coming(&self) -> MutexGuard<'_, Option<oneshot::Receiver<Namespace>>> {
        // Guards nothing that could be left half-way.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::{self, File};
    use std::os::fd::AsFd;
    use std::os::unix::fs::MetadataExt;

    /// Waits until there is one, and says its number.
    async fn ready(spare: &Spare) -> u64 {
        spare.renew();
        let coming = spare.coming().take().unwrap();
        let (namespace, (made, again)) = (coming.await.unwrap(), oneshot::channel());
        let number = File::from(namespace.as_fd().try_clone_to_owned().unwrap()).metadata().unwrap().ino();
        made.send(namespace).unwrap();
        *spare.coming() = Some(again);
        number
    }

    #[tokio::test]
    async fn it_goes_to_one_container_and_never_takes_the_place_of_a_namespace() {
        let (folder, spare) = (tempfile::tempdir().unwrap(), Spare::default());
        let [one, two, three] = ["one", "two", "three"].map(|name| folder.path().join(name));
        let given = async |path: &Path| {
            spare.namespace_at(path).await.unwrap();
            fs::metadata(path).unwrap().ino()
        };
        let first = ready(&spare).await;
        let mut numbers = vec![given(&one).await, given(&two).await];
        let second = ready(&spare).await;
        numbers.extend([given(&one).await, given(&three).await]);
        [&one, &two, &three].iter().for_each(|path| assert!(Namespace::remove(path).unwrap()));
        assert_ne!(numbers.remove(1), first);
        assert_eq!(numbers, [first, first, second]);
    }
}
