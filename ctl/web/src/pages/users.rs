//! The list of users.

use crate::{
    actions::{Action, Kind},
    api::Api,
    caller::Caller,
    ui::{
        self, Context,
        list::{ACTIONS, List, Row},
    },
};
use maud::{Html, html};
use proto::wire::ListUsersRequest;
use tonic::Status;

const LIST: List<4> = List {
    noun: "users",
    columns: ["Name", "Role", "Created", ACTIONS],
    hint: ("Give someone remote access:", "shoal user create --role operator alice"),
};

pub async fn load(api: &Api, cx: &Context) -> Result<Html, Status> {
    let users = api.list_users(ListUsersRequest {}).await?.users;
    let mut users: Vec<_> =
        users.into_iter().map(|user| (user.created_at, Caller::new(Some(user)))).collect();
    users.sort_by(|(_, a), (_, b)| a.name.cmp(&b.name));
    Ok(html! {
        (cx.heading("The accounts with remote access to the cluster.", ui::nothing()))
        (LIST.view(cx, &users, |(_, user)| format!("{} {}", user.name, user.access()), |(at, user)| row(cx, user, *at)))
    })
}

fn row(cx: &Context, user: &Caller, created_at: i64) -> Row<4> {
    let remove = Action::new(Kind::RemoveUser, &user.name).button();
    Row(user.name.clone(), [ui::text(&user.name), ui::text(user.access()), cx.time(created_at), remove])
}
