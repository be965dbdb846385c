use super::*;

fn record(node: &str, addresses: &[&str], spaces: &[&str]) -> v1::Claim {
    let node = Some(v1::Node { cluster: "c".into(), name: node.into() });
    let attachment = v1::Attachment {
        node,
        network: "net".into(),
        container_id: "ctr".into(),
        ifname: "net1".into(),
    };
    v1::Claim {
        attachment: Some(attachment),
        addresses: addresses.iter().map(|text| (*text).to_owned()).collect(),
        spaces: spaces.iter().map(|text| (*text).to_owned()).collect(),
        ..v1::Claim::default()
    }
}

#[test]
fn records_must_be_for_the_reporting_node_with_a_space_per_address() {
    let node = Some(v1::Node { cluster: "c".into(), name: "n".into() });
    let of = |claims| v1::ReportRequest { node: node.clone(), claims, ..Default::default() };
    let good = record("n", &["10.0.0.7/24", "fd00::7"], &["", "blue"]);
    let parsed = report(&of(vec![good])).unwrap();
    let addresses = parsed.records[0].addresses.iter();
    let places: Vec<_> = addresses.map(|a| format!("{} {}", a.space, a.address)).collect();
    assert_eq!(places, ["default 10.0.0.7/24", "blue fd00::7/128"]);
    for (bad, field) in [
        (record("other", &[], &[]), "claims[0].attachment.node"),
        (record("n", &["10.0.0.7/24"], &[]), "claims[0].spaces"),
        (record("n", &["10.0.0/24"], &[""]), "claims[0].addresses[0]"),
        (record("n", &["10.0.0.7/24"], &["a b"]), "claims[0].spaces[0]"),
        (record("n", &["10.0.0.7"; 17], &[""; 17]), "claims[0].addresses"),
    ] {
        assert_eq!(report(&of(vec![bad])).unwrap_err().field, field);
    }
    let many = vec![record("n", &[], &[]); MAX_CLAIMS + 1];
    assert_eq!(report(&of(many)).unwrap_err().field, "claims");
}

#[test]
fn a_slot_uses_the_space_of_the_request_unless_it_names_another() {
    let pool = v1::PoolChoice { choice: Some(v1::pool_choice::Choice::Pool("p".into())) };
    let slot = |space: &str| v1::Slot { choices: vec![pool.clone()], space: space.into() };
    let parsed = slots(&[slot(""), slot("blue")]).unwrap();
    let request = Allocate { space: "red".into(), slots: parsed, ..Allocate::default() };
    let spaces: Vec<_> = request.slots.iter().map(|slot| request.space_of(slot)).collect();
    assert_eq!(spaces, ["red", "blue"]);
    assert_eq!(slots(&[slot("a b")]).unwrap_err().field, "slots[0].space");
}
