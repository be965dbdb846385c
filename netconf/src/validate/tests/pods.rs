//! The keys `identity` and `liveMigration`, and the option `--pod`.

use serde_json::{Value, json};

use crate::validate::{Answer, Options};

fn validate(pod: &str, mut ipam: Value, of_pod: &Value, format: &str) -> Answer {
    ipam["range"] = json!("10.0.0.0/24");
    let config = json!({"name": "n", "ipam": ipam, "args": {"cni": {"identity": of_pod}}});
    let options = Options::parse(&["f", "--pod", pod, "-o", format].map(str::to_owned));
    options.unwrap().unwrap().judge(config.to_string().as_bytes())
}

#[test]
fn the_key_of_a_pod_counts_unless_its_network_has_no_identities() {
    for (of_network, of_pod, identity, returns) in [
        (Value::Null, Value::Null, "shop/db-0", true),
        (json!("mail"), Value::Null, "shop/mail", true),
        (json!("mail"), json!("dns"), "shop/dns", true),
        (json!("mail"), json!(""), "shop/db-0", false),
        (json!(""), json!("dns"), "shop/db-0", false),
    ] {
        let answer = validate("shop/db-0", json!({"Identity": of_network}), &of_pod, "json");
        let document: Value = serde_json::from_str(&answer.stdout).unwrap();
        let pod = &document["networks"][0]["pod"];
        assert_eq!((&pod["identity"], &pod["returns"]), (&json!(identity), &json!(returns)));
        assert_eq!(document["warnings"], 0, "{document}");
    }
}

#[test]
fn a_launcher_pod_is_told_what_a_migration_needs() {
    for asks in [false, true] {
        let ipam = json!({"liveMigration": asks});
        let text = validate("dev/virt-launcher-web-x7k2p", ipam, &Value::Null, "text").stdout;
        assert!(text.contains("has the identity dev/virt-launcher-web\n"), "{text}");
        assert_eq!(text.contains("set \"liveMigration\": true"), !asks, "{text}");
    }
}

#[test]
fn an_invalid_identity_is_an_error_for_a_network_and_a_warning_for_a_pod() {
    for (identity, cause) in [
        (json!("shop/mail"), "the name alone"),
        (json!("Mail"), "a-z"),
        (json!(" "), "a-z"),
        (json!("a".repeat(254)), "up to 253"),
        (json!(false), "must be a name"),
    ] {
        let answer = validate("shop/db-0", json!({"identity": identity}), &Value::Null, "text");
        assert!(answer.code == 2 && answer.stdout.contains(cause), "{}", answer.stdout);
        let answer = validate("shop/db-0", json!({}), &identity, "text");
        let text = answer.stdout;
        assert!(
            answer.code == 0 && text.contains("args.cni.identity") && text.contains(cause),
            "{text}"
        );
    }
    assert!(Options::parse(&["f", "--pod", "db-0"].map(str::to_owned)).is_err());
}

#[test]
fn live_migration_without_an_effect_is_a_warning() {
    let long = format!("dev/virt-launcher-{}-x7k2p", "a".repeat(43));
    for (pod, identity, summary) in [
        (long.as_str(), Value::Null, "1 warning"),
        ("dev/virt-launcher-web-x7k2p", json!(""), "1 warning"),
        ("dev/db-0", json!(""), "0 warnings"),
    ] {
        let text = validate(pod, json!({"liveMigration": true}), &identity, "text").stdout;
        assert!(text.contains(summary), "{text}");
    }
}

#[test]
fn a_long_name_without_its_own_identity_is_a_warning_also_without_live_migration() {
    let long = format!("dev/virt-launcher-{}-x7k2p", "a".repeat(43));
    for (of_network, of_pod, warns) in [
        (Value::Null, Value::Null, true),
        (json!("vms"), Value::Null, true),
        (Value::Null, json!("erp"), false),
        (json!(""), Value::Null, false),
    ] {
        let text = validate(&long, json!({"identity": of_network}), &of_pod, "text").stdout;
        assert_eq!(text.contains("so that it keeps its address"), warns, "{text}");
    }
}
