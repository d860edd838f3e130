//! What a plugin is asked when.

use super::{testing::Plugin, *};
use crate::{
    InstalledPlugin, InstalledPlugins, NamedVolumes,
    storage::volumes::{Origin, Volumes},
};
use proptest::{prelude::*, sample::select};
use proto::{
    model::{TaskId, VolumeOptions},
    testing::{damaged, read_frugally},
};
use std::{collections::BTreeMap, fs, os::unix::fs::symlink};
use worker_core::plugin::{Places, Settings};

/// What plugins answer to one question or another.
const ANSWERS: [&[u8]; 4] = [
    br#"{"Implements":["VolumeDriver"]}"#,
    br#"{"Volumes":[{"Name":"data","Mountpoint":"/srv/data","Status":{}}],"Err":""}"#,
    br#"{"Mountpoint":"/srv/data"}"#,
    br#"{"Err":"the array is full"}"#,
];

/// What it was asked since the last time.
fn take(plugin: &Plugin) -> Vec<String> {
    std::mem::take(&mut plugin.asked.lock().unwrap())
}

fn fixture() -> (tempfile::TempDir, Plugin, VolumePlugins) {
    let folder = tempfile::tempdir().unwrap();
    let plugin = Plugin::start(folder.path(), "array", &folder.path().join("array"));
    let plugins = VolumePlugins::new(folder.path());
    (folder, plugin, plugins)
}

fn array() -> VolumePlugin {
    VolumePlugin { name: "array".into(), options: BTreeMap::new() }
}

/// A plugin that came as an image, and the folders that it shares with the node. It has its volumes in `/seen`.
fn installed(data_dir: &Path) -> (InstalledPlugins, InstalledPlugin, Places) {
    let config = r#"{"Interface": {"Types": ["docker.volumedriver/1.0"], "Socket": "array.sock"},
        "PropagatedMount": "/seen"}"#;
    let plugin = InstalledPlugin {
        id: "1a2b".into(),
        name: "array:latest".into(),
        reference: "array:latest".into(),
        image: "sha256:ab".into(),
        config: config.into(),
        settings: Settings::default(),
        enabled: true,
    };
    let plugins = InstalledPlugins::new(data_dir);
    plugins.add(&plugin).unwrap();
    let places = plugins.places(&plugin.id);
    fs::create_dir_all(&places.sockets).unwrap();
    fs::create_dir_all(&places.propagated).unwrap();
    (plugins, plugin, places)
}

#[test]
fn no_link_that_a_plugin_makes_leads_to_files_of_the_node() {
    let folder = tempfile::tempdir().unwrap();
    let (_, _, places) = installed(folder.path());
    let _plugin = Plugin::listen(&places.sockets.join("array.sock"), Path::new("/seen"));
    let (of_node, layer) = (folder.path().join("node"), folder.path().join("layer"));
    for made in [&of_node, &layer.join("data"), &places.propagated.join("good")] {
        fs::create_dir_all(made).unwrap();
    }
    fs::write(layer.join("data/file"), "of the image").unwrap();
    symlink(&of_node, places.propagated.join("link")).unwrap();
    let volumes = Volumes::new(folder.path());
    let mounted = |name: &str| {
        fs::create_dir_all(folder.path().join("volumes").join(name)).unwrap();
        let origin = Origin { layers: std::slice::from_ref(&layer), target: "/data" };
        volumes.mounted((TaskId::from_bits(1), "array", name), origin, &VolumeOptions::default()).unwrap()
    };
    assert!(mounted("good").open().is_ok());
    assert!(places.propagated.join("good/file").exists());
    assert!(mounted("link").open().is_err());
    assert_eq!(fs::read_dir(&of_node).unwrap().count(), 0, "the image's files went there");
}

#[test]
fn a_plugin_is_told_of_each_task_that_has_a_volume_and_when_it_is_over() {
    let (folder, plugin, plugins) = fixture();
    assert!(plugins.names().contains("array"));
    plugins.create(&array(), "db").unwrap();
    plugins.create(&array(), "db").unwrap();
    assert_eq!(take(&plugin), ["Get db", "Create db", "Get db"], "it is made once");
    let [one, other] = [1, 2].map(TaskId::from_bits);
    assert_eq!(plugins.mount(one, "array", "db").unwrap().root, folder.path().join("array/db"));
    plugins.mount(other, "array", "db").unwrap();
    take(&plugin);
    // The daemon is another one meanwhile.
    let plugins = VolumePlugins::new(folder.path());
    plugins.give_back(one).unwrap();
    plugins.give_back(one).unwrap();
    assert_eq!(take(&plugin), [format!("Unmount db for {one}")]);
    plugins.give_back(other).unwrap();
    assert_eq!(take(&plugin), [format!("Unmount db for {other}")]);
}

#[test]
fn each_accepted_mount_gets_one_unmount() {
    let (folder, plugin, plugins) = fixture();
    let task = TaskId::from_bits(1);
    plugins.mount(task, "array", "bad").unwrap_err();
    for volume in ["db", "db", "silent"] {
        plugins.mount(task, "array", volume).unwrap();
    }
    take(&plugin);
    plugins.give_back(task).unwrap();
    assert!(plugins.give_back_rest());
    assert_eq!(take(&plugin), ["db", "db", "silent"].map(|volume| format!("Unmount {volume} for {task}")));
    assert_eq!(fs::read_dir(folder.path().join("plugin-mounts")).unwrap().count(), 0);
}

#[test]
fn the_retry_loop_does_not_repeat_an_unmount_that_is_in_flight() {
    let (_folder, plugin, plugins) = fixture();
    for task in (1..20).map(TaskId::from_bits) {
        plugins.mount(task, "array", "db").unwrap();
        take(&plugin);
        thread::scope(|scope| {
            let runner = scope.spawn(|| plugins.give_back(task).unwrap());
            while !runner.is_finished() {
                plugins.give_back_rest();
            }
        });
        assert_eq!(take(&plugin), [format!("Unmount db for {task}")]);
    }
}

#[test]
fn a_pending_unmount_is_sent_before_its_task_mounts_again() {
    let (_folder, plugin, plugins) = fixture();
    let task = TaskId::from_bits(1);
    plugins.mount(task, "array", "db").unwrap();
    plugins.keep(&BTreeSet::new()).unwrap();
    plugins.unmount_all(task).unwrap();
    plugins.mount(task, "array", "db").unwrap();
    plugins.give_back_rest();
    assert_eq!(take(&plugin), ["Mount", "Unmount", "Mount"].map(|call| format!("{call} db for {task}")));
}

#[test]
fn a_plugin_that_was_away_at_the_end_of_a_task_is_told_later() {
    let (folder, plugin, plugins) = fixture();
    let task = TaskId::from_bits(1);
    plugins.create(&array(), "db").unwrap();
    plugins.mount(task, "array", "db").unwrap();
    let (there, away) = (folder.path().join("volume-plugins"), folder.path().join("away"));
    fs::rename(&there, &away).unwrap();
    let fault = plugins.give_back(task).unwrap_err().to_string();
    assert!(fault.contains("volume plugin `array` not found on this node"), "{fault}");
    assert!(!plugins.give_back_rest());
    fs::rename(&away, &there).unwrap();
    take(&plugin);
    assert!(plugins.give_back_rest() && plugins.give_back_rest());
    assert_eq!(take(&plugin), [format!("Unmount db for {task}")]);
}

#[test]
fn nobody_is_told_for_ever_that_a_task_is_over_whose_plugin_was_removed() {
    let folder = tempfile::tempdir().unwrap();
    let (installed, plugin, places) = installed(folder.path());
    let _plugin = Plugin::listen(&places.sockets.join("array.sock"), Path::new("/seen"));
    let (plugins, task) = (VolumePlugins::new(folder.path()), TaskId::from_bits(1));
    plugins.mount(task, "array", "db").unwrap();
    installed.remove(&plugin).unwrap();
    plugins.give_back(task).unwrap();
    assert_eq!(fs::read_dir(folder.path().join("plugin-mounts")).unwrap().count(), 0);
}

#[test]
fn who_has_nothing_to_tell_later_is_woken_when_there_is_something() {
    let (folder, plugin, plugins) = fixture();
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let settling = plugins.clone();
    runtime.spawn(async move { settling.settle().await });
    let task = TaskId::from_bits(1);
    plugins.mount(task, "array", "db").unwrap();
    let (there, away) = (folder.path().join("volume-plugins"), folder.path().join("away"));
    fs::rename(&there, &away).unwrap();
    plugins.give_back(task).unwrap_err();
    fs::rename(&away, &there).unwrap();
    let (told, begun) = (format!("Unmount db for {task}"), std::time::Instant::now());
    while !plugin.asked.lock().unwrap().contains(&told) {
        assert!(begun.elapsed() < Duration::from_secs(20), "it is never told");
        thread::sleep(Duration::from_millis(10));
    }
}

#[test]
fn a_daemon_that_starts_gives_back_what_no_task_has_any_more() {
    let (folder, plugin, plugins) = fixture();
    plugins.create(&array(), "db").unwrap();
    let [runs, ended] = [1, 2].map(TaskId::from_bits);
    for task in [runs, ended] {
        plugins.mount(task, "array", "db").unwrap();
    }
    take(&plugin);
    let plugins = VolumePlugins::new(folder.path());
    plugins.keep(&[runs].into()).unwrap();
    plugins.give_back_rest();
    assert_eq!(take(&plugin), [format!("Unmount db for {ended}")]);
    plugins.give_back(runs).unwrap();
    assert_eq!(take(&plugin), [format!("Unmount db for {runs}")]);
}

#[test]
fn what_a_plugin_says_against_it_is_told() {
    let (_folder, _plugin, plugins) = fixture();
    let refused = plugins.create(&array(), "bad").unwrap_err().to_string();
    assert_eq!(refused, "volume plugin `array` cannot create volume `bad`: the array is full");
}

#[test]
fn volumes_that_only_a_plugin_knows_are_seen_and_removed_like_others() {
    let (folder, plugin, plugins) = fixture();
    plugins.create(&array(), "theirs").unwrap();
    take(&plugin);
    let volumes = NamedVolumes::new(folder.path());
    let names = || -> Vec<String> { volumes.list().unwrap().into_iter().map(|volume| volume.name).collect() };
    let options = VolumeOptions { plugin: Some(array()), ..VolumeOptions::default() };
    volumes.create("ours", &options).unwrap();
    assert_eq!(names(), ["ours", "theirs"]);
    assert_eq!(volumes.list().unwrap()[1].plugin, Some(array()));
    let refused = volumes.remove("theirs", &|| Some("task web.1 uses it".into())).unwrap_err();
    assert!(refused.to_string().contains("task web.1 uses it"), "{refused}");
    volumes.remove("theirs", &|| None).unwrap();
    assert_eq!(names(), ["ours"]);
    assert_eq!(take(&plugin).last().unwrap(), "Remove theirs");
}

#[test]
fn who_names_no_driver_gets_the_volume_that_a_plugin_has() {
    let (folder, _plugin, plugins) = fixture();
    plugins.create(&array(), "theirs").unwrap();
    let volumes = NamedVolumes::new(folder.path());
    let plugin = |name: &str, options: &VolumeOptions| volumes.create(name, options).map(|made| made.plugin);
    let folder_only = VolumeOptions { folder_only: true, ..VolumeOptions::default() };
    let refused = plugin("theirs", &folder_only).unwrap_err().to_string();
    assert!(refused.contains("ask an admin"), "its name alone leads nobody there: {refused}");
    assert_eq!(plugin("theirs", &VolumeOptions::default()).unwrap(), Some(array()));
    assert_eq!(plugin("new", &VolumeOptions::default()).unwrap(), None);
    let own = VolumeOptions { is_local: true, ..VolumeOptions::default() };
    let refused = plugin("theirs", &own).unwrap_err().to_string();
    assert!(refused.contains("as a volume of plugin array"), "{refused}");

    let _other = Plugin::start(folder.path(), "other", &folder.path().join("other"));
    plugins.create(&array(), "both").unwrap();
    plugins.create(&VolumePlugin { name: "other".into(), options: BTreeMap::new() }, "both").unwrap();
    let refused = plugin("both", &VolumeOptions::default()).unwrap_err().to_string();
    assert!(refused.contains("volume `both` exists in plugins array, other"), "{refused}");
    assert_eq!(plugin("both", &own).unwrap(), None);
}

#[test]
fn a_plugin_that_only_comes_up_is_asked_before_another_volume_is_made() {
    let folder = tempfile::tempdir().unwrap();
    let (_, _, places) = installed(folder.path());
    let (socket, theirs) = (places.sockets.join("array.sock"), folder.path().join("theirs"));
    fs::create_dir_all(theirs.join("db")).unwrap();
    let coming = thread::spawn(move || {
        // Whoever lists volumes has given it up by then.
        thread::sleep(ACTIVATE_TIMEOUT * 3 / 2);
        Plugin::listen(&socket, &theirs)
    });
    let made = NamedVolumes::new(folder.path()).create("db", &VolumeOptions::default()).unwrap();
    assert_eq!(made.plugin, Some(array()));
    coming.join().unwrap();
}

#[test]
fn a_volume_that_several_plugins_have_is_removed_only_when_it_is_said_whose() {
    let (folder, plugin, plugins) = fixture();
    let other = Plugin::start(folder.path(), "other", &folder.path().join("other"));
    let of_other = VolumePlugin { name: "other".into(), options: BTreeMap::new() };
    plugins.create(&array(), "db").unwrap();
    plugins.create(&of_other, "db").unwrap();
    let volumes = NamedVolumes::new(folder.path());
    let refused = volumes.remove("db", &|| None).unwrap_err().to_string();
    assert!(refused.contains("it exists in plugins array, other"), "{refused}");
    volumes.create("db", &VolumeOptions { plugin: Some(of_other), ..VolumeOptions::default() }).unwrap();
    volumes.remove("db", &|| None).unwrap();
    assert_eq!(take(&other).last().unwrap(), "Remove db");
    assert_eq!(take(&plugin), ["Get db", "Create db"]);
}

proptest! {
    #[test]
    fn garbled_answers_are_survived(body in damaged(ANSWERS.map(<[u8]>::to_vec).to_vec()), status in select(vec![200, 500])) {
        let _ = read_frugally(&body, |body| read(status, body).map(|answer| accepted(status, answer)));
    }
}
