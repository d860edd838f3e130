//! `service ps`.

use super::Session;
use crate::{
    args::service::PsArgs,
    commands::task_list::{self, Of},
    error::CliError,
    output::times,
};
use proto::wire::{GetServiceRequest, Service};

/// Lists the tasks of services. Who reads the table is also told of images that services follow.
pub async fn run(session: &Session, args: PsArgs) -> Result<(), CliError> {
    let is_table = args.tasks.list.format.is_none() && !args.tasks.list.quiet;
    let named = if is_table { args.services.clone() } else { Vec::new() };
    task_list::run(session, &args.tasks, Of::Services(args.services)).await?;
    for service in named {
        let mut control = session.client().await?.control();
        // It was there a moment ago; if it is gone now, so is the news.
        if let Ok(found) = control.get_service(GetServiceRequest { service }).await
            && let Some(news) = image_news(&found.into_inner(), times::now_ms())
        {
            session.printer.note(&news);
        }
    }
    Ok(())
}

/// What the tag of its image has led to last, or why it leads to nothing.
fn image_news(service: &Service, now_ms: i64) -> Option<String> {
    let spec = service.spec.as_ref()?;
    spec.image_updates.as_ref()?;
    let (name, watch) = (&spec.name, service.image_watch.as_ref()?);
    if !watch.waits.is_empty() {
        return Some(format!("{name} is not following its image: {}", watch.waits));
    }
    let last = watch.last.as_ref().filter(|last| last.revision == service.revision)?;
    Some(format!("{name} follows its image, which changed {}", times::ago(last.at, now_ms)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::fixtures::{self, NOW_MS};
    use proto::wire::{ImageUpdate, ImageUpdates, ImageWatch};

    #[test]
    fn only_what_concerns_the_present_tasks_is_told() {
        let mut web = fixtures::web();
        web.revision = 2;
        let last = Some(ImageUpdate { revision: 2, digest: "sha256:b".into(), at: NOW_MS - 60_000 });
        web.image_watch = Some(ImageWatch { last, ..Default::default() });
        assert_eq!(image_news(&web, NOW_MS), None, "it does not follow any more");
        web.spec.as_mut().unwrap().image_updates = Some(ImageUpdates::default());
        let told = image_news(&web, NOW_MS).unwrap();
        assert_eq!(told, "web follows its image, which changed About a minute ago");
        web.revision = 3;
        assert_eq!(image_news(&web, NOW_MS), None);
        web.image_watch.as_mut().unwrap().waits = "no answer".into();
        assert_eq!(image_news(&web, NOW_MS).unwrap(), "web is not following its image: no answer");
    }
}
