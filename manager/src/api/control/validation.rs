//! Combines the problems of resolving a spec's names with those of validating it.

use proto::model::Problems;
use std::collections::HashSet;

/// Returns the validated spec, or the problems of both steps.
///
/// Validation does not see the `unresolved` entries, so its indexes in their lists are not those of the request. Such a
/// problem gets the path of the list.
pub(super) fn combine<T>(mut unresolved: Problems, validated: Result<T, Problems>) -> Result<T, Problems> {
    let mut invalid = match validated {
        Ok(spec) => return unresolved.finish(spec),
        Err(invalid) => invalid,
    };
    let shortened: HashSet<_> =
        unresolved.0.iter().map(|it| (it.object.clone(), list_of(&it.path))).collect();
    for problem in &mut invalid.0 {
        let list = list_of(&problem.path);
        if shortened.contains(&(problem.object.clone(), list.clone())) {
            problem.path = list;
        }
    }
    unresolved.0.extend(invalid.0);
    Err(unresolved)
}

fn list_of(path: &str) -> String {
    path.split('[').next().unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::model::field_path::{PUBLISH, SECRET};

    #[test]
    fn an_index_in_a_shortened_list_is_dropped() {
        let mut invalid = Problems::one(SECRET.at(0), "bad target");
        invalid.add(PUBLISH.at(1), "bad port");
        let all = combine::<()>(Problems::one(SECRET.at(0), "not found"), Err(invalid)).unwrap_err();
        let paths: Vec<_> = all.0.into_iter().map(|problem| problem.path).collect();
        assert_eq!(paths, ["task.container.secrets[0]", "task.container.secrets", "ports[1]"]);
    }
}
