//! What Debian's syslog server makes of containers' lines. Without the package `rsyslog` there is nothing to try.

use crate::support::{Container, Server, until};
use proto::model::{TaskId, log::LogDriver};
use std::{
    fs,
    net::{Ipv4Addr, TcpListener},
    path::Path,
    process::Command,
};
use worker_logs::Senders;

const PROGRAM: &str = "/usr/sbin/rsyslogd";

#[tokio::test]
async fn rsyslog_reads_every_form_by_every_way() {
    if !Path::new(PROGRAM).exists() {
        return test_skip::missing_tool(PROGRAM);
    }
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).display().to_string();
    let port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap().local_addr().unwrap().port();
    let config = format!(
        r#"module(load="imudp") module(load="imtcp") module(load="imuxsock" SysSock.Use="off")
input(type="imudp" port="{port}" address="127.0.0.1")
input(type="imtcp" port="{port}" address="127.0.0.1")
input(type="imuxsock" Socket="{socket}")
template(name="t" type="string" string="%syslogfacility-text%.%syslogseverity-text% %app-name% %msg%\n")
*.* action(type="omfile" file="{out}" template="t")
"#,
        socket = path("socket"),
        out = path("out"),
    );
    fs::write(path("conf"), config).unwrap();
    let mut command = Command::new(PROGRAM);
    command.args(["-n", "-f", &path("conf"), "-i", &path("pid")]);
    let _server = Server(command.spawn().unwrap());
    let socket = path("socket");
    until("it listens", || Path::new(&socket).exists()).await;

    let senders = Senders::default();
    let mut containers = Vec::new();
    let forms = ["", "rfc3164", "rfc5424", "rfc5424micro"];
    // A machine's own socket takes the form of programs on that machine only.
    let ways = [
        (format!("udp://127.0.0.1:{port}"), &forms[..]),
        (format!("tcp://127.0.0.1:{port}"), &forms[..]),
        (format!("unix://{socket}"), &forms[..1]),
    ];
    for (address, forms) in &ways {
        for format in *forms {
            let tag = format!("t{}", containers.len());
            let options = [
                ("syslog-address", address.as_str()),
                ("syslog-format", format),
                ("syslog-facility", "local3"),
                ("tag", &tag),
            ];
            let mut container = Container::start(LogDriver::Syslog, &options);
            container.say("GET /a: 200\n");
            senders.begin(
                TaskId::from_bits(containers.len() as u128 + 1),
                container.dir.clone(),
                container.folder(),
            );
            containers.push(container);
        }
    }
    let out = path("out");
    let said = || fs::read_to_string(&out).unwrap_or_default();
    until("all lines are there", || said().lines().count() >= containers.len()).await;
    let said = said();
    for nth in 0..containers.len() {
        let line = said
            .lines()
            .find(|line| line.contains(&format!(" t{nth} ")))
            .unwrap_or_else(|| panic!("t{nth}: {said}"));
        let words: Vec<&str> = line.split_whitespace().collect();
        assert_eq!(words, ["local3.info", &format!("t{nth}"), "GET", "/a:", "200"]);
    }
}
