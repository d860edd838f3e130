//! What a task says while its image comes.

use super::registry::{ADDR, MIRROR, Registry};
use anyhow::{Result, ensure};
use serde_json::json;
use std::{
    fs::{self, File},
    io::{self, Read},
    net::{Shutdown, TcpListener, TcpStream},
    path::Path,
    sync::{Arc, OnceLock},
    thread,
};
use tests::{
    cluster::{SOON, TestCluster},
    images,
};

/// So much of each connection comes at once: the documents and the small layer, but not the large one.
const AT_ONCE: u64 = 100 << 10;

/// A docker-archive whose lower layer has a few bytes, and the upper one busybox.
fn of_two_layers(path: &Path) -> Result<()> {
    let small = images::layer_of_file("hello", b"hello")?;
    let mut large = tar::Builder::new(Vec::new());
    images::append(&mut large, "sleep", 0o755, &fs::read("/bin/busybox")?)?;
    let large = large.into_inner()?;
    let mut config = images::config(&small, json!({ "Cmd": ["/sleep", "1000000"], "StopSignal": "SIGKILL" }));
    config["rootfs"]["diff_ids"] = json!([&small, &large].map(|it| format!("sha256:{}", images::digest(it))));
    let manifest = json!([{ "Config": "config.json", "RepoTags": ["app:1"], "Layers": ["1.tar", "2.tar"] }]);
    let mut tar = tar::Builder::new(File::create(path)?);
    for (name, bytes) in [
        ("1.tar", small),
        ("2.tar", large),
        ("config.json", config.to_string().into_bytes()),
        ("manifest.json", manifest.to_string().into_bytes()),
    ] {
        images::append(&mut tar, name, 0o644, &bytes)?;
    }
    Ok(tar.finish()?)
}

/// Leads from the mirror's place to the registry. The rest of each connection waits until the way is free.
fn narrow_way(is_free: Arc<OnceLock<()>>) -> io::Result<()> {
    let listener = TcpListener::bind(MIRROR)?;
    thread::spawn(move || -> io::Result<()> {
        loop {
            let (mut client, mut registry) = (listener.accept()?.0, TcpStream::connect(ADDR)?);
            let (mut asking, mut asked, is_free) =
                (client.try_clone()?, registry.try_clone()?, is_free.clone());
            thread::spawn(move || {
                io::copy(&mut asking, &mut asked).and_then(|_| asked.shutdown(Shutdown::Both))
            });
            thread::spawn(move || {
                io::copy(&mut registry.by_ref().take(AT_ONCE), &mut client)?;
                is_free.wait();
                io::copy(&mut registry, &mut client)
            });
        }
    });
    Ok(())
}

#[test]
fn a_task_says_how_many_layers_of_its_image_have_come() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    let registry = Registry::start(&cluster)?;
    let (archive, is_free) = (cluster.dir().join("app.tar"), Arc::new(OnceLock::new()));
    of_two_layers(&archive)?;
    let app = registry.push(&cluster, &archive, "app:1")?.replace(ADDR, MIRROR);
    let way = is_free.clone();
    cluster.on(cluster.node("m1").exec_in_netns(move || narrow_way(way)))??;

    cluster.shoal(&["service", "create", "--detach", "--no-resolve-image", "--name", "app", &app])?;
    let shown = || cluster.shoal(&["service", "ps", "--no-trunc", "app"]);
    let says = format!("pulling image {app}: 1 of 2 layers");
    cluster.wait_until(&format!("the task says `{says}`"), SOON, || Ok(shown()?.contains(&says)))?;
    is_free.get_or_init(|| ());
    cluster.wait_until("the task runs", SOON, || Ok(cluster.running("app")?.len() == 1))?;
    ensure!(!shown()?.contains("pulling"), "{}", shown()?);
    cluster.finish()
}
