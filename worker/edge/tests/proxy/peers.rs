//! Sends one table of requests and responses through Shoal, Caddy and Traefik. Where both peers agree, Shoal must too, unless the
//! table has a reason. Each proxy has one open route over HTTP/1.1.

use crate::harness::*;
use edge::Limits;
use std::{
    env, fs,
    net::{SocketAddr, TcpListener},
    path::Path,
    process::{Child, Command, Stdio},
    time::Duration,
};
use tokio::{io::AsyncWriteExt, net::TcpStream, time::sleep};

const OK: &str = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";

/// The request lines and extra headers; the task responds with [`OK`].
const REQUESTS: [(&str, &str, &str); 22] = [
    ("plain", "GET /a/b?c=d", ""),
    ("URL in the path", "GET /300/https://a.test/b.jpg", ""),
    ("leading slashes", "GET //a", ""),
    ("dot segments", "GET /a/../b/./c", ""),
    ("encoded dots", "GET /a/%2e%2e/b", ""),
    ("encoded slash", "GET /a%2Fb/..%2Fc", ""),
    ("lowercase escapes", "GET /%7euser/%c3%a9", ""),
    ("brackets", "GET /a[1]/b", ""),
    ("braces", "GET /{a}", ""),
    ("parameters", "GET /a;v=1/b", ""),
    ("invalid escape", "GET /a%zz", ""),
    ("NUL", "GET /a%00", ""),
    ("empty query", "GET /a?", ""),
    ("odd query", "GET /a?b[]={c}|d&e=%20+", ""),
    ("quotes in the query", "GET /a?b=\"c\"", ""),
    ("unknown method", "PURGE /a", ""),
    ("OPTIONS *", "OPTIONS *", ""),
    ("repeated header", "GET /", "Test-A: 1\r\nTest-A: 2\r\n"),
    ("empty header", "GET /", "Test-A:\r\n"),
    ("hop-by-hop header", "GET /", "Connection: Test-A\r\nTest-A: 1\r\n"),
    ("folded request header", "GET /", "Test-A: 1\r\n 2\r\n"),
    ("two lengths", "POST /", "Content-Length: 0\r\nContent-Length: 1\r\n"),
];

/// The task's responses to a GET.
const RESPONSES: [(&str, &str); 12] = [
    ("folded response header", "HTTP/1.1 200 OK\r\nTest-A: 1\r\n 2\r\nContent-Length: 2\r\n\r\nok"),
    ("space before a colon", "HTTP/1.1 200 OK\r\nOther : 1\r\nContent-Length: 2\r\n\r\nok"),
    ("space in a name", "HTTP/1.1 200 OK\r\nOther Name: 1\r\nContent-Length: 2\r\n\r\nok"),
    ("repeated length", "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nContent-Length: 2\r\n\r\nok"),
    ("conflicting lengths", "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nContent-Length: 3\r\n\r\nok"),
    ("bare line feeds", "HTTP/1.1 200 OK\nTest-A: 1\nContent-Length: 2\n\nok"),
    ("no reason phrase", "HTTP/1.1 200\r\nContent-Length: 2\r\n\r\nok"),
    ("unknown status", "HTTP/1.1 599 Odd\r\nContent-Length: 2\r\n\r\nok"),
    ("HTTP/1.0 without a length", "HTTP/1.0 200 OK\r\n\r\nok"),
    (
        "chunked with a length",
        "HTTP/1.1 200 OK\r\nContent-Length: 9\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n",
    ),
    (
        "early hints",
        "HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok",
    ),
    ("not HTTP", "SSH-2.0-OpenSSH\r\n\r\n"),
];

/// The cases in which Shoal differs from both peers.
const DIFFERENCES: [(&str, &str); 5] = [
    ("braces", "the path is forwarded as sent; Go encodes it"),
    ("NUL", "security: it ends the path in C, after the route was matched"),
    ("quotes in the query", "they are percent-encoded, because hyper's URI type rejects raw ones"),
    (
        "folded request header",
        "security: parsers disagree on it, which allows request smuggling (RFC 9112, 5.2)",
    ),
    (
        "early hints",
        "hyper's server cannot send 103, and only a fork could change that; the final response passes",
    ),
];

struct Case {
    name: &'static str,
    line: &'static str,
    headers: String,
    response: String,
}

fn cases() -> Vec<Case> {
    let case = |name, line, headers: &str, response: &str| Case {
        name,
        line,
        headers: headers.into(),
        response: response.into(),
    };
    let many = "Test-A: 1\r\n".repeat(300);
    let mut cases = Vec::from(REQUESTS.map(|(name, line, headers)| case(name, line, headers, OK)));
    cases.extend(RESPONSES.map(|(name, response)| case(name, "GET /", "", response)));
    cases.push(case("many request headers", "GET /", &many, OK));
    cases.push(case(
        "many response headers",
        "GET /",
        "",
        &OK.replace("Content-", &format!("{many}Content-")),
    ));
    cases
}

/// A peer's process, which is killed when this is dropped.
struct Peer(Child, SocketAddr);

impl Peer {
    /// Starts a peer with a configuration file. Its arguments and the file have `PORT` for its own port.
    async fn start(binary: &Path, directory: &Path, arguments: &str, [file, config]: [&str; 2]) -> Self {
        let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let filled = |text: &str| text.replace("PORT", &address.port().to_string());
        fs::write(directory.join(file), filled(config)).unwrap();
        let mut command = Command::new(binary);
        command.args(filled(arguments).split(' ')).current_dir(directory).env_clear().env("HOME", directory);
        let peer = Self(command.stdin(Stdio::null()).spawn().unwrap(), address);
        within(async {
            while TcpStream::connect(address).await.is_err() || !observe(address, 0).await.starts_with("200")
            {
                sleep(Duration::from_millis(50)).await;
            }
        })
        .await;
        peer
    }
}

impl Drop for Peer {
    fn drop(&mut self) {
        self.0.kill().and_then(|()| self.0.wait()).unwrap();
    }
}

/// Responds with the case's response, and adds what it has received as a header to [`OK`].
async fn respond(mut stream: TcpStream) {
    let head = read_head(&mut stream).await;
    let index: usize = head.lines().find_map(|line| line.strip_prefix("Case: ")).unwrap().parse().unwrap();
    let seen =
        Vec::from_iter(head.lines().take(1).chain(head.lines().filter(|line| line.starts_with("Test-"))));
    let echo = format!("\r\nConnection: close\r\nTest-Seen: {}\r\n", seen.join("|"));
    let response = cases().swap_remove(index).response;
    let response = if response == OK { response.replacen("\r\n", &echo, 1) } else { response };
    stream.write_all(response.as_bytes()).await.unwrap();
}

/// Returns the statuses of a case's responses, their `Test-` headers, and whether the task's body has arrived.
async fn observe(proxy: SocketAddr, index: usize) -> String {
    let Case { line, headers, .. } = cases().swap_remove(index);
    let request =
        format!("{line} HTTP/1.1\r\nHost: {HOST}\r\nCase: {index}\r\nConnection: close\r\n{headers}\r\n");
    let response = Raw::send(proxy, &request).await.until_closed().await;
    let statuses = response.lines().filter_map(|line| line.strip_prefix("HTTP/1.1 ")?.get(..3));
    // Traefik reports some invalid responses as 500.
    let statuses = statuses.map(|status| if status == "500" { "502" } else { status });
    let rest = response.lines().filter(|line| line.starts_with("Test-") || *line == "ok").map(str::trim_end);
    Vec::from_iter(statuses.chain(rest)).join(" ")
}

#[tokio::test]
async fn shoal_agrees_wherever_caddy_and_traefik_do() {
    let binary = |variable| env::var_os(variable).map(std::path::PathBuf::from).filter(|path| path.exists());
    let Some((caddy, traefik)) = binary("SHOAL_TEST_CADDY").zip(binary("SHOAL_TEST_TRAEFIK")) else {
        return test_skip::missing_tool("Caddy in SHOAL_TEST_CADDY, or Traefik in SHOAL_TEST_TRAEFIK,");
    };
    let (route, backend) = raw_task(respond);
    let task = format!("127.0.0.1:{}", route.port().unwrap());
    let shoal = Proxy::raw(Limits::default(), route, backend).await;
    let directory = shoal.directory.path();
    let config = format!(
        "{{\nadmin off\npersist_config off\n}}\nhttp://{HOST}:PORT {{\nbind 127.0.0.1\nreverse_proxy {task} {{\ntransport http {{\nkeepalive off\n}}\n}}\n}}\n"
    );
    let caddy = Peer::start(&caddy, directory, "run --config Caddyfile", ["Caddyfile", &config]).await;
    let config = format!(
        "http:\n  routers: {{web: {{rule: 'Host(`{HOST}`)', service: web}}}}\n  services: {{web: {{loadBalancer: {{servers: [{{url: 'http://{task}'}}]}}}}}}\n"
    );
    let arguments = "--entrypoints.web.address=127.0.0.1:PORT --providers.file.filename=./routes.yaml \
                     --serverstransport.maxidleconnsperhost=-1 --global.checknewversion=false --global.sendanonymoususage=false";
    let traefik = Peer::start(&traefik, directory, arguments, ["routes.yaml", &config]).await;

    let mut differences = Vec::new();
    for (index, Case { name, .. }) in cases().into_iter().enumerate() {
        let seen = [
            observe(shoal.http, index).await,
            observe(caddy.1, index).await,
            observe(traefik.1, index).await,
        ];
        println!("{name}: Shoal {:.90} / Caddy {:.90} / Traefik {:.90}", seen[0], seen[1], seen[2]);
        if seen[1] == seen[2] && seen[0] != seen[1] {
            differences.push(name);
        }
    }
    assert_eq!(differences, DIFFERENCES.map(|(name, _reason)| name));
}
