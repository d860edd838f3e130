use super::*;
use crate::{model::ServiceSpec, wire};
use proptest::prelude::*;
use std::collections::BTreeMap;

#[test]
fn every_path_exists_in_the_schema() {
    let lines = include_str!(concat!(env!("OUT_DIR"), "/fields.txt")).lines();
    let types: BTreeMap<&str, &str> = lines.filter_map(|line| line.split_once(' ')).collect();
    for (message, fields) in ALL {
        for field in *fields {
            let found = field
                .base
                .split('.')
                .try_fold(*message, |parent, name| types.get(format!("{parent}.{name}").as_str()).copied());
            assert!(found.is_some(), "{message} has no {}", field.base);
        }
    }
}

#[test]
fn a_problem_has_the_index_of_its_entry_in_the_request() {
    let second_invalid = |valid: &str| vec![valid.to_owned(), "? ?".to_owned()];
    let container = wire::ContainerSpec {
        image: "app".into(),
        env: second_invalid("A=b"),
        groups: second_invalid("audio"),
        cap_add: second_invalid("KILL"),
        ..Default::default()
    };
    let task = wire::TaskSpec {
        container: Some(container),
        constraints: second_invalid("node.role==manager"),
        ..Default::default()
    };
    let paths = |targets: &[u32]| {
        let port = |&target| wire::PublishedPort { target, published: 80, ..Default::default() };
        let ports = targets.iter().map(port).collect();
        let spec =
            wire::ServiceSpec { name: "web".into(), task: Some(task.clone()), ports, ..Default::default() };
        ServiceSpec::try_from(spec).unwrap_err().0.into_iter().map(|problem| problem.path).collect::<Vec<_>>()
    };
    assert_eq!(
        paths(&[1, 2]),
        [
            "task.container.env[1]",
            "task.container.groups[1]",
            "task.container.cap_add[1]",
            "task.constraints[1]",
            "ports[1]"
        ]
    );
    assert_eq!(paths(&[0, 1, 2])[4..], ["ports[0]", "ports"], "a valid entry is never blamed");
}

#[test]
fn ancestors_end_at_the_outermost_field() {
    assert_eq!(ancestors("a.b[1].c").collect::<Vec<_>>(), ["a.b[1].c", "a.b[1]", "a.b", "a"]);
    assert_eq!(ancestors("").count(), 0);
}

#[test]
fn flags_are_renamed_except_in_quotes() {
    let renamed = |message| rename_flags(message, &|path| Some(format!("<{path}>")));
    assert_eq!(renamed("add --network or --publish"), "add <task.attachments> or <ports>");
    assert_eq!(
        renamed("--network host (--dns-search)"),
        "<task.network> host (<task.container.dns.searches>)"
    );
    for kept in ["run `shoal swarm update --allow devices`", "a--env --environment --"] {
        assert_eq!(renamed(kept), kept);
    }
}

proptest! {
    #[test]
    fn renaming_a_flag_to_itself_changes_nothing(message in "(--env|--|[ `(é-]|x){0,20}") {
        prop_assert_eq!(rename_flags(&message, &|_| Some("--env".to_owned())), message);
    }
}
