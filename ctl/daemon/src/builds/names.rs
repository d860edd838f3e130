//! Validation of the names that a build gives to its image.

use manager_core::{images::access, state::records::catalog::is_internal};
use proto::{error_chain::full_chain, model::User, wire::BuildOptions};
use tonic::Status;
use worker_images::Reference;

/// The maximum number of tags of one build.
const TAGS_MAX: usize = 100;

/// The validated names of a build.
#[derive(Debug)]
pub(super) struct Names {
    pub tags: Vec<Reference>,
    pub push: bool,
    /// Its tag is meaningless.
    pub repository: Option<Reference>,
}

impl Names {
    /// Parses the names, and checks that `user` may write them. `None` is root.
    pub(super) fn parse(options: &BuildOptions, user: Option<&User>) -> Result<Self, Status> {
        if options.tags.len() > TAGS_MAX {
            return Err(Status::invalid_argument(format!("a build can have at most {TAGS_MAX} tags")));
        }
        if options.push && options.tags.is_empty() {
            return Err(Status::invalid_argument("cannot push an image without a name: add --tag"));
        }
        let mut tags = Vec::new();
        for text in &options.tags {
            let tag = parse("tag", text)?;
            if tag.digest().is_some() {
                return Err(Status::invalid_argument(format!("invalid tag {tag}: remove the digest")));
            }
            if !tags.contains(&tag) {
                tags.push(tag);
            }
        }
        let repository = match options.repository.as_str() {
            "" => None,
            text => Some(parse("repository", text)?),
        };
        if repository
            .as_ref()
            .is_some_and(|name| name.name() != options.repository || !is_internal(&name.name()))
        {
            return Err(Status::invalid_argument(format!(
                "invalid repository {}: expected shoal.internal/NAME, without a tag or digest",
                options.repository
            )));
        }
        if let Some(user) = user {
            for name in tags.iter().chain(&repository) {
                access::check_write(user, &name.name())
                    .map_err(|denied| Status::permission_denied(denied.to_string()))?;
            }
        }
        Ok(Self { tags, push: options.push, repository })
    }

    /// Returns a repository of the cluster that the image is pushed to, if there is one.
    pub(super) fn cluster_repository(&self) -> Option<String> {
        let pushed = self.tags.iter().filter(|_| self.push).chain(&self.repository);
        pushed.map(Reference::name).find(|name| is_internal(name))
    }

    /// Lists the names for the audit log.
    pub(super) fn audited(&self) -> Vec<String> {
        let tags = self.tags.iter().map(Reference::to_string);
        let names = tags.chain(self.repository.iter().map(Reference::name));
        names.map(|name| format!("image {name}")).collect()
    }
}

fn parse(kind: &str, text: &str) -> Result<Reference, Status> {
    text.parse::<Reference>()
        .map_err(|error| Status::invalid_argument(format!("invalid {kind}: {}", full_chain(&error))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::model::{PersonId, Timestamp, TokenDigest, UserRole};
    use tonic::Code;

    fn options(tags: &[&str], repository: &str) -> BuildOptions {
        let tags = tags.iter().map(ToString::to_string).collect();
        BuildOptions { tags, repository: repository.to_owned(), ..Default::default() }
    }

    #[test]
    fn invalid_names_are_rejected() {
        let pinned = format!("app@sha256:{}", "0".repeat(64));
        for (options, expected) in [
            (options(&["App"], ""), "must be lowercase"),
            (options(&[&pinned], ""), "remove the digest"),
            (options(&[], "app"), "expected shoal.internal/NAME"),
            (options(&[], "shoal.internal/app:1"), "without a tag or digest"),
            (options(&["app"; 101], ""), "at most 100 tags"),
            (BuildOptions { push: true, ..options(&[], "") }, "add --tag"),
        ] {
            let status = Names::parse(&options, None).unwrap_err();
            assert!(status.message().contains(expected), "{status}");
        }
    }

    #[test]
    fn a_user_of_a_stack_names_images_only_in_its_namespace() {
        let user = User {
            id: PersonId::from_bits(1),
            name: "eve".parse().unwrap(),
            level: UserRole::Operator,
            stacks: ["shop".parse().unwrap()].into(),
            stack_prefixes: Default::default(),
            token: TokenDigest([0; 32]),
            expiry: None,
            created_at: Timestamp(0),
        };
        let own = options(
            &["shoal.internal/shop/app", "shoal.internal/shop/app:latest"],
            "shoal.internal/shop/web",
        );
        let names = Names::parse(&own, Some(&user)).unwrap();
        assert_eq!(
            names.audited(),
            ["image shoal.internal/shop/app:latest", "image shoal.internal/shop/web"]
        );
        assert_eq!(names.cluster_repository().as_deref(), Some("shoal.internal/shop/web"));
        for other in [options(&["app:1"], ""), options(&[], "shoal.internal/blog/web")] {
            assert_eq!(Names::parse(&other, Some(&user)).unwrap_err().code(), Code::PermissionDenied);
        }
    }
}
