//! The cluster's settings as `swarm ca --rotate` changes them.

use super::update;
use crate::args::swarm::ClusterArgs;
use pki::imported_root::have_same_key;
use proto::wire::{Cluster, ClusterSpec, ExternalCa, ExternalCas};

/// The settings with those that are given. External authorities come on top of those for the root certificate that the cluster has:
/// somebody has to sign for it, and for the new one's key, until nodes trust the new one.
pub fn changed(cluster: &Cluster, settings: &ClusterArgs) -> ClusterSpec {
    let mut spec = update::changed(cluster, settings);
    if let Some(ExternalCas { list }) = &mut spec.external_cas
        && !settings.external_cas.is_empty()
        && !list.is_empty()
    {
        let present = cluster.spec.iter().flat_map(|spec| &spec.external_cas).flat_map(|cas| &cas.list);
        let kept: Vec<_> = present.filter(|ca| is_needed(ca, cluster, list)).cloned().collect();
        list.extend(kept);
    }
    spec
}

/// Whether one that is there has to stay beside those that are given.
fn is_needed(ca: &ExternalCa, cluster: &Cluster, given: &[ExternalCa]) -> bool {
    // While a rotation is under way there is another root, which is not told.
    let is_for_present = ca.root_pem == cluster.root_ca_pem || cluster.root_rotation.is_some();
    let has_successor = |given: &ExternalCa| match given.root_pem.is_empty() {
        true => ca.url == given.url,
        false => have_same_key(&given.root_pem, &ca.root_pem),
    };
    is_for_present && !given.iter().any(has_successor)
}

#[cfg(test)]
mod tests {
    use super::*;
    use pki::Authority;
    use proto::wire::RootRotation;
    use std::{fs, time::SystemTime};

    fn urls(spec: &ClusterSpec) -> Vec<&str> {
        spec.external_cas.iter().flat_map(|cas| &cas.list).map(|ca| ca.url.as_str()).collect()
    }

    #[test]
    fn the_authority_of_the_present_root_stays_while_another_one_takes_its_place() {
        let [gone, present, new] = [(); 3].map(|()| Authority::create(SystemTime::now()).unwrap().cert_pem);
        let ca = |url: &str, root: &str| ExternalCa { url: url.into(), root_pem: root.into() };
        let list = vec![ca("https://gone", &gone), ca("https://present", &present)];
        let spec = ClusterSpec { external_cas: Some(ExternalCas { list }), ..Default::default() };
        let mut cluster = Cluster { root_ca_pem: present, spec: Some(spec), ..Default::default() };
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("new.pem");
        fs::write(&path, format!("subject=new\n{new}")).unwrap();
        let given = |ca: &str| ClusterArgs { external_cas: vec![ca.to_owned()], ..Default::default() };
        let to_new = given(&format!("protocol=cfssl,url=https://new,cacert={}", path.display()));

        let rotating = changed(&cluster, &to_new);
        assert_eq!(urls(&rotating), ["https://new", "https://present"]);
        // The same command once more waits for the rotation.
        cluster.spec = Some(rotating);
        cluster.root_rotation = Some(RootRotation::default());
        assert_eq!(urls(&changed(&cluster, &to_new)), ["https://new", "https://present"]);
        assert_eq!(urls(&changed(&cluster, &ClusterArgs::default())), ["https://new", "https://present"]);
        assert!(urls(&changed(&cluster, &given("none"))).is_empty());
    }
}
