//! The response time of each page of `shoal dashboard`, from the request to the last byte.

use anyhow::{Context, Result, ensure};
use std::{
    io::{BufRead, BufReader, Write},
    net::TcpStream,
    process::Child,
    time::{Duration, Instant},
};
use tests::cluster::{Response, TestCluster};

const REQUESTS: usize = 21;
const TIMEOUT: Duration = Duration::from_secs(60);
/// The volumes are missing, because that page queries every node, and simulated nodes do not respond.
const PAGES: &str = "/ /services /services?q=many-7 /services/many-0 /services/many-0/logs \
    /services/many-0/placement /services/many-0/history /services/many-0/spec /tasks/TASK /nodes /nodes/agent-0 \
    /stacks /stacks/many /deploy /jobs /routes /certificates /networks /secrets /configs /images /builds /users \
    /events /audit /alerts";

/// Prints the times of all pages, as root on the first manager.
pub fn measure(cluster: &TestCluster) -> Result<()> {
    let compose = cluster.dir().join("compose.yaml");
    std::fs::write(&compose, "services: {app: {image: 'test:1', deploy: {replicas: 0}}}")?;
    let compose = compose.to_string_lossy();
    cluster.shoal(&["stack", "deploy", "--detach", "--resolve-image=never", "-c", &compose, "many"])?;
    let tasks = cluster.shoal(&["service", "ps", "-q", "many-0"])?;
    let task = tasks.lines().next().context("many-0 has no task")?;
    let mut server = cluster.spawn("m1", &["dashboard", "--no-browser"])?;
    let outcome = measure_pages(&mut server, task);
    server.kill()?;
    let log = server.wait_with_output()?.stderr;
    outcome.with_context(|| format!("shoal dashboard: {}", String::from_utf8_lossy(&log)))
}

fn measure_pages(server: &mut Child, task: &str) -> Result<()> {
    let mut link = String::new();
    BufReader::new(server.stdout.as_mut().context("stdout is not piped")?).read_line(&mut link)?;
    let (host, form) =
        link.trim().trim_start_matches("http://").split_once("/login?").context("no link was printed")?;
    let headers = format!("Origin: http://{host}\r\nContent-Length: {}", form.len());
    let login = send(host, "POST /login", &headers, form)?;
    let base = login.header("location").context("the login failed")?.trim_end_matches('/');
    let cookie = login.header("set-cookie").and_then(|it| it.split(';').next()).context("no cookie")?;
    let cookie = format!("Cookie: {cookie}");

    println!("{:<28} {:>10} {:>10} {:>6}   (target: 100 ms)", "page", "median", "maximum", "KiB");
    for page in PAGES.split_whitespace() {
        let request = format!("GET {base}{}", page.replace("TASK", task));
        let (mut times, mut kib) = (Vec::new(), 0);
        for _ in 0..REQUESTS {
            let started = Instant::now();
            let response = send(host, &request, &cookie, "")?;
            times.push(started.elapsed());
            ensure!(response.status == 200, "{page}: {response:?}");
            kib = response.body.len() >> 10;
        }
        times.sort_unstable();
        println!("{page:<28} {:>10.1?} {:>10.1?} {kib:>6}", times[REQUESTS / 2], times[REQUESTS - 1]);
    }
    Ok(())
}

fn send(host: &str, request: &str, headers: &str, body: &str) -> Result<Response> {
    let mut stream = TcpStream::connect(host)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(format!("{request} HTTP/1.1\r\nHost: {host}\r\n{headers}\r\n\r\n{body}").as_bytes())?;
    Response::read(&mut BufReader::new(stream))
}
