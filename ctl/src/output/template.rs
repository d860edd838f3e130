//! Go templates with the helper functions docker gives them.

use super::json;
use crate::error::CliError;
use docker_core::omit;
use gotmpl::{MissingKey, Template, TemplateError, Value};
use serde::Serialize;
use std::sync::Arc;

/// Says why a `--format` can't be carried out.
#[derive(Debug, thiserror::Error)]
pub enum FormatError {
    /// Not a template.
    #[error("--format: {0}; see https://docs.docker.com/go/formatting/ for the template syntax")]
    Parse(TemplateError),
    /// A field the object does not have.
    #[error("--format: unknown field `{field}`; available {place}: {known}")]
    Field {
        /// What the template asked for.
        field: String,
        /// Where it should have been.
        place: String,
        /// What there is.
        known: String,
    },
    /// Anything else that went wrong.
    #[error("--format: {0}")]
    Execute(TemplateError),
}

/// What the helper functions make of a header: it is to stay readable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    /// An object.
    Object,
    /// The names of the columns.
    Header,
}

/// A template that was read, with its text.
pub struct Parsed {
    template: Template,
    source: String,
}

/// Reads a template; `\t` and `\n` written as two characters mean tab and line end.
pub fn parse(source: &str, target: Target) -> Result<Parsed, FormatError> {
    let source = source.replace("\\t", "\t").replace("\\n", "\n");
    let template = Template::new("").missing_key(MissingKey::Error);
    let template = with_functions(template, target).parse(&source).map_err(FormatError::Parse)?;
    Ok(Parsed { template, source })
}

/// Executes a template on an object. As in Go, it can read the empty fields that the object's JSON omits.
pub fn render<T: Serialize>(template: &Parsed, object: &T) -> Result<String, CliError> {
    let sparse = json::template_value(object)?;
    match execute(template, &sparse) {
        Err(FormatError::Field { .. }) => {}
        result => return Ok(result?),
    }
    let full = json::from_json(omit::with_empty_fields(object)?);
    let is_named = |name: &str| {
        template.source.split(|c: char| !c.is_alphanumeric() && c != '_').any(|word| word == name)
    };
    // gotmpl accepts any field of nil, so a trial with empty maps finds the typos. It would mislead a comparison with nil.
    if !is_named("nil") {
        let strict = restore_fields(&sparse, &full, &|_| true, &Value::Map(Arc::default()));
        if let Err(error @ FormatError::Field { .. }) = execute(template, &strict) {
            return Err(error.into());
        }
    }
    // `json` still omits the other empty fields.
    Ok(execute(template, &restore_fields(&sparse, &full, &is_named, &Value::Nil))?)
}

/// Adds the wanted fields that only `full` has to `sparse`, at any depth. Those that are nil get the value `unset`.
fn restore_fields(sparse: &Value, full: &Value, is_wanted: &dyn Fn(&str) -> bool, unset: &Value) -> Value {
    match (sparse, full) {
        (Value::List(sparse), Value::List(full)) => {
            let pairs = sparse.iter().zip(full.iter());
            Value::List(pairs.map(|(sparse, full)| restore_fields(sparse, full, is_wanted, unset)).collect())
        }
        (Value::Map(sparse), Value::Map(full)) => {
            let fields = full.iter().filter_map(|(name, full)| {
                let value = match sparse.get(name) {
                    Some(sparse) => restore_fields(sparse, full, is_wanted, unset),
                    None if !is_wanted(name) => return None,
                    None if *full == Value::Nil => unset.clone(),
                    None => full.clone(),
                };
                Some((name.clone(), value))
            });
            Value::Map(Arc::new(fields.collect()))
        }
        _ => sparse.clone(),
    }
}

/// Executes a template on a value. A missing field is an error.
pub fn execute(Parsed { template, source }: &Parsed, object: &Value) -> Result<String, FormatError> {
    template.execute_to_string(object).map_err(|error| match error {
        TemplateError::MissingKey { key } => {
            let (place, fields) =
                place_of(&key, source, object).unwrap_or(("at the top level".to_owned(), object));
            let known: Vec<&str> = match fields {
                Value::Map(fields) => fields.keys().map(AsRef::as_ref).collect(),
                _ => Vec::new(),
            };
            let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
            FormatError::Field { field: key, place, known }
        }
        error => FormatError::Execute(error),
    })
}

/// Where below the top a template looks for a field that is missing, in words and as a value.
fn place_of<'a>(missing: &str, source: &str, object: &'a Value) -> Option<(String, &'a Value)> {
    let words = source.split(|c: char| !c.is_alphanumeric() && c != '_' && c != '.');
    words.filter_map(|word| word.strip_prefix('.')).find_map(|path| {
        let names: Vec<&str> = path.split('.').collect();
        let depth = names.iter().position(|name| *name == missing).filter(|depth| *depth > 0)?;
        let at = names[..depth].iter().try_fold(object, |at, name| at.field(name))?;
        at.field(missing).is_none().then(|| (format!("in .{}", names[..depth].join(".")), at))
    })
}

fn with_functions(template: Template, target: Target) -> Template {
    let template = template.func("pad", |args| {
        let count = |nth: usize| args.get(nth).and_then(Value::as_int).unwrap_or(0).clamp(0, 1000) as usize;
        Ok(format!("{}{}{}", " ".repeat(count(1)), text(args, 0), " ".repeat(count(2))).into_value())
    });
    if target == Target::Header {
        let names = ["json", "split", "join", "title", "lower", "upper", "truncate"];
        return names.into_iter().fold(template, |template, name| {
            template.func(name, |args| Ok(args.first().cloned().unwrap_or(Value::Nil)))
        });
    }
    template
        .func("json", |args| Ok(json::compact(args.first().unwrap_or(&Value::Nil)).into_value()))
        .func("lower", |args| Ok(text(args, 0).to_lowercase().into_value()))
        .func("upper", |args| Ok(text(args, 0).to_uppercase().into_value()))
        .func("title", |args| Ok(title(&text(args, 0)).into_value()))
        .func("truncate", |args| {
            let most = args.get(1).and_then(Value::as_int).unwrap_or(0).max(0) as usize;
            Ok(text(args, 0).chars().take(most).collect::<String>().into_value())
        })
        .func("split", |args| {
            let (whole, separator) = (text(args, 0), text(args, 1));
            Ok(Value::List(whole.split(separator.as_str()).map(Value::from).collect()))
        })
        .func("join", |args| {
            let items = match args.first() {
                Some(Value::List(items)) => items.iter().map(ToString::to_string).collect(),
                Some(Value::Nil) => Vec::new(),
                _ => vec![text(args, 0)],
            };
            Ok(items.join(&text(args, 1)).into_value())
        })
}

fn text(args: &[Value], nth: usize) -> String {
    args.get(nth).map(ToString::to_string).unwrap_or_default()
}

/// Each word with its first letter in capitals.
fn title(text: &str) -> String {
    text.split_inclusive(char::is_whitespace).map(super::quote::capitalised).collect()
}

trait IntoValue {
    fn into_value(self) -> Value;
}

impl IntoValue for String {
    fn into_value(self) -> Value {
        Value::from(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(source: &str) -> Result<String, FormatError> {
        let object = serde_json::json!({"ID": "abc", "Spec": {"Name": "web app", "Labels": {"tier": "front"}}, "N": 3});
        execute(&parse(source, Target::Object)?, &json::template_value(&object).unwrap())
    }

    #[test]
    fn templates_have_dockers_functions() {
        for (source, expected) in [
            ("{{.ID}}\\t{{.N}}", "abc\t3"),
            ("{{json .Spec.Labels}}", r#"{"tier":"front"}"#),
            ("{{upper .ID}} {{title .Spec.Name}} {{truncate .Spec.Name 3}}", "ABC Web App web"),
            (r#"{{join (split .Spec.Name " ") "-"}}"#, "web-app"),
            (r#"{{pad .ID 1 2}}|"#, " abc  |"),
            (r#"{{index .Spec.Labels "tier"}}"#, "front"),
            (r#"{{if eq .N 3}}three{{end}}"#, "three"),
            (r#"{{printf "%-5s|" .ID}}"#, "abc  |"),
        ] {
            assert_eq!(run(source).unwrap(), expected, "{source}");
        }
    }

    #[test]
    fn an_unknown_field_is_refused_with_those_there_are() {
        let error = run("{{.Nope}}").unwrap_err().to_string();
        assert_eq!(error, "--format: unknown field `Nope`; available at the top level: ID, N, Spec");
        for source in ["{{.Spec.Nope}}", "{{.ID}}: {{json .Spec.Nope.Deeper}}", "{{with .Spec.Nope}}x{{end}}"]
        {
            let error = run(source).unwrap_err().to_string();
            assert_eq!(error, "--format: unknown field `Nope`; available in .Spec: Labels, Name", "{source}");
        }
        assert!(run("{{.ID").unwrap_err().to_string().starts_with("--format: template: "));
    }

    #[test]
    fn functions_leave_a_header_as_it_is() {
        let template = parse("{{upper .ID}} {{json .N}}", Target::Header).unwrap();
        let header = json::template_value(&serde_json::json!({"ID": "Id", "N": "Count"})).unwrap();
        assert_eq!(execute(&template, &header).unwrap(), "Id Count");
    }
}
