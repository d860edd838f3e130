use super::*;
use sha2::{Digest, Sha256};
use worker_images::{ImageStore, Platform};

fn lower_and_upper() -> (TempDir, TempDir) {
    let lower = directory("mkdir gone opaque merged file; for d in *; do echo old >$d/old; done");
    let upper =
        directory("mknod gone c 0 0; mkdir opaque merged; echo new | tee opaque/new merged/new >file");
    xattrs::set_opaque(&upper.path().join("opaque")).unwrap();
    (lower, upper)
}

#[test]
fn layers_merge_as_in_overlayfs() {
    let (lower, upper) = lower_and_upper();
    let merged = tree(&[&lower, &upper]);
    assert_eq!(summary(&merged), "file=new merged/ merged/new=new merged/old=old opaque/ opaque/new=new");
    for hidden in ["gone", "gone/old", "opaque/old", "file/old"] {
        assert_eq!(merged.entry(hidden.as_bytes()).unwrap(), None, "{hidden}");
    }
    assert!(!entry(&merged, "opaque").xattrs.contains_key("trusted.overlay.opaque"));
    assert!(merged.entry(b"../x").is_err());
    assert_eq!(read_file(&merged, "/file", 4).unwrap().unwrap(), b"new\n");
    assert!(read_file(&merged, "/file", 3).is_err() && read_file(&merged, "/merged", 9999).is_err());
}

fn packed(layer: &TempDir, max_modified_at: Option<i64>) -> Result<(Packed, Vec<u8>), FilesError> {
    let blob = tempfile::NamedTempFile::new().unwrap();
    let packed = pack(layer.path(), blob.path(), max_modified_at, &CancellationToken::new())?;
    Ok((packed, std::fs::read(blob.path()).unwrap()))
}

#[tokio::test]
async fn packed_layers_unpack_to_the_same_tree() {
    let (lower, upper) = lower_and_upper();
    let special = directory(
        "long=$(printf %0150d 1); mkdir $long; echo a >$long/$long; ln $long/$long hard; ln -s $long/$long soft; \
         chown 3000000:5 hard; chmod 4711 hard; mkfifo fifo; mknod null c 1 3; touch -d @-5 empty; \
         { seq 100000; head -c 1500000 /dev/urandom; seq 200000; } >mixed",
    );
    xattr::set(special.path().join("hard"), "security.capability", &CAPABILITY).unwrap();
    drop(std::os::unix::net::UnixListener::bind(special.path().join("socket")).unwrap());

    let (mut files, mut diff_ids) = (Vec::new(), Vec::new());
    for (name, layer) in [("0", &lower), ("1", &upper), ("2", &special)] {
        let (result, blob) = packed(layer, None).unwrap();
        assert_eq!(
            (result.digest, result.size),
            (<[u8; 32]>::from(Sha256::digest(&blob)), blob.len() as u64)
        );
        diff_ids.push(format!("sha256:{}", hex::encode(result.diff_id)));
        files.push((name, blob));
    }
    let platform = Platform::of_this_node();
    let config = serde_json::json!({
        "os": platform.os, "architecture": platform.architecture, "config": {},
        "rootfs": { "type": "layers", "diff_ids": diff_ids },
    });
    let manifest = r#"[{"Config": "config.json", "RepoTags": ["test:1"], "Layers": ["0", "1", "2"]}]"#;
    files.extend([
        ("config.json", config.to_string().into_bytes()),
        ("manifest.json", manifest.as_bytes().to_vec()),
    ]);
    let mut archive = tar::Builder::new(Vec::new());
    for (name, content) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        archive.append_data(&mut header, name, content.as_slice()).unwrap();
    }
    let root = tempfile::tempdir().unwrap();
    let store = ImageStore::open(root.path()).await.unwrap();
    store.load(io::Cursor::new(archive.into_inner().unwrap())).await.unwrap();
    let image = store.resolve("test:1").await.unwrap().unwrap();

    let unpacked = LayeredTree::new(image.layers.into_iter().rev().collect());
    let original = tree(&[&lower, &upper, &special]);
    let comparable = |tree: &LayeredTree| -> Vec<Entry> {
        // An archive has times in whole seconds.
        let normalize = |entry: Entry| Entry { inode: entry.inode.map(|_| 0), modified_nanos: 0, ..entry };
        entries(tree).into_iter().map(normalize).collect()
    };
    assert_eq!(comparable(&unpacked), comparable(&original));
    assert!(
        read_file(&unpacked, "mixed", 9 << 20).unwrap() == read_file(&original, "mixed", 9 << 20).unwrap()
    );
}

#[test]
fn packing_is_deterministic_and_rejects_whiteout_names() {
    let (first, second) = (directory("touch -d @2000 a b c"), directory("touch -d @3000 c b a"));
    assert_eq!(packed(&first, Some(1000)).unwrap(), packed(&second, Some(1000)).unwrap());
    assert_ne!(packed(&first, None).unwrap().0.diff_id, packed(&second, None).unwrap().0.diff_id);
    let error = packed(&directory("mkdir d; touch d/.wh.a"), None).unwrap_err().to_string();
    assert!(error.contains("`/d/.wh.a`"), "{error}");
}

#[test]
fn changes_follow_whiteouts_and_opaque_directories_and_hide_the_runtimes_mount_points() {
    let (lower, upper) = lower_and_upper();
    for (layer, path) in [(&lower, "same"), (&upper, "same"), (&upper, "proc"), (&upper, "etc")] {
        std::fs::create_dir(layer.path().join(path)).unwrap();
        let mode = std::os::unix::fs::PermissionsExt::from_mode(0o755);
        std::fs::set_permissions(layer.path().join(path), mode).unwrap();
    }
    std::fs::write(upper.path().join("etc/hosts"), "").unwrap();
    let found = changes(upper.path(), &tree(&[&lower]), &|_| {}, &CancellationToken::new()).unwrap();
    let found = Vec::from_iter(found.iter().map(|(path, change)| format!("{change:?} {}", display(path))));
    let expected = "Modified file, Deleted gone, Modified merged, Added merged/new, Modified opaque, Added opaque/new, \
                    Deleted opaque/old";
    assert_eq!(found.join(", "), expected);
}

#[test]
fn a_walk_does_not_follow_a_symlink_that_replaces_a_directory() {
    let outside = directory("mkdir b; echo secret >c");
    let layer = directory("mkdir -p a/b; echo inside >a/c");
    let mut walk = super::super::walk::Walk::new(layer.path()).unwrap();
    for _ in 0..2 {
        let directory = walk.next_file().unwrap().unwrap();
        walk.enter(directory).unwrap();
    }
    std::fs::rename(layer.path().join("a"), layer.path().join("moved")).unwrap();
    std::os::unix::fs::symlink(outside.path(), layer.path().join("a")).unwrap();
    assert!(walk.next_file().unwrap().is_none());
}
