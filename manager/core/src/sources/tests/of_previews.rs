use super::*;
use proto::wire::PreviewOptions;
use std::collections::BTreeMap;

const DAY: Duration = Duration::from_secs(86_400);

fn name(text: &str) -> Name {
    text.parse().unwrap()
}

fn with_branches(pattern: &str) -> FollowStackRequest {
    let previews = Some(PreviewOptions { branches: vec![pattern.into()], max: 2, ttl_ms: 0 });
    FollowStackRequest { previews, variables: [("A".into(), "shared".into())].into(), ..request(SSH) }
}

impl Cluster {
    fn follow_as(
        &mut self,
        user: Option<&User>,
        stack: &str,
        request: &FollowStackRequest,
    ) -> Result<(), SourceError> {
        let [webhook, ssh_key, deploy_key] = ["hook", "private", "public"].map(String::from);
        let generated = Generated { operator: Id::from_bits(801), webhook, ssh_key, deploy_key };
        let source = follow(&self.0.state, user, &name(stack), request, &generated, self.0.now)?;
        self.0.change(store(&self.0.state, &name(stack), source));
        Ok(())
    }

    fn with_template(pattern: &str) -> Self {
        let mut cluster = Self::new();
        cluster.follow_as(None, "shop-previews", &with_branches(pattern)).unwrap();
        cluster
    }

    /// Lists branches with their commits, and returns the previews that result.
    fn list(&mut self, heads: &[(&str, &str)]) -> Vec<String> {
        self.0.now = self.0.now + Duration::from_secs(1);
        let (stack, state) = (name("shop-previews"), &self.0.state);
        let heads =
            BTreeMap::from_iter(heads.iter().map(|(name, commit)| (name.to_string(), commit.to_string())));
        let source =
            previews::listed(state, &stack, state.source(&stack).unwrap().clone(), &heads, self.0.now);
        self.0.change(store(&self.0.state, &stack, source.unwrap()));
        self.previews()
    }

    fn previews(&mut self) -> Vec<String> {
        for _ in 0..2 {
            let mut ids = Ids(10_000 * u128::from(self.0.state.version()));
            for transaction in previews::decide(&self.0.state.clone(), self.0.now, &mut ids) {
                self.0.apply(&transaction);
            }
        }
        previews::of(&self.0.state, &name("shop-previews"))
            .iter()
            .map(|(name, ..)| name.to_string())
            .collect()
    }
}

#[test]
fn the_newest_branches_get_the_room_and_a_deleted_one_frees_it() {
    let mut cluster = Cluster::with_template("fix/*");
    let mut heads =
        vec![("main", "1"), ("fix/Cart", "1"), ("fix/a:b", "1"), ("fix/login", "1"), ("fix/old", "1")];
    assert_eq!(cluster.list(&heads), ["shop-fix-cart", "shop-fix-login"]);
    heads.push(("fix/urgent", "1"));
    assert_eq!(cluster.list(&heads), ["shop-fix-cart", "shop-fix-login"]);
    heads.remove(1);
    assert_eq!(cluster.list(&heads), ["shop-fix-login", "shop-fix-urgent"]);
    let url = &cluster.0.state.source(&name("shop-fix-urgent")).unwrap().repository.as_ref().unwrap().url;
    assert_eq!(url.reference, "refs/heads/fix/urgent");
    cluster.0.change(stack_requests::remove_source(&cluster.0.state, &name("shop-previews"), false).unwrap());
    assert_eq!(cluster.previews(), [""; 0]);
}

#[test]
fn an_expired_preview_returns_with_the_next_push() {
    let mut cluster = Cluster::with_template("*");
    assert_eq!(cluster.list(&[("a", "1"), ("b", "1"), ("c", "1")]), ["shop-a", "shop-b"]);
    cluster.0.now = cluster.0.now + 7 * DAY;
    assert_eq!(cluster.list(&[("a", "1"), ("b", "1"), ("c", "1")]), [""; 0]);
    assert_eq!(cluster.list(&[("a", "1"), ("b", "2"), ("c", "1")]), ["shop-b"]);
}

#[test]
fn a_preview_takes_no_name_that_is_in_use_and_removes_only_itself() {
    let mut cluster = Cluster::with_template("*");
    cluster.follow_as(None, "shop-staging", &request(SSH)).unwrap();
    let created = cluster.list(&[("staging", "1"), ("Staging", "1")]);
    assert!(created.len() == 2 && created.iter().all(|it| it.starts_with("shop-staging-")), "{created:?}");
    let taken = cluster.follow_as(None, &created[0], &request(SSH));
    assert_eq!(taken, Err(SourceError::IsPreview(name(&created[0]))));
    assert_eq!(cluster.list(&[]), [""; 0]);
    assert!(cluster.0.state.source(&name("shop-staging")).is_some());
}

#[test]
fn a_preview_has_only_its_stack_and_the_variables_of_previews() {
    let mut cluster = Cluster::with_template("*");
    cluster.set(None, "PRODUCTION", "secret").unwrap();
    cluster.list(&[("a", "1")]);
    let set = |cluster: &mut Cluster, stack: &str, pairs: [(&str, &str); 2]| {
        let edit =
            edit(&cluster.0.state, None, &name(stack), &Variables::from_iter(pairs), &[], &[]).unwrap();
        cluster.0.change(store(&cluster.0.state, &name(stack), edit.source));
    };
    set(&mut cluster, "shop-a", [("B", "own"), ("C", "own")]);
    let preview = |cluster: &Cluster| cluster.0.state.source(&name("shop-a")).unwrap().clone();
    let started = runs::start(preview(&cluster), "1", "", TokenDigest([5; 32]), cluster.0.now);
    cluster.0.change(store(&cluster.0.state, &name("shop-a"), started));
    assert_eq!(authz::find(&cluster.0.state, run_proof(5)).unwrap().stack_patterns(), ["shop-a"]);

    set(&mut cluster, "shop-previews", [("B", "shared"), ("D", "shared")]);
    cluster.previews();
    let source = previews::with_inherited(&cluster.0.state, preview(&cluster));
    assert_eq!(
        source.variables,
        Variables::from_iter([("A", "shared"), ("B", "own"), ("C", "own"), ("D", "shared")])
    );
    assert!(source.repository.unwrap().request.is_some());
}

#[test]
fn previews_need_their_whole_prefix_and_no_more_rights() {
    let mut cluster = Cluster::new();
    let mut eve = cluster.user("eve", UserRole::Operator, &["shop-previews", "shop-"]);
    let denied = cluster.follow_as(Some(&eve), "shop-previews", &with_branches("*"));
    assert_eq!(denied, Err(SourceError::PreviewsOutOfScope(shop())));
    eve.stack_prefixes.insert(name("shop-"));
    cluster.follow_as(Some(&eve), "shop-previews", &with_branches("*")).unwrap();
    for (request, expected) in [
        (FollowStackRequest { user: "eve".into(), ..with_branches("*") }, "omit --user"),
        (FollowStackRequest { url: format!("{SSH}#main"), ..with_branches("*") }, "remove the reference"),
        (with_branches("refs/pull/*"), "patterns of branches"),
        (with_branches("fix-?"), "only `*` is special"),
        (request(SSH), "creates previews"),
    ] {
        let error = cluster.follow_as(None, "shop-previews", &request).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn previews_go_with_a_pattern_or_their_template_only_if_that_is_asked_for() {
    let mut cluster = Cluster::with_template("a*");
    cluster.list(&[("a", "1")]);
    let template = name("shop-previews");
    let narrowed = cluster.follow_as(None, "shop-previews", &with_branches("b*"));
    assert_eq!(narrowed, Err(SourceError::DropsPreviews("shop-a".into())));
    assert_eq!(unfollow(&cluster.0.state, None, &template), Err(SourceError::HasPreviews(template.clone())));
    let eve = cluster.user("eve", UserRole::Operator, &["shop-previews"]);
    let removal = |user| previews::check_removal(&cluster.0.state, user, &template, true);
    assert_eq!([removal(None), removal(Some(&eve))], [Ok(()), Err(SourceError::PreviewsOutOfScope(shop()))]);
    cluster
        .follow_as(None, "shop-previews", &FollowStackRequest { force: true, ..with_branches("b*") })
        .unwrap();
    assert_eq!(cluster.list(&[("a", "1")]), [""; 0]);
}
