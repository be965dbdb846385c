//! `apply` with reservations as other tools write them.

use serde_json::Value;

use crate::pools::run;

/// The reservations that the replica got.
async fn sent(file: impl AsRef<[u8]>) -> Vec<String> {
    let ended = run("apply -f FILE --dry-run -o json", file.as_ref()).await;
    let diff: Value = serde_json::from_str(&ended.stdout).expect(&ended.stderr);
    let line = |change: &Value| {
        let words = ["space", "first", "last", "identity", "note"];
        words.map(|key| change["after"][key].as_str().unwrap_or_default()).join("|")
    };
    diff["reservations"].as_array().unwrap().iter().map(line).collect()
}

#[tokio::test]
async fn tables_of_all_tools_mean_the_same_as_yaml() {
    let yaml = "version: 1\nreservations:\n- {address: 10.0.0.5/24, note: 'Büro, 2; oben'}\n- first: 10.0.0.8/29";
    let expected = sent(yaml).await;
    assert_eq!(expected, ["|10.0.0.5|10.0.0.5||Büro, 2; oben", "|10.0.0.8|10.0.0.15||"]);
    let unicode = "\u{feff}IP\tComment\r\n10.0.0.5\tBüro, 2; oben\r\n10.0.0.8-15\t\r\n";
    assert_eq!(
        sent(Vec::from_iter(unicode.encode_utf16().flat_map(u16::to_le_bytes))).await,
        expected
    );
    for file in [
        "address,note\n10.0.0.5,\"Büro, 2; oben\"\n10.0.0.8/29\n",
        "\u{feff}sep=;\r\nPrinters, as of May;;\r\n;;\r\n#;First address;Last address;Notes\r\n\
         1;10.0.0.5;;\"Büro, 2; oben\"\r\n2; 10.0.0.8 ;10.0.0.15;\r\n;;;\r\n",
        "IP Address,VRF,Status,DNS name,Description\n10.0.0.5/24,Global,Active,p.example,\"Büro, 2; oben\"\n\
         # spare\n10.0.0.8-10.0.0.15/24,Global,Reserved,,—",
        "Start address,End address,Size,Description\r10.0.0.5/24,10.0.0.5/24,1,\"Büro, 2; oben\"\r\
         10.0.0.8/24,10.0.0.15/24,8,\r",
    ] {
        assert_eq!(sent(file).await, expected, "{file}");
    }
}

#[tokio::test]
async fn yaml_that_only_libyaml_allows_is_refused_with_its_cause() {
    for (file, cause) in [
        ("version: 1\nreservations:\n  [\n\t{address: 10.0.0.5}\n\t]\n", "line 4 has a tab"),
        ("version: 1\nreservations:\n- address: \"10.0.0.5\"#printer\n", "line 3: comment"),
        // PyYAML writes this with the option to quote everything.
        ("\"version\": !!int \"1\"\n\"reservations\": []\n", "line 1: remove the tag"),
    ] {
        run("apply -f FILE", file.as_bytes()).await.assert_exit(1, &[cause]);
    }
}

#[tokio::test]
async fn a_date_with_its_tag_is_a_note() {
    let file = "version: 1\nreservations:\n- first: 10.0.0.5\n  note: !!timestamp \"2024-01-02\"\n";
    assert_eq!(sent(file).await, ["|10.0.0.5|10.0.0.5||2024-01-02"]);
}

#[tokio::test]
async fn an_address_on_a_line_of_its_own_does_not_make_yaml_a_table() {
    for file in [
        "\"version\": 1\n\"pools\":\n- \"cidr\":\n    \"10.0.0.0/24\"\n",
        "'pools' :\n- 'cidr': |-\n    10.0.0.0/24\n'version': 1\n",
        "--- {version: 1, cidr:\n  10.0.0.0/24\n}\n",
        "exclude: [\n  10.0.0.7/32,\n]\ncidr: 10.0.0.0/24\nversion: 1\n",
        "gateway:\r  10.0.0.1\rcidr: 10.0.0.0/24\rversion: 1\r",
        "? version\n: 1\n? cidr\n:\n  10.0.0.0/24\n",
        "!!str \"version\": |-\n  1\n!!str \"cidr\":\n  10.0.0.0/24\n",
        "dns:\n  search:\n    [a, ip, b]\ncidr: 10.0.0.0/24\nversion: 1\n",
    ] {
        assert_eq!(sent(file).await, [""; 0], "{file}");
    }
    let broken = run("apply -f FILE", b"\"version\": [1\n\"cidr\":\n  10.0.0.0/24\n").await;
    broken.assert_exit(1, &[": line "]);
    let table = "\"name: printers\",\naddress,note\n10.0.0.5,version: 2\n";
    assert_eq!(sent(table).await, ["|10.0.0.5|10.0.0.5||version: 2"]);
}

#[tokio::test]
async fn the_lists_of_quoratectl_are_read_back() {
    let csv = "space,range,for,note\nlab,fd00::1-fd00::2,shop/db-0,'=a;'+b\n";
    assert_eq!(sent(csv).await, ["lab|fd00::1|fd00::2|shop/db-0|=a;+b"]);
    assert_eq!(sent("10.0.0.5\r\n\r\nfd00::1-fd00::2\r\n").await.len(), 2);
}

#[tokio::test]
async fn a_mistake_in_a_table_is_named_briefly() {
    let many = "address\n".to_owned() + &"10.0.0.5\n".repeat(20_001);
    let long = format!("address\n{}", "x".repeat(4_000));
    let wide = format!("address,note\n10.0.0.1{}", ",".repeat(15 << 20));
    let gap = format!("address\n10.0.0.1{}10.0.0.2\n", "\n".repeat(2 << 20));
    for (file, cause) in [
        ("10.0.0.5,printer\n", "no row names its columns"),
        (
            "Title\r\naddress;note\r\n10.0.0.5;a\r\n\r\n10.0.0.256;b\r\n",
            "line 5: invalid value \"10.0.0.256\"",
        ),
        ("address,note\n,printer\n", "line 2 has no address"),
        ("address,note\n10.0.0.5,first floor, left\n", "line 2 has more cells"),
        ("address,note\n10.0.0.5,\"19 inch\n10.0.0.6,b\n", "line 2 opens a quote"),
        ("ip,address\n", "\"ip\" and \"address\""),
        ("PK\u{3}\u{4}", "save it as CSV"),
        (&many, "at most 20000 reservations"),
        (&long, "line 2: invalid value"),
        (&wide, "line 2 has more than 1048576 bytes"),
        (&gap, "has more than 1048576 bytes"),
        ("IP,VRF\n10.0.0.5,Global\n10.0.0.6,lab\n", "line 3 has \"lab\" in the column \"VRF\""),
        ("IP,Spaces\n10.0.0.6,lab\n", "name the column `space`"),
        ("IP,IPv6\n10.0.0.5,fd00::5\n", "give it a row of its own"),
        ("Start,To\n10.0.0.5,10.0.0.9\n", "name the column `last`"),
        (&"some text\n".repeat(1_000), "shows an example"),
    ] {
        let ended = run("apply -f FILE", file.as_bytes()).await.assert_exit(1, &[cause]);
        assert!(ended.stderr.len() < 300, "{ended:?}");
    }
    let ended = run("apply -f FILE --dry-run", b"address,idenity\n10.0.0.5,shop/db-0\n").await;
    assert!(ended.stderr.contains("are ignored: idenity"), "{ended:?}");
}

#[tokio::test]
async fn the_advice_for_a_column_that_is_not_read_works() {
    let spaces = sent("IP,space\n10.0.0.5,\n10.0.0.6,lab\n").await;
    assert_eq!(spaces, ["|10.0.0.5|10.0.0.5||", "lab|10.0.0.6|10.0.0.6||"]);
    assert_eq!(sent("Start,last\n10.0.0.5,10.0.0.9\n").await, ["|10.0.0.5|10.0.0.9||"]);
}

#[tokio::test]
async fn a_limit_without_a_value_does_not_open_a_pool() {
    for key in ["nodes", "namespaces", "nodeLabels", "nodeSelector", "perNode"] {
        let file = format!("version: 1\npools:\n- name: a\n  cidr: 10.0.0.0/24\n  {key}:\n");
        run("apply -f FILE", file.as_bytes()).await.assert_exit(1, &["has no value"]);
    }
}
