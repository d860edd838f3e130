//! The shop as its operator and its customers reach it: from outside the cluster.

use crate::access::user_token;
use anyhow::{Result, ensure};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    io::{BufReader, Write},
    net::TcpStream,
    path::PathBuf,
    process::{Command, Output},
    sync::atomic::{AtomicU32, Ordering},
};
use tests::{
    cluster::{Response, SOON, TestCluster, inside, program},
    images,
};

/// The services that keep running, which are all but `migrate`.
pub const SERVICES: [&str; 5] = ["db", "nginx", "redis", "web", "worker"];
/// The port that nginx publishes.
const PORT: u16 = 8000;
/// The host of the routes.
const HOST: &str = "shop.localhost";

pub struct Shop<'a> {
    pub cluster: &'a TestCluster,
    /// The operator's copy of `deploy/shop`.
    pub(super) project: PathBuf,
    /// The pictures that were uploaded, by product.
    pictures: BTreeMap<String, String>,
    /// The number of migrations that must have run.
    migrations: AtomicU32,
}

impl<'a> Shop<'a> {
    /// Copies the project, creates an operator's context, and loads the base images through it.
    pub fn prepare(cluster: &'a TestCluster) -> Result<Self> {
        let shop = Self {
            cluster,
            project: cluster.dir().join("shop"),
            pictures: BTreeMap::new(),
            migrations: AtomicU32::new(1),
        };
        let source = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/shop");
        ensure!(Command::new("cp").args(["-r", source]).arg(&shop.project).status()?.success());
        // Running the example in the checkout leaves this behind.
        if shop.project.join("data").exists() {
            fs::remove_dir_all(shop.project.join("data"))?;
        }
        let token = user_token(cluster, "eve", "operator", &[])?;
        let manager = format!("{}:2377", cluster.node("m1").addr());
        shop.shoal(&["context", "create", "--host", &manager, "--token", &token, "prod"])?;
        shop.shoal(&["context", "use", "prod"])?;
        for archive in Self::base_images()? {
            shop.shoal(&["image", "load", "-q", "-i", &archive.display().to_string()])?;
        }
        Ok(shop)
    }

    /// Returns the archives of the images that a real project would pull from Docker Hub.
    pub fn base_images() -> Result<[PathBuf; 4]> {
        Ok([
            images::example("1")?,
            images::python()?,
            images::database("postgres")?,
            images::database("redis")?,
        ])
    }

    /// Runs a command as the operator, in the project directory.
    pub fn run(&self, args: &[&str]) -> Result<Output> {
        let mut command = self.cluster.client(program()?, &self.project);
        command.args(args).env("XDG_CONFIG_HOME", self.cluster.dir().join("home"));
        command.env_remove("SHOAL_HOST").env_remove("SHOAL_CONTEXT");
        Ok(inside(&self.cluster.outside(), || command.output())??)
    }

    /// Runs a command that must succeed, and returns its standard output.
    pub fn shoal(&self, args: &[&str]) -> Result<String> {
        let output = self.run(args)?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "shoal {} failed: {stderr}{}", args.join(" "), self.cluster.logs());
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Deploys the project, and returns the services that got new tasks.
    pub fn deploy(&self) -> Result<Vec<String>> {
        let before = self.tasks()?;
        self.shoal(&["stack", "deploy", "shop"])?;
        let new = self.tasks()?.into_iter().filter(|(task, _)| !before.contains_key(task));
        Ok(Vec::from_iter(new.map(|(_, service)| service).collect::<BTreeSet<_>>()))
    }

    /// Returns the service of each running task, by task ID.
    pub fn tasks(&self) -> Result<BTreeMap<String, String>> {
        let mut tasks = BTreeMap::new();
        for name in self.cluster.shoal(&["service", "ls", "--format", "{{.Name}}"])?.lines() {
            let Some(service) = name.strip_prefix("shop_") else { continue };
            tasks.extend(
                self.cluster.processes("m1", name)?.into_keys().map(|task| (task, service.to_owned())),
            );
        }
        Ok(tasks)
    }

    /// Writes a file of the project.
    pub fn write(&self, file: &str, contents: &str) -> Result<()> {
        Ok(fs::write(self.project.join(file), contents)?)
    }

    /// Raises the number of migrations that the checks expect.
    pub fn expect_migration(&self) {
        self.migrations.fetch_add(1, Ordering::Relaxed);
    }

    /// Replaces a string in a file of the project.
    pub fn edit(&self, file: &str, from: &str, to: &str) -> Result<()> {
        let path = self.project.join(file);
        let contents = fs::read_to_string(&path)?;
        ensure!(contents.contains(from), "{file} does not contain {from}");
        Ok(fs::write(path, contents.replace(from, to))?)
    }

    /// Sends a request to nginx, which must respond with 200.
    pub fn request(&self, method: &str, path: &str, body: &str) -> Result<Response> {
        self.send(PORT, method, path, body)
    }

    /// Returns a page through the routes, which must respond with 200.
    pub fn routed(&self, path: &str) -> Result<String> {
        Ok(self.send(80, "GET", path, "")?.body)
    }

    /// Returns a response of the routes, with any status.
    pub fn routed_response(&self, path: &str) -> Result<Response> {
        self.exchange(80, "GET", path, "")
    }

    fn send(&self, port: u16, method: &str, path: &str, body: &str) -> Result<Response> {
        let response = self.exchange(port, method, path, body)?;
        ensure!(response.status == 200, "{method} {path}: {response:?}");
        Ok(response)
    }

    fn exchange(&self, port: u16, method: &str, path: &str, body: &str) -> Result<Response> {
        let addr = (self.cluster.node("m1").addr(), port).into();
        // Short enough for a wait to retry a request that was routed to a stopped task.
        let timeout = SOON / 3;
        let mut stream = inside(&self.cluster.outside(), || TcpStream::connect_timeout(&addr, timeout))??;
        stream.set_read_timeout(Some(timeout))?;
        write!(
            stream,
            "{method} {path} HTTP/1.1\r\nHost: {HOST}\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        )?;
        Response::read(&mut BufReader::new(stream))
    }

    /// Checks that the shop has all earlier products, then uploads another and checks that too.
    pub fn check_and_add(&mut self, product: &str) -> Result<()> {
        self.await_data()?;
        let picture = format!("a picture of {product}");
        self.request("PUT", &format!("/products/{product}"), &picture)?;
        self.pictures.insert(product.to_owned(), picture);
        self.await_data()
    }

    /// Waits until each product is in PostgreSQL, counted in Redis, measured by the worker and served by nginx.
    fn await_data(&self) -> Result<()> {
        let rows: String =
            self.pictures.iter().map(|(name, picture)| format!("{name} {}\n", picture.len())).collect();
        let migrations = self.migrations.load(Ordering::Relaxed);
        let mut pages = vec![
            ("/products".to_owned(), rows),
            ("/stats".to_owned(), format!("uploads {}\nmigrations {migrations}\n", self.pictures.len())),
        ];
        pages.extend(self.pictures.iter().map(|(name, picture)| (format!("/media/{name}"), picture.clone())));
        self.cluster.wait_until("the shop has its rows and files", 2 * SOON, || {
            for (path, expected) in &pages {
                let found = self.request("GET", path, "")?.body;
                ensure!(found == *expected, "{path} is {found:?}, not {expected:?}");
            }
            Ok(true)
        })
    }
}
