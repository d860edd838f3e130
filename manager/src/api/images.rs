//! RPCs with which users list and remove the cluster's images, and the authorization of loads through a context.

use crate::{
    caller::caller_node,
    clock::Clock,
    consensus::store::{ProposeError, Store},
    images::Images,
    rpc::status::{author_of, of_propose},
};
use manager_core::{
    images::{
        access::{self, AccessDenied},
        listing::{self, ListedImage},
        replication,
    },
    state::{
        Refusal, State,
        records::{
            catalog::{ImageName, Target},
            catalog_change::{CatalogChange, CatalogError},
        },
    },
};
use proto::{
    convert::check_image_reference,
    model::{NodeId, User},
    wire::{self, cluster_images_server},
};
use tonic::{Request, Response, Status};

/// Serves `shoal.v1.ClusterImages`.
pub(crate) struct ClusterImagesService {
    pub store: Store,
    pub clock: Clock,
    pub images: Images,
}

impl ClusterImagesService {
    pub(crate) fn server(self) -> cluster_images_server::ClusterImagesServer<Self> {
        cluster_images_server::ClusterImagesServer::new(self)
    }
}

#[proto::rpc_service]
impl cluster_images_server::ClusterImages for ClusterImagesService {
    async fn list_cluster_images(
        &self,
        request: Request<wire::ListClusterImagesRequest>,
    ) -> Result<Response<wire::ListClusterImagesResponse>, Status> {
        let author = author_of(&request)?;
        let state = self.store.current().await.map_err(of_propose)?;
        let images = listing::list(&state, author.person.as_ref(), self.clock.now());
        Ok(Response::new(wire::ListClusterImagesResponse {
            images: images.into_iter().map(|image| to_wire(&state, image)).collect(),
            desired_copies: count(replication::desired_copies(&state)),
        }))
    }

    async fn remove_cluster_image(
        &self,
        request: Request<wire::RemoveClusterImageRequest>,
    ) -> Result<Response<wire::RemoveImageResponse>, Status> {
        let (author, reference) = (author_of(&request)?, request.into_inner().reference);
        check_image_reference(&reference).map_err(|error| Status::invalid_argument(error.to_string()))?;
        let unknown =
            || Status::not_found(CatalogError::UnknownManifest { reference: reference.clone() }.to_string());
        let name = ImageName::parse(&reference).ok_or_else(unknown)?;
        if let Some(user) = &author.person {
            access::check_write(user, &name.repository).map_err(denied)?;
        }
        let (change, removed) = removal(&self.store.snapshot(), name).ok_or_else(unknown)?;
        match self.images.change(&author, vec![change]).await {
            Ok(_) => Ok(Response::new(removed)),
            Err(ProposeError::Refused(Refusal::Catalog(
                CatalogError::UnknownManifest { .. } | CatalogError::UnknownRepository { .. },
            ))) => Err(unknown()),
            Err(error) => Err(of_propose(error)),
        }
    }

    async fn authorize_image_load(
        &self,
        request: Request<wire::AuthorizeImageLoadRequest>,
    ) -> Result<Response<wire::AuthorizeImageLoadResponse>, Status> {
        let (via, request) = (caller_node(&request)?, request.into_inner());
        let author = self.images.author(via, "LoadImage", &request.user_id, &request.client_addr)?;
        if let Some(user) = &author.person {
            request.images.iter().try_for_each(|image| check_load(user, image)).map_err(denied)?;
        }
        let objects: Vec<String> = request.images.iter().flat_map(audited_objects).collect();
        if !objects.is_empty() {
            author.note(&self.store, objects).await.map_err(of_propose)?;
        }
        Ok(Response::new(wire::AuthorizeImageLoadResponse {}))
    }
}

/// Returns the change that removes an image and the report of it, or `None` if the catalog does not have the image.
fn removal(state: &State, name: ImageName) -> Option<(CatalogChange, wire::RemoveImageResponse)> {
    let ImageName { repository, target } = name;
    let found = state.catalog().repositories.get(&repository)?;
    found.resolve(&target)?;
    let mut removed = wire::RemoveImageResponse::default();
    let change = match target {
        Target::Tag(tag) => {
            removed.untagged.push(format!("{repository}:{tag}"));
            CatalogChange::DeleteTag { repository, tag }
        }
        Target::Digest(digest) => {
            let tags = found.tags.iter().filter(|(_, tagged)| **tagged == digest);
            removed.untagged.extend(tags.map(|(tag, _)| format!("{repository}:{tag}")));
            removed.deleted.push(digest.to_string());
            CatalogChange::DeleteManifest { repository, digest }
        }
    };
    Some((change, removed))
}

/// Checks every name of an image. An image without a name belongs to no stack.
fn check_load(user: &User, image: &wire::LoadedImage) -> Result<(), AccessDenied> {
    if image.references.is_empty() {
        return access::check_write(user, "<none>");
    }
    image.references.iter().try_for_each(|reference| {
        access::check_write(
            user,
            &ImageName::parse(reference).map(|name| name.repository).unwrap_or_default(),
        )
    })
}

fn audited_objects(image: &wire::LoadedImage) -> Vec<String> {
    if image.references.is_empty() {
        return vec![format!("image {}", image.id)];
    }
    image.references.iter().map(|reference| format!("image {reference} ({})", image.id)).collect()
}

fn to_wire(state: &State, image: ListedImage) -> wire::ClusterImage {
    let hostname = |id: &NodeId| {
        let description = state.node(*id).and_then(|node| node.description.as_ref());
        description.map_or_else(|| id.to_string(), |description| description.hostname.clone())
    };
    let mut nodes: Vec<String> = image.nodes.iter().map(hostname).collect();
    nodes.sort_unstable();
    wire::ClusterImage {
        repository: image.repository,
        tag: image.tag.unwrap_or_default(),
        digest: image.digest.into(),
        size_bytes: image.size,
        copies: count(image.copies),
        nodes,
        pushed_at: image.pushed_at.0,
        replicating: image.replicating,
    }
}

fn count(count: usize) -> u32 {
    u32::try_from(count).unwrap_or(u32::MAX)
}

fn denied(denied: AccessDenied) -> Status {
    Status::permission_denied(denied.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::model::{PersonId, Timestamp, TokenDigest, UserRole};

    fn may_load(level: UserRole, stacks: &[&str], references: &[&str]) -> bool {
        let user = User {
            id: PersonId::from_bits(1),
            name: "eve".parse().unwrap(),
            level,
            stacks: stacks.iter().map(|stack| stack.parse().unwrap()).collect(),
            stack_prefixes: Default::default(),
            token: TokenDigest([0; 32]),
            expiry: None,
            created_at: Timestamp(0),
        };
        let references = references.iter().map(ToString::to_string).collect();
        check_load(&user, &wire::LoadedImage { id: String::new(), references }).is_ok()
    }

    #[test]
    fn a_user_of_a_stack_loads_only_images_whose_names_are_all_in_its_namespace() {
        const OWN: &str = "shoal.internal/shop/app:1";
        assert!(may_load(UserRole::Operator, &["shop"], &[OWN]));
        for others in
            [&[][..], &["app:1"], &["shoal.internal/shop:1"], &[OWN, "shoal.internal/shopping/app:1"]]
        {
            assert!(!may_load(UserRole::Operator, &["shop"], others), "{others:?}");
            assert!(may_load(UserRole::Operator, &[], others), "{others:?}");
            assert!(!may_load(UserRole::Viewer, &[], others), "{others:?}");
        }
    }
}
