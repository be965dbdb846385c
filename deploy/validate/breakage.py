"""Tests the rules: each must find a problem in manifests that are broken on purpose."""


def containers(o):
    return [w.container for w in o.workloads()]


def server(o):
    return o.server.container


def agent(o):
    return o.agent.container


def replace(items, old, new):
    assert any(old in str(i) for i in items), f"no item contains {old}"
    items[:] = [str(i).replace(old, new) for i in items]


def remove(items, wanted):
    kept = [i for i in items if not wanted(i)]
    assert len(kept) < len(items), "no item matches"
    items[:] = kept


def mount(container, name):
    return next(m for m in container["volumeMounts"] if m["name"] == name)


def service(o, name):
    return o.named("Service", name)["spec"]


def budget(o):
    return o.kind("PodDisruptionBudget")[0]["spec"]


def anti(o):
    return o.server.pod["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]


def another(kind):
    return {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": kind,
            "metadata": {"name": "more", "namespace": "quorate"}}


BREAKS = {
    "names_are_unique_and_in_one_namespace": [
        lambda o: o.all.append(o.all[-1]),
        lambda o: o.kind("Service")[0]["metadata"].update(namespace="elsewhere"),
    ],
    "workloads_select_their_own_pods": [
        lambda o: o.server.spec["selector"]["matchLabels"].update({"app.kubernetes.io/component": "servers"}),
        lambda o: o.agent.spec["selector"]["matchLabels"].update(extra="x"),
        lambda o: anti(o)[0]["labelSelector"]["matchLabels"].update(extra="x"),
    ],
    "services_reach_ports_that_containers_name": [
        lambda o: service(o, "quorate-client")["selector"].update(extra="x"),
        lambda o: service(o, "quorate-client")["ports"][0].update(targetPort="grcp"),
        lambda o: service(o, "quorate-1")["ports"][0].update(port=7700),
        lambda o: server(o)["ports"][0].update(name="rpc"),
    ],
    "each_replica_has_a_service_of_its_own": [
        lambda o: o.all.remove(o.named("Service", "quorate-2")),
        lambda o: o.server.spec.update(replicas=5),
        lambda o: service(o, "quorate-2")["selector"].update({"statefulset.kubernetes.io/pod-name": "quorate-1"}),
        lambda o: service(o, "quorate-0").pop("publishNotReadyAddresses"),
        lambda o: service(o, "quorate-0").update(clusterIP="None"),
        lambda o: service(o, "quorate").pop("publishNotReadyAddresses"),
        lambda o: service(o, "quorate").pop("clusterIP"),
        lambda o: service(o, "quorate-client").update(publishNotReadyAddresses=True),
        lambda o: service(o, "quorate-0")["ports"][0].update(name="api"),
    ],
    "binaries_accept_their_settings": [
        lambda o: server(o)["args"].append("--no-such-flag"),
        lambda o: agent(o)["args"].append("--no-such-flag"),
        lambda o: replace(server(o)["args"], "--log-format=json", "--log-format=xml"),
        lambda o: replace(server(o)["args"], "$(POD_NAME).crt", "quorate.crt"),
        lambda o: remove(server(o)["args"], lambda a: a.startswith("--tls-key")),
        lambda o: remove(agent(o)["args"], lambda a: a.startswith("--cluster")),
        lambda o: server(o)["env"].append({"name": "QUORATE_HEARTBEET_MS", "value": "50"}),
        lambda o: agent(o)["env"].append({"name": "QUORATE_QUEUE", "value": "50"}),
        lambda o: remove(server(o)["args"], lambda a: "peer=quorate-1" in a),
    ],
    "agents_know_how_many_replicas_there_are": [
        lambda o: replace(agent(o)["args"], "--replicas=3", "--replicas=2"),
        lambda o: remove(agent(o)["args"], lambda a: a.startswith("--replicas")),
    ],
    "agents_are_updated_all_at_once_only_to_uninstall": [
        lambda o: agent(o)["args"].append("--uninstall-when-empty"),
        lambda o: o.agent.spec["updateStrategy"]["rollingUpdate"].update(maxUnavailable="100%"),
    ],
    "arguments_of_other_containers_are_known": [
        lambda o: o.agent.pod.update(initContainers=[{"name": "i", "args": ["unistall"]}]),
        lambda o: o.agent.pod.update(initContainers=[{"name": "i", "args": ["uninstall", "--al"]}]),
    ],
    "peers_are_the_replicas_at_their_services": [
        lambda o: replace(server(o)["args"], "quorate-1=quorate-1.", "quorate-1=quorate-2."),
        lambda o: replace(server(o)["args"], ".svc:7600", ".svc:7700"),
    ],
    "ports_match_those_of_the_binaries": [
        lambda o: replace(server(o)["args"], "--listen=0.0.0.0:7600", "--listen=0.0.0.0:7700"),
        lambda o: server(o)["ports"][1].update(containerPort=8080),
        lambda o: agent(o)["ports"][0].update(containerPort=8080),
    ],
    "probes_use_existing_paths": [
        lambda o: server(o)["readinessProbe"]["httpGet"].update(path="/healthz"),
        lambda o: server(o)["livenessProbe"]["httpGet"].pop("scheme"),
        lambda o: server(o)["startupProbe"]["httpGet"].update(port="grpc"),
        lambda o: server(o)["startupProbe"]["httpGet"].update(path="/started"),
        lambda o: server(o).pop("livenessProbe"),
        lambda o: agent(o)["readinessProbe"]["httpGet"].update(path="/ready"),
        lambda o: agent(o)["livenessProbe"]["httpGet"].pop("host"),
        lambda o: agent(o)["livenessProbe"]["httpGet"].update(scheme="HTTPS"),
        lambda o: agent(o)["livenessProbe"]["httpGet"].update(path="/readyz"),
        lambda o: server(o)["readinessProbe"]["httpGet"].update(path="/readyz"),
    ],
    "mounts_have_volumes": [
        lambda o: remove(o.agent.pod["volumes"], lambda v: v["name"] == "netns"),
        lambda o: mount(server(o), "data").update(name="date"),
        lambda o: mount(agent(o), "crio").update(mountPath="/run/containerd"),
        lambda o: remove(agent(o)["volumeMounts"], lambda m: m["name"] == "crio"),
    ],
    "the_agent_sees_the_node_at_its_own_paths": [
        lambda o: o.agent.volumes()["node-file"]["hostPath"].update(type="DirectoryOrCreate"),
        lambda o: mount(agent(o), "netns").pop("mountPropagation"),
        lambda o: mount(agent(o), "containerd").update(mountPropagation="None"),
        lambda o: mount(agent(o), "cni-bin").update(mountPath="/host/opt/cni/bin"),
        lambda o: mount(agent(o), "state").update(readOnly=True),
        lambda o: remove(agent(o)["volumeMounts"], lambda m: m["name"] == "multus-results"),
        lambda o: o.agent.volumes()["machine-id"]["hostPath"].update(type="File"),
        lambda o: remove(agent(o)["volumeMounts"], lambda m: m["name"] == "machine-id"),
        lambda o: agent(o)["args"].append("--state-dir=/var/lib/quorate"),
    ],
    "the_agent_runs_on_every_node": [
        lambda o: o.agent.pod.update(tolerations=[{"operator": "Exists", "effect": "NoExecute"}]),
        lambda o: o.agent.pod["nodeSelector"].update(pool="a"),
        lambda o: o.agent.pod.update(affinity={"nodeAffinity": {}}),
        lambda o: o.agent.pod.pop("hostNetwork"),
        lambda o: o.agent.pod.update(enableServiceLinks=False),
        lambda o: agent(o)["env"][0]["valueFrom"]["fieldRef"].update(fieldPath="metadata.name"),
    ],
    "pods_are_on_nodes_that_can_run_them": [
        lambda o: o.agent.pod.pop("nodeSelector"),
        lambda o: o.server.pod.pop("nodeSelector"),
        lambda o: o.agent.pod["nodeSelector"].update({"kubernetes.io/os": "windows"}),
    ],
    "images_have_the_version_of_the_sources": [
        lambda o: server(o).update(image="registry.example/quorate-server"),
        lambda o: server(o).update(image="registry.example:5000/quorate-server"),
        lambda o: agent(o).update(image="quorate-agent:latest"),
        lambda o: agent(o).update(image="quorate-agent:0.0.1"),
        lambda o: agent(o).update(imagePullPolicy="Allways"),
    ],
    "everything_uses_tls": [
        lambda o: server(o)["args"].append("--insecure"),
        lambda o: agent(o)["env"].append({"name": "QUORATE_AGENT_INSECURE", "value": "true"}),
    ],
    "secrets_match_those_of_certs_init": [
        lambda o: o.server.volumes()["tls"]["secret"].update(secretName="quorate-tls"),
        lambda o: replace(server(o)["args"], "/ca.crt", "/ca.pem"),
        lambda o: replace(agent(o)["args"], "/tls.crt", "/node.crt"),
        lambda o: o.agent.volumes()["tls"]["secret"].update(defaultMode=0o444),
        lambda o: remove(agent(o)["args"], lambda a: a.startswith("--tls-ca")),
        lambda o: o.all.append({"kind": "Secret", "metadata": {"name": "k", "namespace": "quorate"}}),
    ],
    "replicas_are_apart_from_their_nodes": [
        lambda o: o.server.pod.update(hostNetwork=True),
    ],
    "agents_get_nothing_stronger_than_their_node": [
        lambda o: o.agent.pod["volumes"].append({"name": "ca", "projected": {"sources": [{"secret": {"name": "quorate-ca"}}]}}),
        lambda o: agent(o)["env"].append({"name": "QUORATE_AGENT_TOKEN_FILE", "value": "/token"}),
    ],
    "nothing_may_call_the_kubernetes_api": [
        lambda o: o.all.append(another("Role")),
        lambda o: o.all.append(another("ClusterRoleBinding")),
        lambda o: o.kind("ServiceAccount")[0].pop("automountServiceAccountToken"),
        lambda o: o.agent.pod.pop("automountServiceAccountToken"),
        lambda o: o.agent.pod.pop("serviceAccountName"),
    ],
    "containers_have_no_more_rights_than_they_need": [
        lambda o: o.server.pod["securityContext"].pop("runAsNonRoot"),
        lambda o: o.server.pod["securityContext"].pop("fsGroup"),
        lambda o: o.agent.pod["securityContext"].pop("seccompProfile"),
        lambda o: o.agent.pod.update(hostPID=True),
        lambda o: agent(o)["securityContext"].update(privileged=True),
        lambda o: agent(o)["securityContext"].pop("allowPrivilegeEscalation"),
        lambda o: server(o)["securityContext"].update(readOnlyRootFilesystem=False),
        lambda o: agent(o)["securityContext"]["capabilities"].update(add=["SYS_ADMIN"]),
        lambda o: server(o)["resources"].pop("requests"),
        lambda o: agent(o)["resources"].pop("limits"),
    ],
    "pods_have_a_priority_class": [
        lambda o: o.all.remove(o.kind("PriorityClass")[0]),
        lambda o: o.agent.pod.pop("priorityClassName"),
    ],
    "replicas_are_on_different_nodes": [
        lambda o: o.server.pod.pop("affinity"),
        lambda o: anti(o)[0].update(topologyKey="topology.kubernetes.io/zone"),
        lambda o: o.server.pod.pop("topologySpreadConstraints"),
    ],
    "a_majority_keeps_running": [
        lambda o: budget(o).update(maxUnavailable=2),
        lambda o: budget(o)["selector"]["matchLabels"].update(extra="x"),
        lambda o: budget(o)["selector"].update(matchLabels={"app.kubernetes.io/name": "quorate"}),
        lambda o: o.all.remove(o.kind("PodDisruptionBudget")[0]),
        lambda o: o.server.spec.update(replicas=2),
        lambda o: o.server.spec.update(podManagementPolicy="OrderedReady"),
        lambda o: o.server.pod.update(terminationGracePeriodSeconds=300),
        lambda o: remove(server(o)["env"], lambda v: v["name"] == "QUORATE_STOP_WAIT_S"),
        lambda o: budget(o).update(unhealthyPodEvictionPolicy="AlwaysAllow"),
        lambda o: o.server.spec["persistentVolumeClaimRetentionPolicy"].update(whenScaled="Delete"),
        lambda o: replace(server(o)["args"], "--data-dir=/var/lib/quorate/data", "--data-dir=/tmp/data"),
        lambda o: o.server.spec["updateStrategy"].update(type="OnDelete"),
    ],
}


def prove(objects, rules, facts):
    """Yields a sentence for each rule that is not tested, or that misses a problem."""
    named = {r.__name__: r for r in rules}
    for name in named.keys() - BREAKS.keys():
        yield f"{name}: this rule has no test in breakage.py"
    for name, breaks in BREAKS.items():
        for number, damage in enumerate(breaks):
            broken = objects.copy()
            damage(broken)
            if not list(named[name](broken, facts)):
                yield f"{name}: this rule misses the problem of test {number} in breakage.py"


def count():
    return sum(len(breaks) for breaks in BREAKS.values())
