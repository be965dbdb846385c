//! Prints the figures of deployments next to published ones.

use super::result::DeploymentResult;

/// Published figures of other IPAM plugins and networks. None was measured on this machine. Those of 500 pods are from
/// issue 110 of k8snetworkplumbingwg/whereabouts (2021), the others from "IPAM Performance Testing" in Spiderpool's manual.
const PUBLISHED: [&str; 9] = [
    "whereabouts, 500 pods, 70 nodes, patch          5 min 25 s up, thousands of failed sandboxes, about 450 addresses stale",
    "whereabouts, 500 pods, 70 nodes, update         5 min 30 s up, thousands of failed sandboxes, about 450 addresses stale",
    "whereabouts, 500 pods, 70 nodes, lock object    4 min 04 s up, thousands of failed sandboxes, about 450 addresses stale",
    "whereabouts, 500 pods, 70 nodes, leader election  35 min up, 12 min down, none stale",
    "whereabouts, 500 pods, 100 nodes, back-off      4 min 34 s up, 5 min 49 s down",
    "1000 pods, 10 nodes: Spiderpool                 182 to 207 s up (64 s in an older run)",
    "1000 pods, 10 nodes: Cilium, Calico             215 s, 322 s up (Calico 99 s in the older run)",
    "1000 pods, 10 nodes: Kube-OVN                   343 to 405 s up",
    "1000 pods, 10 nodes: whereabouts                2529 s up; fails with as many addresses as pods",
];

/// Columns with their widths.
const COLUMNS: [(&str, usize); 14] = [
    ("pods", 5),
    ("nodes", 7),
    ("addresses", 11),
    ("wave", 6),
    ("running s", 11),
    ("gone s", 8),
    ("ADDs", 7),
    ("failed", 8),
    ("p50 ms", 8),
    ("p99 ms", 8),
    ("twice", 7),
    ("lost", 6),
    ("left", 6),
    ("stale", 7),
];

/// Formats the figures for a terminal.
pub fn table(results: &[DeploymentResult]) -> String {
    let mut text = line(COLUMNS.map(|(name, _)| name.to_owned()));
    for result in results {
        for (number, wave) in (1..).zip(&result.waves) {
            // Figures of the whole run are shown only in the line of its first wave.
            let whole = |text: String| if number == 1 { text } else { String::new() };
            text += &line([
                whole(result.pods.to_string()),
                whole(result.nodes.to_string()),
                whole(result.addresses.map_or("plenty".to_owned(), |n| n.to_string())),
                number.to_string(),
                wave.running_s.map_or(format!("{} ran", wave.ran), |s| format!("{s:.1}")),
                format!("{:.1}", wave.gone_s),
                whole(result.adds.to_string()),
                whole(result.failed_adds.to_string()),
                whole(format!("{:.0}", result.add_p50_ms)),
                whole(format!("{:.0}", result.add_p99_ms)),
                whole(result.duplicates.to_string()),
                whole((result.failed_dels + result.swallowed_dels).to_string()),
                whole(count(result.left_at_once)),
                whole(count(result.stale)),
            ]);
        }
    }
    text += "running: from the first ADD until all pods run; gone: from the first DEL to the last;\n\
             failed: failed ADDs; twice: addresses that two pods had at the same time;\n\
             lost: DELs that failed or that a main plugin did not pass on;\n\
             left: addresses still assigned after the last DEL; stale: addresses still assigned after the agents\n\
             had up to a minute to release them (their intervals are seconds instead of minutes)\n\n\
             published by others:\n";
    for line in PUBLISHED {
        text += &format!("  {line}\n");
    }
    text += "The published times are of complete pods on real machines, with images, volumes and scheduling. The\n\
             times above are only for addresses and network namespaces, with all nodes on one machine, so do not\n\
             compare them directly. The numbers of failed ADDs, duplicate and stale addresses are comparable.\n";
    text
}

fn line(cells: [String; COLUMNS.len()]) -> String {
    let mut line: String =
        cells.iter().zip(COLUMNS).map(|(cell, (_, width))| format!("{cell:>width$}")).collect();
    line.push('\n');
    line
}

fn count(count: Option<u64>) -> String {
    count.map_or("?".to_owned(), |count| count.to_string())
}
