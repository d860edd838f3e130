use super::*;

#[test]
fn the_destination_is_a_file_or_a_directory() {
    let base = directory("mkdir dir; echo old >dir/old; echo old >file; ln -s file link");
    let source = directory("echo a >a; mkdir d; echo b >d/b; ln -s ../a d/link");
    for (pattern, destination, expected) in [
        ("a", "/new/name", "new/ new/name=a"),
        ("a", "/new/", "new/ new/a=a"),
        ("a", "/dir", "dir/ dir/a=a"),
        ("a", "/link", "file=a"),
        ("d/link", "/", "link=a"),
        ("d", "/dir", "dir/ dir/b=b dir/link>../a"),
        ("*", "/new/", "new/ new/a=a new/b=b new/link>../a"),
        ("*.none", "/new/", ""),
    ] {
        let layer = add(&[&base], &source, pattern, &to(destination)).unwrap();
        assert_eq!(summary(&tree(&[&layer])), expected, "{pattern} {destination}");
    }
    let layer = add(&[&base], &source, "d/b", &CopyFiles { keeps_parents: true, ..to("/dir/") }).unwrap();
    assert_eq!(summary(&tree(&[&base, &layer])), "dir/ dir/d/ dir/d/b=b dir/old=old file=old link>file");
    assert!(add(&[&base], &source, "d", &to("/file")).unwrap_err().contains("a file has that name"));
    assert!(
        add(&[&base], &directory("touch dir"), ".", &to("/"))
            .unwrap_err()
            .contains("cannot replace directory")
    );
}

#[test]
fn attributes_are_kept_unless_options_override_them() {
    let base = directory(
        "mkdir etc home; chown 5:6 home; chmod 710 home; echo app:x:10:20::/: >etc/passwd; echo staff:x:30: >etc/group",
    );
    let source =
        directory("mkdir d; echo a >d/a; chown 7:8 d/a; chmod 4750 d/a; ln d/a d/b; touch -d @1000 d/a d");
    xattr::set(source.path().join("d/a"), "security.capability", &CAPABILITY).unwrap();
    let layer = add(&[&base], &source, ".", &to("/home/new/")).unwrap();
    let copied = tree(&[&layer]);
    assert_eq!(access(&copied, "home"), (0o710, 5, 6));
    assert_eq!(access(&copied, "home/new"), (0o755, 0, 0));
    assert_eq!(access(&copied, "home/new/d/a"), (0o4750, 7, 8));
    let (a, b) = (entry(&copied, "home/new/d/a"), entry(&copied, "home/new/d/b"));
    assert!(a.inode.is_some() && a.inode == b.inode);
    assert_eq!(a.xattrs["security.capability"], CAPABILITY);
    assert_eq!((a.modified_at, entry(&copied, "home/new/d").modified_at), (1000, 1000));

    let options =
        |chown: &str| CopyFiles { chown: Some(chown.into()), chmod: Some("a=rX".into()), ..to("/home/new/") };
    for (chown, uid, gid) in [("app", 10, 20), ("app:staff", 10, 30), ("44", 44, 44), ("root:2", 0, 2)] {
        let layer = add(&[&base], &source, ".", &options(chown)).unwrap();
        let found = ["home", "home/new", "home/new/d/a"].map(|path| access(&tree(&[&layer]), path));
        assert_eq!(found, [(0o710, 5, 6), (0o755, uid, gid), (0o555, uid, gid)], "{chown}");
    }
    assert!(add(&[&base], &source, ".", &options("app:none")).unwrap_err().contains("/etc/group"));
}

#[test]
fn links_never_lead_out_of_the_source_or_the_stage() {
    let outside = directory("echo secret >victim");
    let path = relative(outside.path());
    let links = directory(&format!(
        "ln -s /{path} absolute; ln -s ../../../../../../{path} up; ln -s /{path}/victim victim"
    ));
    for pattern in ["absolute/victim", "up/victim", "victim", "v*", "absolute/*"] {
        assert!(add(&[], &links, pattern, &to("/")).unwrap_err().contains("not found"), "{pattern}");
    }
    assert_eq!(read_file(&tree(&[&links]), "victim", 100).unwrap(), None);

    let source = directory("echo new >victim");
    for destination in ["/absolute/", "/up/victim", "/victim"] {
        let layer = add(&[&links], &source, "victim", &to(destination)).unwrap();
        assert_eq!(std::fs::read(layer.path().join(path).join("victim")).unwrap(), b"new\n");
    }
    let layer = add(&[&links], &source, ".", &to("/")).unwrap();
    assert_eq!(summary(&tree(&[&layer])), "victim=new");
    assert!(add(&[&links], &directory("mkdir absolute; touch absolute/victim"), ".", &to("/")).is_err());
    add(&[], &links, ".", &CopyFiles { chown: Some("9".into()), chmod: Some("777".into()), ..to("/") })
        .unwrap();
    assert_eq!(summary(&tree(&[&outside])), "victim=secret");
    assert_eq!(access(&tree(&[&outside]), "victim"), (0o644, 0, 0));
}

#[test]
fn a_directory_merges_through_a_link_to_a_directory() {
    let base = directory("mkdir -p usr/lib; ln -s usr/lib lib");
    let layer = add(&[&base], &directory("mkdir lib; echo a >lib/a"), ".", &to("/")).unwrap();
    assert_eq!(summary(&tree(&[&base, &layer])), "lib>usr/lib usr/ usr/lib/ usr/lib/a=a");
}

#[test]
fn workdir_creates_only_missing_directories() {
    let base = directory("mkdir srv; ln -s /srv link");
    for (path, user, expected, uid) in
        [("/link", "7", "", 0), ("/link/a", "7", "srv/ srv/a/", 7), ("/link/a", "none", "srv/ srv/a/", 0)]
    {
        let output = tempfile::tempdir().unwrap();
        workdir(&paths(&[&base]), output.path(), path, user).unwrap();
        let stage = tree(&[&base, &output]);
        assert_eq!(summary(&tree(&[&output])), expected);
        assert_eq!(access(&stage, &path.replace("/link", "srv")), (0o755, uid, uid));
        assert_eq!(access(&stage, "srv"), (0o755, 0, 0));
    }
}
