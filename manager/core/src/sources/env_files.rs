//! The files that a stack's variables came from. Each keeps its own values, because two services' files may use the same name.

use super::SourceError;
use crate::state::records::sources::Source;
use proto::{
    model::variables::{EnvFile, STORED_BYTES_MAX, Variables},
    wire,
};
use std::path::Path;

const FILES_MAX: usize = 32;
const PATH_BYTES_MAX: usize = 4096;

/// Records a change of variables, before [`Source::untrusted_variables`] has it. One that is set by name changes in every file.
pub(super) fn change(
    source: &mut Source,
    set: &Variables,
    unset: &[String],
    files: &[wire::EnvFile],
) -> Result<(), SourceError> {
    let is_valid = |file: &wire::EnvFile| {
        (1..=PATH_BYTES_MAX).contains(&file.path.len())
            && file.variables.keys().all(|it| set.0.contains_key(it))
    };
    if files.len() > FILES_MAX || !files.iter().all(is_valid) {
        return Err(SourceError::Invalid(
            "specify at most 32 env files, each with a path, and set all their variables",
        ));
    }
    let stored = &mut source.env_files;
    for file in stored.iter_mut() {
        file.variables.0.retain(|name, _| !unset.contains(name));
        // An admin who sets an operator's variable again must leave none of that operator's values.
        for (name, value) in &mut file.variables.0 {
            if let Some(new) =
                set.0.get(name).filter(|_| source.untrusted_variables.contains(name) || !is_in(files, name))
            {
                value.clone_from(new);
            }
        }
    }
    for file in files {
        let is_replaced = |old: &mut EnvFile| {
            old.path == file.path
                || is_same_file(&old.path, &file.path) && files.iter().all(|it| it.path != old.path)
        };
        let mut variables =
            Variables::from_iter(stored.extract_if(.., is_replaced).flat_map(|it| it.variables.0));
        variables.0.extend(file.variables.clone());
        variables.check()?;
        stored.push(EnvFile { path: file.path.clone(), variables });
    }
    stored.retain(|it| !it.variables.0.is_empty());
    // A script may name a new temporary file each time.
    while stored.len() > FILES_MAX
        || stored.iter().map(|it| it.variables.bytes()).sum::<usize>() > STORED_BYTES_MAX
    {
        stored.remove(0);
    }
    Ok(())
}

/// Returns whether one path is the other, or names it from outside the project. Two relative paths may be two services' files.
fn is_same_file(one: &str, other: &str) -> bool {
    let [one, other] = [one, other].map(|it| Path::new(it.trim_start_matches("./")));
    let contains =
        |long: &Path, short: &Path| (long.is_absolute() || long.starts_with("..")) && long.ends_with(short);
    one == other || contains(one, other) || contains(other, one)
}

fn is_in(files: &[wire::EnvFile], name: &str) -> bool {
    files.iter().any(|file| file.variables.contains_key(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn store(source: &mut Source, path: &str, value: &str) {
        let file = wire::EnvFile { path: path.into(), variables: [("KEY".into(), value.into())].into() };
        change(source, &Variables::from_iter([("KEY", value)]), &[], &[file]).unwrap();
    }

    fn values(source: &Source) -> Vec<(&str, &str)> {
        source.env_files.iter().map(|it| (it.path.as_str(), it.variables.0["KEY"].as_str())).collect()
    }

    #[test]
    fn each_file_keeps_its_value_until_the_variable_is_set_or_removed_by_name() {
        let mut source = Source::default();
        for (path, value) in [("db.env", "1"), ("app.env", "2"), ("db.env", "3")] {
            store(&mut source, path, value);
        }
        assert_eq!(values(&source), [("app.env", "2"), ("db.env", "3")]);
        change(&mut source, &Variables::from_iter([("KEY", "4"), ("NEW", "5")]), &[], &[]).unwrap();
        assert_eq!(values(&source), [("app.env", "4"), ("db.env", "4")]);
        change(&mut source, &Variables::default(), &["KEY".into()], &[]).unwrap();
        assert_eq!(source.env_files, []);
    }

    #[test]
    fn a_file_is_replaced_under_another_spelling_of_its_path() {
        let mut source = Source::default();
        for (path, value) in
            [("./db.env", "1"), ("db.env", "2"), ("/home/ann/db.env", "3"), ("api/db.env", "4")]
        {
            store(&mut source, path, value);
        }
        assert_eq!(values(&source), [("/home/ann/db.env", "3"), ("api/db.env", "4")]);
    }

    #[test]
    fn an_untrusted_value_is_replaced_in_every_file() {
        let mut source = Source::default();
        store(&mut source, "eve.env", "/etc");
        source.untrusted_variables.insert("KEY".into());
        store(&mut source, "admin.env", "/srv");
        assert_eq!(values(&source), [("eve.env", "/srv"), ("admin.env", "/srv")]);
    }

    #[test]
    fn the_oldest_files_make_room() {
        let mut source = Source::default();
        (0..40).for_each(|number| store(&mut source, &format!("tmp.{number}"), "1"));
        assert_eq!((source.env_files.len(), values(&source)[0].0), (32, "tmp.8"));
    }
}
