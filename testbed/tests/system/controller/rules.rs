//! The rules of the CRDs agree with Quorate's own checks.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::site::Site;

const NETWORKS: &str = "10.0.0.0/24 10.0.0.0/33 10.0.0.1/24 10.0.256.0/24 10.0.0.0/8 10.0.0.0/31 0.0.0.0/0 fd00::/64 FD00::/64 \
    fd00::1/64 fd00::/129 fd00:::/64 fd00:0:0:0:0:0:0:0/64 fd000::/64";
const ADDRESSES: &str = "10.0.0.1 10.0.1.1 10.0.0.256 fd00::1 FD00::A fd01::1 fe80::1 fd00::1::2";
/// Forms that people type. Kubernetes may leave them to Quorate.
const LOOSE: [&str; 8] = [
    " 10.0.0.0/24 ",
    "10.0.0.0 255.255.255.0",
    "10.0.0.0/255.255.255.0",
    "010.000.000.000/24",
    "10.0.0.0/024",
    "::ffff:10.0.0.0/120",
    "10.0.0.1/24",
    " 10.0.0.1",
];

/// Whether Kubernetes and Quorate take a spec.
async fn verdicts(site: &Site, kind: &str, spec: &Value) -> Result<(bool, bool)> {
    let plural = format!("{}s", kind.to_lowercase());
    let object = json!({"apiVersion": "ipam.quorate.io/v1", "kind": kind, "metadata": {"name": "a"}, "spec": spec});
    let path = format!("/apis/ipam.quorate.io/v1/{plural}?dryRun=All");
    let answer = site.api.send("POST", &path, &object).await.map_err(|it| it.to_string());
    // A rule that cannot be evaluated would refuse the object with an unclear message.
    ensure!(!answer.as_ref().is_err_and(|it| it.contains("evaluating")), "{spec}: {answer:?}");
    std::fs::write(
        site.cluster.folder().join("spec.json"),
        json!({"version": 1, plural: [spec]}).to_string(),
    )?;
    Ok((answer.is_ok(), site.cluster.ctl_line("apply --dry-run -f spec.json").is_ok()))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kubernetes"]
async fn kubernetes_refuses_the_addresses_that_quorate_refuses_and_no_others() -> Result<()> {
    let site = Site::start().await?;
    let pool = |cidr: &str, key: &str, value: Value| {
        ("Pool", json!({"name": "a", "cidr": cidr, "wholePrefix": true, key: value}))
    };
    let mut plain = Vec::new();
    for network in NETWORKS.split_whitespace() {
        plain.extend([
            pool(network, "order", json!("lowest")),
            pool("10.9.0.0/24", "movedFrom", json!(network)),
        ]);
    }
    for address in ADDRESSES.split(' ') {
        for (cidr, key) in ["10.0.0.0/24", "fd00::/64"]
            .iter()
            .flat_map(|it| ["gateway", "first", "last"].map(|key| (it, key)))
        {
            plain.push(pool(cidr, key, json!(address)));
        }
        plain.push(("Reservation", json!({"first": address})));
    }
    plain.extend([23, 28].map(|prefix| {
        ("Pool", json!({"name": "a", "cidr": "10.0.0.0/24", "perNode": {"prefix": prefix}}))
    }));
    let loose = LOOSE.iter().flat_map(|text| {
        [
            pool(text, "gateway", json!("10.0.0.1")),
            pool("10.0.0.0/24", "gateway", json!(text)),
            ("Reservation", json!({"first": text})),
        ]
    });
    let (mut differences, mut refused) = (Vec::new(), 0);
    for ((kind, spec), is_plain) in
        plain.into_iter().map(|it| (it, true)).chain(loose.map(|it| (it, false)))
    {
        let (of_kubernetes, of_quorate) = verdicts(&site, kind, &spec).await?;
        refused += u32::from(!of_kubernetes);
        if of_kubernetes != of_quorate && (is_plain || of_quorate) {
            differences.push(format!("{spec}: Kubernetes {of_kubernetes}, Quorate {of_quorate}"));
        }
    }
    ensure!(
        differences.is_empty() && (40..80).contains(&refused),
        "{refused} refused: {differences:#?}"
    );
    Ok(())
}
