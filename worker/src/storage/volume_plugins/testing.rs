//! A small volume plugin for tests, which end-to-end tests include as well.

use serde_json::{Value, json};
use std::{
    fs,
    io::{BufRead, BufReader, Read, Write},
    os::unix::net::{UnixListener, UnixStream},
    path::Path,
    sync::{Arc, Mutex},
    thread,
};

/// A plugin whose volumes are folders, on a thread that ends with the test's process.
pub struct Plugin {
    /// What it was asked, with what.
    pub asked: Arc<Mutex<Vec<String>>>,
}

impl Plugin {
    /// Begins to listen where a daemon with this data folder looks, and has its volumes in a folder.
    pub fn start(data_dir: &Path, name: &str, volumes: &Path) -> Self {
        let folder = data_dir.join("volume-plugins");
        fs::create_dir_all(&folder).unwrap();
        Self::listen(&folder.join(format!("{name}.sock")), volumes)
    }

    /// Begins to listen at a socket.
    pub fn listen(socket: &Path, volumes: &Path) -> Self {
        let listener = UnixListener::bind(socket).unwrap();
        let asked = Arc::new(Mutex::new(Vec::new()));
        let (log, volumes) = (asked.clone(), volumes.to_owned());
        thread::spawn(move || {
            for connection in listener.incoming() {
                answer(connection.unwrap(), &volumes, &log);
            }
        });
        Self { asked }
    }
}

fn answer(mut connection: UnixStream, volumes: &Path, log: &Mutex<Vec<String>>) {
    let mut reader = BufReader::new(connection.try_clone().unwrap());
    let mut lines = Vec::new();
    loop {
        let mut line = String::new();
        reader.read_line(&mut line).unwrap();
        match line.trim() {
            "" => break,
            line => lines.push(line.to_owned()),
        }
    }
    let length = lines.iter().find_map(|line| line.strip_prefix("content-length: ")).unwrap();
    let mut body = vec![0; length.parse().unwrap()];
    reader.read_exact(&mut body).unwrap();
    let about: Value = serde_json::from_slice(&body).unwrap_or_default();
    let call = lines[0].split(' ').nth(1).unwrap().trim_start_matches("/VolumeDriver.").to_owned();
    let name = about["Name"].as_str().unwrap_or_default();
    let folder = volumes.join(name);
    let said = match call.as_str() {
        "/Plugin.Activate" => json!({ "Implements": ["VolumeDriver"] }),
        "Get" if !folder.exists() => json!({ "Err": "no such volume" }),
        "Create" if name == "bad" => json!({ "Err": "the array is full" }),
        "Create" => {
            fs::create_dir_all(&folder).unwrap();
            json!({ "Err": "" })
        }
        "Remove" => {
            fs::remove_dir_all(&folder).unwrap();
            json!({ "Err": "" })
        }
        "Mount" if name == "bad" => json!({ "Err": "the disk is attached elsewhere" }),
        "Mount" => json!({ "Mountpoint": folder }),
        "List" => {
            let folders = fs::read_dir(volumes).into_iter().flatten();
            let named = folders.map(|folder| json!({ "Name": folder.unwrap().file_name().to_str() }));
            json!({ "Volumes": named.collect::<Vec<_>>() })
        }
        _ => json!({}),
    };
    if !["/Plugin.Activate", "List"].contains(&call.as_str()) {
        let id = about["ID"].as_str().map(|id| format!(" for {id}")).unwrap_or_default();
        log.lock().unwrap().push(format!("{call} {name}{id}"));
    }
    if call == "Unmount" && name == "silent" {
        return;
    }
    let said = said.to_string();
    write!(connection, "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{said}", said.len()).unwrap();
}
