//! Every endpoint and error code of the OCI distribution specification.

use super::{ADDR, INDEX, MANIFEST, client::Client, credentials, descriptor, manifest, replica_path, sha256};
use anyhow::{Context, Result, ensure};
use proto::content_digest::{Algorithm, ContentDigest};
use serde_json::{Value, json};
use std::{fs, thread};
use tests::cluster::TestCluster;

const LAYER: &[u8] = b"0123456789";

#[test]
fn every_endpoint_and_error_code_follows_the_specification() -> Result<()> {
    let cluster = TestCluster::start_with(2, 1, &["--registry-addr", ADDR])?;
    let otto = credentials(&cluster, "otto", "operator", &[])?;
    // A follower, which must see its own writes.
    let client = Client { cluster: &cluster, node: "m2", credentials: &otto };
    client.call("GET /v2/")?.is(200)?.has("docker-distribution-api-version", "registry/2.0")?;
    client.call("POST /v2/")?.fails(405, "UNSUPPORTED")?.has("allow", "GET, HEAD")?;
    client.call("GET /v2/App/tags/list")?.fails(400, "NAME_INVALID")?;
    let on_worker = Client { node: "w1", ..client }.call("GET /v2/")?.fails(503, "UNAVAILABLE")?;
    ensure!(on_worker.text().contains("this node is not a manager"));

    uploads(client)?;
    downloads(client)?;
    manifests(client)?;
    sha512(client)?;
    lists(client)?;
    referrers(client)?;
    access(client)?;
    deletion(client)?;
    concurrent_large_manifests(client)?;
    let audit = cluster.shoal(&["swarm", "audit", "--format", "{{.User}} {{.Objects}}"])?;
    ensure!(audit.contains("otto image shoal.internal/app:v1@sha256:"), "{audit}");
    cluster.finish()
}

fn uploads(client: Client<'_>) -> Result<()> {
    let pushed = client.push_blob("app", b"{}")?.is(201)?;
    pushed.has("location", &format!("/v2/app/blobs/{}", sha256(b"{}")))?;
    client.send(&format!("PUT {}?digest={}", client.open("app")?, sha256(b"")), &[], b"")?.is(201)?;

    let (upload, digest) = (client.open("app")?, sha256(LAYER));
    let (patch, status) = (format!("PATCH {upload}"), format!("GET {upload}"));
    client
        .send(&patch, &["Content-Range: 0-3"], b"0123")?
        .is(202)?
        .has("range", "0-3")?
        .has("location", &upload)?;
    for out_of_order in ["Content-Range: 0-3", "Content-Range: 5-8"] {
        client
            .send(&patch, &[out_of_order], b"4567")?
            .fails(416, "BLOB_UPLOAD_INVALID")?
            .has("range", "0-3")?;
    }
    client.send(&patch, &["Content-Range: 4-5"], b"456")?.fails(400, "SIZE_INVALID")?;
    client.send(&patch, &["Transfer-Encoding: chunked"], b"1\r\n4\r\n2\r\n56\r\n0\r\n\r\n")?.is(202)?;
    client.call(&status)?.is(204)?.has("range", "0-6")?.has("location", &upload)?;
    Client { node: "m1", ..client }.call(&status)?.fails(404, "BLOB_UPLOAD_UNKNOWN")?;
    let finished = client.send(&format!("PUT {upload}?digest={digest}"), &["Content-Range: 7-9"], b"789")?;
    finished.is(201)?.has("docker-content-digest", &digest)?;
    client.call(&status)?.fails(404, "BLOB_UPLOAD_UNKNOWN")?;

    let (upload, wanted) = (client.open("app")?, sha256(b"right"));
    client.send(&format!("PUT {upload}?digest={wanted}"), &[], b"wrong")?.fails(400, "DIGEST_INVALID")?;
    client.call(&format!("GET /v2/app/blobs/{wanted}"))?.fails(404, "BLOB_UNKNOWN")?;
    let upload = client.open("app")?;
    client.call(&format!("DELETE {upload}"))?.is(204)?;
    client.call(&format!("DELETE {upload}"))?.fails(404, "BLOB_UPLOAD_UNKNOWN")?;

    let mount = |from: &str| client.call(&format!("POST /v2/copy/blobs/uploads/?mount={digest}&from={from}"));
    client.call(&format!("DELETE {}", mount("unknown")?.is(202)?.header("location")))?.is(204)?;
    client.call(&format!("HEAD /v2/copy/blobs/{digest}"))?.is(404)?;
    let mounted = mount("app")?.is(201)?;
    ensure!(client.call(&format!("GET {}", mounted.header("location")))?.is(200)?.body == LAYER);
    ensure!(fs::read_dir(replica_path(client.cluster, client.node, "uploads"))?.count() == 0);
    Ok(())
}

fn downloads(client: Client<'_>) -> Result<()> {
    let digest = sha256(LAYER);
    let get = format!("GET /v2/app/blobs/{digest}");
    let head = client.call(&format!("HEAD /v2/app/blobs/{digest}"))?.is(200)?;
    ensure!(head.has("content-length", "10")?.has("docker-content-digest", &digest)?.body.is_empty());
    for (range, sent, body) in [("2-4", "2-4", "234"), ("7-", "7-9", "789"), ("-1", "9-9", "9")] {
        let part = client.send(&get, &[&format!("Range: bytes={range}")], b"")?.is(206)?;
        ensure!(part.has("content-range", &format!("bytes {sent}/10"))?.text() == body);
    }
    client.send(&get, &["Range: bytes=10-"], b"")?.is(416)?.has("content-range", "bytes */10")?;
    ensure!(client.send(&get, &["Range: bytes=2-", "If-Range: \"other\""], b"")?.is(200)?.body == LAYER);
    client.call(&format!("GET /v2/app/blobs/{}", sha256(b"")))?.is(200)?.has("content-length", "0")?;
    client.call("GET /v2/app/blobs/sha256:1")?.fails(400, "DIGEST_INVALID")?;

    // Several chunks in both directions.
    let large: Vec<u8> = (0..1_000_003_u32).map(|index| (index % 251) as u8).collect();
    let get = format!("GET {}", client.push_blob("app", &large)?.is(201)?.header("location"));
    ensure!(client.send(&get, &["Range: bytes=5-"], b"")?.is(206)?.body == large[5..]);
    Ok(())
}

fn manifests(client: Client<'_>) -> Result<()> {
    let image = manifest(&[LAYER]);
    let (text, other) = (image.to_string(), Client { node: "m1", ..client });
    let digest = sha256(text.as_bytes());
    let pushed = client.push_manifest("app", "v1", &image)?.is(201)?.has("docker-content-digest", &digest)?;
    pushed.has("location", &format!("/v2/app/manifests/{digest}"))?.has("warning", "")?;
    for blob in [digest.clone(), sha256(LAYER)] {
        let has_copy = |node: &&str| replica_path(client.cluster, node, &format!("blobs/{blob}")).exists();
        ensure!(["m1", "w1"].iter().any(has_copy), "{blob} was acknowledged with one copy");
    }
    for reference in ["v1", digest.as_str()] {
        let pulled = other.call(&format!("GET /v2/app/manifests/{reference}"))?.is(200)?;
        ensure!(pulled.has("content-type", MANIFEST)?.has("docker-content-digest", &digest)?.text() == text);
    }
    client.call("HEAD /v2/app/manifests/v1")?.is(200)?.has("content-length", &text.len().to_string())?;
    client.call("GET /v2/app/manifests/v2")?.fails(404, "MANIFEST_UNKNOWN")?;

    fs::remove_file(replica_path(client.cluster, client.node, &format!("blobs/{}", sha256(LAYER))))?;
    ensure!(client.call(&format!("GET /v2/app/blobs/{}", sha256(LAYER)))?.is(200)?.body == LAYER);

    let index = json!({ "schemaVersion": 2, "mediaType": INDEX, "manifests": [descriptor(MANIFEST, text.as_bytes())] });
    client.push_manifest("app", "all", &index)?.is(201)?;
    client.call("GET /v2/app/manifests/all")?.is(200)?.has("content-type", INDEX)?;
    client.push_manifest("copy", "all", &index)?.fails(400, "MANIFEST_BLOB_UNKNOWN")?;
    let incomplete = manifest(&[b"never uploaded".as_slice()]);
    client.push_manifest("app", "v2", &incomplete)?.fails(400, "MANIFEST_BLOB_UNKNOWN")?;
    let file = format!("blobs/{}", sha256(incomplete.to_string().as_bytes()));
    ensure!(!replica_path(client.cluster, client.node, &file).exists());
    client.push_manifest("app", &sha256(b"other"), &image)?.fails(400, "DIGEST_INVALID")?;
    let put = "PUT /v2/app/manifests/v2";
    client.send(put, &[], b"{")?.fails(400, "MANIFEST_INVALID")?;
    let oversized = " ".repeat((4 << 20) + 1);
    client.send(put, &[], oversized.as_bytes())?.fails(413, "MANIFEST_INVALID")?;
    let chunked = format!("{:x}\r\n{oversized}\r\n0\r\n\r\n", oversized.len());
    client.send(put, &["Transfer-Encoding: chunked"], chunked.as_bytes())?.fails(413, "MANIFEST_INVALID")?;
    Ok(())
}

fn sha512(client: Client<'_>) -> Result<()> {
    let hash = |bytes: &[u8]| ContentDigest::of(Algorithm::Sha512, bytes).to_string();
    for (query, blob) in [("?digest-algorithm=sha512", "announced"), ("", "unannounced")] {
        let opened = client.call(&format!("POST /v2/app/blobs/uploads/{query}"))?.is(202)?;
        let digest = hash(blob.as_bytes());
        client
            .send(&format!("PUT {}?digest={digest}", opened.header("location")), &[], blob.as_bytes())?
            .is(201)?;
        ensure!(client.call(&format!("GET /v2/app/blobs/{digest}"))?.is(200)?.text() == blob);
    }
    let mut image = manifest(&[b"announced".as_slice()]);
    image["layers"][0]["digest"] = json!(hash(b"announced"));
    let digest = hash(image.to_string().as_bytes());
    client.push_manifest("app", &digest, &image)?.is(201)?.has("docker-content-digest", &digest)?;
    let other = Client { node: "m1", ..client };
    ensure!(other.call(&format!("GET /v2/app/manifests/{digest}"))?.is(200)?.json()? == image);
    Ok(())
}

/// Follows the `Link` headers of a list, and returns one field of each page.
fn pages(client: Client<'_>, path: &str, field: &str) -> Result<Value> {
    let (mut pages, mut path) = (Vec::new(), path.to_owned());
    loop {
        let page = client.call(&format!("GET {path}"))?.is(200)?;
        pages.push(page.json()?[field].take());
        let Some(link) = page.header("link").strip_prefix('<') else { return Ok(pages.into()) };
        path = link.strip_suffix(">; rel=\"next\"").context("invalid Link header")?.to_owned();
    }
}

fn lists(client: Client<'_>) -> Result<()> {
    client.push_manifest("app", "v2", &manifest(&[LAYER]))?.is(201)?;
    client.push_blob("shop/web", b"{}")?.is(201)?;
    client.push_manifest("shop/web", "v1", &manifest(&[]))?.is(201)?;
    let tags = client.call("GET /v2/app/tags/list")?.is(200)?.json()?;
    ensure!(tags == json!({ "name": "app", "tags": ["all", "v1", "v2"] }), "{tags}");
    ensure!(pages(client, "/v2/app/tags/list?n=2", "tags")? == json!([["all", "v1"], ["v2"]]));
    ensure!(pages(client, "/v2/app/tags/list?n=0", "tags")? == json!([[]]));
    ensure!(pages(client, "/v2/_catalog?n=1", "repositories")? == json!([["app"], ["shop/web"]]));
    client.call("GET /v2/unknown/tags/list")?.fails(404, "NAME_UNKNOWN")?;
    Ok(())
}

fn referrers(client: Client<'_>) -> Result<()> {
    // The subject need not exist.
    let (subject, empty_type) = (sha256(b"subject"), "application/vnd.oci.empty.v1+json");
    let path = format!("/v2/app/referrers/{subject}");
    let attach = |artifact_type: &str, note: &str| -> Result<Value> {
        let mut artifact = manifest(&[]);
        artifact["subject"] = descriptor(MANIFEST, b"subject");
        artifact["artifactType"] = json!(artifact_type);
        artifact["annotations"] = json!({ "note": note });
        let mut listed = descriptor(MANIFEST, artifact.to_string().as_bytes());
        let digest = sha256(artifact.to_string().as_bytes());
        client.push_manifest("app", &digest, &artifact)?.is(201)?.has("oci-subject", &subject)?;
        listed["artifactType"] = json!(if artifact_type.is_empty() { empty_type } else { artifact_type });
        listed["annotations"] = artifact["annotations"].take();
        Ok(listed)
    };
    let (sbom, untyped) = (attach("text/sbom+json", "a")?, attach("", "b")?);
    let all = client
        .call(&format!("GET {path}"))?
        .is(200)?
        .has("content-type", INDEX)?
        .has("oci-filters-applied", "")?;
    let mut expected = vec![sbom.clone(), untyped];
    expected.sort_by_key(|listed| listed["digest"].to_string());
    ensure!(
        all.json()? == json!({ "schemaVersion": 2, "mediaType": INDEX, "manifests": expected }),
        "{}",
        all.text()
    );
    let filtered = client.call(&format!("GET {path}?artifactType=text%2Fsbom%2Bjson"))?.is(200)?;
    ensure!(filtered.has("oci-filters-applied", "artifactType")?.json()?["manifests"] == json!([sbom]));
    ensure!(pages(client, &format!("/v2/unknown/referrers/{subject}"), "manifests")? == json!([[]]));
    client.call("GET /v2/app/referrers/v1")?.fails(400, "DIGEST_INVALID")?;

    let mut large =
        [attach("text/large", &"a".repeat(2 << 20))?, attach("text/large", &"b".repeat(2 << 20))?];
    large.sort_by_key(|listed| listed["digest"].to_string());
    let paged = pages(client, &format!("{path}?artifactType=text/large"), "manifests")?;
    ensure!(paged == json!([[large[0]], [large[1]]]), "an index of referrers must fit into 4 MiB");
    Ok(())
}

fn access(operator: Client<'_>) -> Result<()> {
    let cluster = operator.cluster;
    let (vera, stan) =
        (credentials(cluster, "vera", "viewer", &[])?, credentials(cluster, "stan", "operator", &["shop"])?);
    let wrong_name = operator.credentials.replace("otto:", "vera:");
    for credentials in ["", "otto:password", wrong_name.as_str()] {
        let rejected = Client { credentials, ..operator }.call("GET /v2/app/manifests/v1")?;
        rejected.fails(401, "UNAUTHORIZED")?.has("www-authenticate", "Basic realm=\"shoal\"")?;
    }

    let viewer = Client { credentials: &vera, ..operator };
    viewer.call("GET /v2/app/manifests/v1")?.is(200)?;
    for request in ["POST /v2/app/blobs/uploads/", "PUT /v2/app/manifests/v3", "DELETE /v2/app/manifests/v1"]
    {
        viewer.call(request)?.fails(403, "DENIED")?;
    }

    let limited = Client { credentials: &stan, ..operator };
    limited.push_manifest("shop/web", "v2", &manifest(&[]))?.is(201)?;
    for request in
        ["GET /v2/app/manifests/v1", "GET /v2/unknown/tags/list", "POST /v2/shopping/blobs/uploads/"]
    {
        limited.call(request)?.fails(403, "DENIED")?;
    }
    ensure!(pages(limited, "/v2/_catalog", "repositories")? == json!([["shop/web"]]));
    let unmounted = limited
        .call(&format!("POST /v2/shop/web/blobs/uploads/?mount={}&from=app", sha256(LAYER)))?
        .is(202)?;
    limited.call(&format!("GET /v2/shop/web/blobs/{}", sha256(LAYER)))?.fails(404, "BLOB_UNKNOWN")?;
    operator.call(&format!("DELETE {}", unmounted.header("location")))?.fails(404, "BLOB_UPLOAD_UNKNOWN")?;

    cluster.shoal(&["user", "rm", "vera"])?;
    viewer.call("GET /v2/")?.fails(401, "UNAUTHORIZED")?;
    let limit =
        (0..1_000).find_map(|_| viewer.call("GET /v2/").ok().filter(|response| response.status != 401));
    let limit = limit.context("failed logins are not limited")?.fails(429, "TOOMANYREQUESTS")?;
    ensure!(!limit.header("retry-after").is_empty());
    operator.call("GET /v2/")?.is(200)?;
    Ok(())
}

/// Sixteen indexes of almost 4 MiB, with 340,000 annotations each, must fit into a daemon that is capped at 512 MiB.
fn concurrent_large_manifests(client: Client<'_>) -> Result<()> {
    let annotations = Vec::from_iter((0..340_000).map(|key| format!(r#""{key:06}":"""#))).join(",");
    let index = format!(
        r#"{{"schemaVersion":2,"mediaType":"{INDEX}","manifests":[],"annotations":{{{annotations}}}}}"#
    );
    let _limit = client.cluster.limit_memory(client.node, 512)?;
    let peak_mib = || client.cluster.memory_mib(client.node, "VmHWM");
    let (before, body) = (peak_mib()?, index.as_bytes());
    thread::scope(|scope| {
        let push =
            |tag| scope.spawn(move || client.send(&format!("PUT /v2/large/manifests/v{tag}"), &[], body));
        let pushes: Vec<_> = (0..16).map(push).collect();
        pushes.into_iter().try_for_each(|push| push.join().expect("a push does not panic")?.is(201).map(drop))
    })?;
    let after = peak_mib()?;
    ensure!(after < before + 320, "the daemon's peak memory rose from {before} to {after} MiB");
    Ok(())
}

fn deletion(client: Client<'_>) -> Result<()> {
    let (image, layer) = (sha256(manifest(&[LAYER]).to_string().as_bytes()), sha256(LAYER));
    let (delete_image, delete_layer) =
        (format!("DELETE /v2/app/manifests/{image}"), format!("DELETE /v2/app/blobs/{layer}"));
    client.call(&delete_layer)?.fails(405, "DENIED")?;
    client.call("DELETE /v2/app/manifests/v2")?.is(202)?;
    client.call("DELETE /v2/app/manifests/v2")?.fails(404, "MANIFEST_UNKNOWN")?;
    client.call("GET /v2/app/manifests/v1")?.is(200)?;
    client.call(&delete_image)?.is(202)?;
    for reference in ["v1", image.as_str()] {
        client.call(&format!("GET /v2/app/manifests/{reference}"))?.fails(404, "MANIFEST_UNKNOWN")?;
    }
    client.call(&delete_layer)?.is(202)?;
    client.call(&delete_layer)?.fails(404, "BLOB_UNKNOWN")?;
    client.call(&format!("GET /v2/app/blobs/{layer}"))?.fails(404, "BLOB_UNKNOWN")?;
    client.call(&format!("GET /v2/copy/blobs/{layer}"))?.is(200)?;
    client.call("DELETE /v2/unknown/manifests/v1")?.fails(404, "NAME_UNKNOWN")?;
    Ok(())
}
