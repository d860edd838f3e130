//! What is copied arrives whole, and nothing else does.

use crate::{Cutter, FilesError, Owners, Pieces, Root, UnpackOptions, content_size, disk_usage};
use std::{
    fs,
    os::unix::fs::{MetadataExt, PermissionsExt, symlink},
    path::Path,
};
use tar::{Builder, EntryType, Header};
use tempfile::{TempDir, tempdir};

fn packed(root: &Root, path: &str, name: &str) -> Result<Vec<u8>, FilesError> {
    let mut archive = Vec::new();
    root.pack(path.as_ref(), name.as_ref(), Owners::Target, &mut archive)?;
    Ok(archive)
}

fn unpacked(root: &Root, folder: &str, archive: &[u8]) -> Result<(), FilesError> {
    root.unpack(folder.as_ref(), Owners::Target, archive)
}

/// A folder `in` in another one, beside a `secret` that is not in it.
fn world() -> (TempDir, Root) {
    let outside = tempdir().unwrap();
    fs::write(outside.path().join("secret"), "of the node").unwrap();
    fs::create_dir(outside.path().join("in")).unwrap();
    let root = Root::open(&outside.path().join("in")).unwrap();
    (outside, root)
}

/// An archive of one entry, whose name may be hostile.
fn one(kind: EntryType, name: &str, target: &str) -> Vec<u8> {
    let mut header = Header::new_gnu();
    header.set_entry_type(kind);
    header.set_mode(0o4755);
    header.set_uid(0);
    header.set_gid(0);
    header.set_mtime(0);
    header.set_size(0);
    header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
    header.as_old_mut().linkname[..target.len()].copy_from_slice(target.as_bytes());
    header.set_cksum();
    let mut archive = Builder::new(Vec::new());
    archive.append(&header, std::io::empty()).unwrap();
    archive.into_inner().unwrap()
}

#[test]
fn a_file_takes_the_place_of_files_only() {
    let (outside, root) = world();
    let place = outside.path().join("in/place");
    // As `/dev/null` would be.
    let _socket = std::os::unix::net::UnixListener::bind(&place).unwrap();
    let refused = unpacked(&root, "", &one(EntryType::Regular, "place", "")).unwrap_err();
    assert!(matches!(refused, FilesError::Kind { .. }), "{refused}");
    assert!(!fs::symlink_metadata(&place).unwrap().is_file(), "it is still there");
}

#[test]
fn a_tree_arrives_as_it_was() {
    let (outside, root) = world();
    let inside = outside.path().join("in");
    let long = "n".repeat(200);
    fs::create_dir_all(inside.join("a/b")).unwrap();
    fs::write(inside.join("a/b").join(&long), vec![7; 300_000]).unwrap();
    fs::set_permissions(inside.join("a/b").join(&long), fs::Permissions::from_mode(0o4750)).unwrap();
    fs::set_permissions(inside.join("a/b"), fs::Permissions::from_mode(0o500)).unwrap();
    symlink("/not/there", inside.join("a/link")).unwrap();
    fs::create_dir(inside.join("to")).unwrap();

    // In pieces, as it goes between machines.
    let mut pieces = Vec::new();
    let cutter = Cutter::new(|piece| {
        pieces.push(piece);
        Ok(())
    });
    root.pack("a".as_ref(), "copy".as_ref(), Owners::Target, cutter).unwrap();
    assert!(pieces.len() > 4, "{}", pieces.len());
    let mut pieces = pieces.into_iter();
    root.unpack("/to".as_ref(), Owners::Target, Pieces::new(|| pieces.next())).unwrap();

    let copy = inside.join("to/copy");
    assert_eq!(fs::read(copy.join("b").join(&long)).unwrap(), vec![7; 300_000]);
    assert_eq!(fs::read_link(copy.join("link")).unwrap(), Path::new("/not/there"));
    let mode = |path: &Path| fs::metadata(path).unwrap().mode() & 0o7777;
    assert_eq!((mode(&copy.join("b")), mode(&copy.join("b").join(&long))), (0o500, 0o750));
    // The content of a folder, into one that is there.
    unpacked(&root, "to/copy", &packed(&root, "to", ".").unwrap()).unwrap();
    assert!(copy.join("copy/b").exists());
}

#[test]
fn no_link_leads_out() {
    let (outside, root) = world();
    let inside = outside.path().join("in");
    symlink(outside.path(), inside.join("absolute")).unwrap();
    symlink("../../..", inside.join("up")).unwrap();
    for path in ["absolute/secret", "up/secret", "../secret", "/../secret", "secret"] {
        assert!(matches!(packed(&root, path, "x"), Err(FilesError::Missing { .. })), "{path}");
        assert_eq!(root.stat(path.as_ref()).unwrap(), None, "{path}");
    }
    // Up from the top is the top.
    let archive = one(EntryType::Regular, "up/new", "");
    unpacked(&root, "/", &archive).unwrap();
    assert!(inside.join("new").exists() && !outside.path().join("new").exists());
    // A link in the archive, and then a file through it.
    let link = one(EntryType::Symlink, "out", outside.path().to_str().unwrap());
    unpacked(&root, "/", &link).unwrap();
    assert!(unpacked(&root, "/", &one(EntryType::Regular, "out/new", "")).is_err());
    assert!(!outside.path().join("new").exists());
    for hostile in ["../new", "a/../../new"] {
        let refused = unpacked(&root, "/", &one(EntryType::Regular, hostile, "")).unwrap_err();
        assert!(matches!(refused, FilesError::LeadsOut { .. }), "{refused}");
    }
    assert!(unpacked(&root, "/", &one(EntryType::Link, "hard", "absolute/secret")).is_err());
}

#[test]
fn a_file_is_replaced_and_not_written_to() {
    let (outside, root) = world();
    let inside = outside.path().join("in");
    symlink("target", inside.join("file")).unwrap();
    fs::write(inside.join("target"), "as it was").unwrap();
    unpacked(&root, "/", &one(EntryType::Regular, "file", "")).unwrap();
    assert_eq!(fs::read(inside.join("target")).unwrap(), b"as it was");
    assert_eq!(fs::symlink_metadata(inside.join("file")).unwrap().mode(), 0o100_755, "it lends no rights");
}

#[test]
fn what_is_in_the_way_and_what_is_no_file_is_told() {
    let (outside, root) = world();
    let inside = outside.path().join("in");
    fs::create_dir(inside.join("folder")).unwrap();
    fs::write(inside.join("file"), "").unwrap();
    let refused = |kind, name| unpacked(&root, "/", &one(kind, name, "")).unwrap_err().to_string();
    assert!(refused(EntryType::Regular, "folder").ends_with("` with a file"));
    assert!(refused(EntryType::Directory, "file").ends_with("` with a directory"));
    assert!(refused(EntryType::Block, "disk").contains("only regular files, directories and links"));
    let refused = unpacked(&root, "nowhere", &[]).unwrap_err().to_string();
    assert_eq!(refused, "directory `nowhere` not found");
    let kernels = Root::open("/".as_ref()).unwrap();
    let refused = packed(&kernels, "/proc/self/environ", "x").unwrap_err().to_string();
    assert!(refused.contains("read it with 'exec'"), "{refused}");
}

#[test]
fn what_files_take_of_the_disk_is_counted_once_and_nothing_else_is() {
    let (outside, _) = world();
    let place = |name: &str| outside.path().join("in").join(name);
    let usage = || disk_usage(&place("")).unwrap();
    fs::write(outside.path().join("secret"), vec![1; 1 << 20]).unwrap();
    symlink("../secret", place("link")).unwrap();
    symlink("..", place("up")).unwrap();
    let before = usage();
    fs::create_dir(place("folder")).unwrap();
    fs::write(place("folder/file"), vec![1; 100_000]).unwrap();
    fs::hard_link(place("folder/file"), place("again")).unwrap();
    let added = usage() - before;
    assert!(before < 100_000 && (100_000..200_000).contains(&added), "{before} and {added} bytes");
}

#[test]
fn options_replace_types_and_owners() {
    let (outside, root) = world();
    let inside = outside.path().join("in");
    fs::create_dir_all(inside.join("directory/inner")).unwrap();
    symlink(outside.path(), inside.join("directory/inner/out")).unwrap();
    fs::write(inside.join("file"), "").unwrap();
    let options = UnpackOptions { owners: Owners::Kept, owner: Some((5, 6)), replace_types: true };
    for (kind, name) in [(EntryType::Regular, "directory"), (EntryType::Directory, "file")] {
        root.unpack_with("/".as_ref(), options, one(kind, name, "").as_slice()).unwrap();
        let found = fs::metadata(inside.join(name)).unwrap();
        assert_eq!((found.is_dir(), found.uid(), found.gid()), (kind == EntryType::Directory, 5, 6));
    }
    assert!(outside.path().join("secret").exists());
}

#[test]
fn links_are_resolved_and_read_inside_the_root() {
    let (outside, root) = world();
    let inside = outside.path().join("in");
    fs::create_dir_all(inside.join("usr/bin")).unwrap();
    fs::write(inside.join("usr/file"), "inside").unwrap();
    for (link, target) in
        [("bin", "/usr/bin"), ("usr/bin/x", "../file"), ("up", "../secret"), ("loop", "loop")]
    {
        symlink(target, inside.join(link)).unwrap();
    }
    assert_eq!(root.resolve("/bin/x".as_ref()).unwrap(), Path::new("/usr/file"));
    assert_eq!(root.resolve("up".as_ref()).unwrap(), Path::new("/secret"));
    assert!(root.resolve("loop".as_ref()).is_err());
    assert_eq!(
        ["/bin/x", "up", "usr"].map(|path| root.read_text(path.as_ref(), 99).unwrap()),
        ["inside", "", ""]
    );
    assert_eq!(content_size(&inside.join("usr")).unwrap(), ("inside".len() + "../file".len()) as u64);
}

#[test]
fn the_content_of_a_directory_keeps_the_prefix_that_docker_renames() {
    let (outside, root) = world();
    let (inside, long) = (outside.path().join("in"), "n".repeat(200));
    fs::create_dir(inside.join("a")).unwrap();
    fs::create_dir(inside.join("to")).unwrap();
    fs::write(inside.join("a/file"), "text").unwrap();
    symlink(&long, inside.join("a").join(&long)).unwrap();

    let archive = packed(&root, "a", ".").unwrap();
    let mut reader = tar::Archive::new(archive.as_slice());
    let mut listed = Vec::new();
    for entry in reader.entries().unwrap().skip(1) {
        let entry = entry.unwrap();
        let name = String::from_utf8(entry.path_bytes().into_owned()).unwrap();
        listed.push((name, entry.header().as_old().linkflag[0]));
    }
    listed.sort();
    assert_eq!(listed, [("./file".to_owned(), b'0'), (format!("./{long}"), b'2')]);

    unpacked(&root, "to", &archive).unwrap();
    assert_eq!(fs::read_to_string(inside.join("to/file")).unwrap(), "text");
    assert_eq!(fs::read_link(inside.join("to").join(&long)).unwrap(), Path::new(&long));
}

#[test]
fn hard_links_stay_links() {
    let (outside, root) = world();
    let path = |name: &str| outside.path().join("in").join(name);
    fs::create_dir(path("a")).unwrap();
    fs::write(path("a/one"), "content").unwrap();
    fs::hard_link(path("a/one"), path("a/two")).unwrap();
    for name in [".", "copy", &"long".repeat(30)] {
        unpacked(&root, "", &packed(&root, "a", name).unwrap()).unwrap();
        assert_eq!(fs::metadata(path(name).join("two")).unwrap().nlink(), 2, "{name}");
    }
}

#[test]
fn linked_symlinks_and_long_names_with_newlines_are_copied() {
    let (outside, root) = world();
    let (from, name) = (outside.path().join("in/from"), format!("a\n{}", "b".repeat(200)));
    fs::create_dir(&from).unwrap();
    symlink(&name, from.join("link")).unwrap();
    fs::hard_link(from.join("link"), from.join(&name)).unwrap();
    let archive = packed(&root, "from", "to").unwrap();
    let mut archive = tar::Archive::new(archive.as_slice());
    let mut links = Vec::new();
    for entry in archive.entries().unwrap().skip(1).map(Result::unwrap) {
        assert_eq!(entry.header().entry_type(), EntryType::Symlink);
        assert_eq!(entry.link_name().unwrap().unwrap(), Path::new(&name));
        links.push(entry.path().unwrap().into_owned());
    }
    links.sort();
    assert_eq!(links, [Path::new("to").join(&name), "to/link".into()]);
}
