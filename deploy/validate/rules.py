"""Rules that the schemas of Kubernetes do not check. Each rule yields a sentence for every problem.

A rule is a function of the rendered objects and of `facts`, which has the version of the sources and the real binaries.
`breakage.py` tests each rule with manifests that are broken on purpose.
"""

import posixpath
from collections.abc import Iterator

from objects import POD_NAME, Objects, matches

RULES = []
OS = "kubernetes.io/os"
# Rules that an overlay breaks on purpose: a single node cannot have replicas on different nodes.
EXEMPT = {
    "base": set(),
    "one-node": {"replicas_are_on_different_nodes"},
    "enrolment": set(),
    "dra": set(),
    "uninstall": set(),
}


def rule(function):
    RULES.append(function)
    return function


@rule
def names_are_unique_and_in_one_namespace(objects, facts):
    seen = set()
    namespaces = {o["metadata"]["name"] for o in objects.kind("Namespace")}
    for o in objects.all:
        key = (o["kind"], o["metadata"]["name"])
        if key in seen:
            yield f"{key} exists twice"
        seen.add(key)
        cluster_wide = o["kind"] in ("Namespace", "PriorityClass")
        if not cluster_wide and o["metadata"].get("namespace") not in namespaces:
            yield f"{key} is in namespace {o['metadata'].get('namespace')}, which these manifests do not create"


@rule
def workloads_select_their_own_pods(objects, facts):
    for workload in objects.workloads():
        if not matches(workload.spec["selector"].get("matchLabels"), workload.labels):
            yield f"{workload}: its selector does not match the labels of its pods"
        spread = workload.pod.get("topologySpreadConstraints", [])
        anti = workload.pod.get("affinity", {}).get("podAntiAffinity", {})
        for term in spread + anti.get("requiredDuringSchedulingIgnoredDuringExecution", []):
            if not matches(term.get("labelSelector", {}).get("matchLabels"), workload.labels):
                yield f"{workload}: its affinity or spread constraint selects other pods than its own"


@rule
def services_reach_ports_that_containers_name(objects, facts):
    for service in objects.kind("Service"):
        name, selector = service["metadata"]["name"], service["spec"].get("selector")
        reached = [w for w, _, labels in objects.pods() if matches(selector, labels)]
        if not reached:
            yield f"Service {name}: its selector matches no pod"
        for workload in reached[:1]:
            ports = {p["name"]: p["containerPort"] for p in workload.container.get("ports", [])}
            for port in service["spec"]["ports"]:
                target = port.get("targetPort", port["port"])
                if target not in ports:
                    yield f"Service {name}: no container of {workload} has a port named {target}"
                elif ports[target] != port["port"]:
                    yield f"Service {name}: port {port['port']} is not the port of the container"


@rule
def each_replica_has_a_service_of_its_own(objects, facts):
    server = objects.server
    governing = objects.named("Service", server.spec["serviceName"])
    if governing is None or governing["spec"].get("clusterIP") != "None":
        yield f"{server}: its serviceName is not a headless Service"
    elif not governing["spec"].get("publishNotReadyAddresses"):
        yield f"Service {governing['metadata']['name']} does not lead to replicas that are not ready"
    for pod in server.pod_names():
        service = objects.named("Service", pod)
        if service is None:
            yield f"replica {pod} has no Service with its name, which agents need"
            continue
        spec = service["spec"]
        if spec.get("selector", {}).get(POD_NAME) != pod:
            yield f"Service {pod} does not select the replica with its name"
        if spec.get("clusterIP") == "None" or spec.get("type", "ClusterIP") != "ClusterIP":
            yield f"Service {pod} has no cluster IP"
        if not spec.get("publishNotReadyAddresses"):
            yield f"Service {pod} does not lead to its replica while that is not ready"
        if "grpc" not in {p["name"] for p in spec["ports"]}:
            yield f"Service {pod} has no port named grpc"
    for o in objects.kind("Service"):
        others = o["spec"].get("clusterIP") == "None" or POD_NAME in o["spec"].get("selector", {})
        if not others and o["spec"].get("publishNotReadyAddresses"):
            yield f"Service {o['metadata']['name']} leads clients to replicas that are not ready"


@rule
def binaries_accept_their_settings(objects, facts):
    for component in ("server", "agent"):
        workload = objects.workload(component)
        for pod in workload.pod_names():
            _settings, problem = facts.binaries.settings(component, workload, pod)
            if problem:
                yield f"{workload}, pod {pod}: {problem}"
        known = facts.binaries.variables(component, workload.arguments(workload.name))
        text = " ".join(str(a) for a in workload.container.get("args", []))
        for name in workload.environment(workload.name):
            if name not in known and f"$({name})" not in text:
                yield f"{workload}: the binary does not use the variable {name}"


@rule
def agents_know_how_many_replicas_there_are(objects, facts):
    settings, _problem = facts.binaries.settings("agent", objects.agent, objects.agent.name)
    wanted = objects.server.spec.get("replicas", 1)
    if settings is not None and settings.get("replicas") != wanted:
        yield f"{objects.agent}: --replicas is {settings.get('replicas')}, but there are {wanted}"


@rule
def agents_are_updated_all_at_once_only_to_uninstall(objects, facts):
    settings, _problem = facts.binaries.settings("agent", objects.agent, objects.agent.name)
    update = objects.agent.spec.get("updateStrategy", {}).get("rollingUpdate", {})
    if settings is None:
        return
    if settings["uninstallWhenEmpty"] != (update.get("maxUnavailable") == "100%"):
        yield f"{objects.agent}: maxUnavailable must be 100% with --uninstall-when-empty, and only then"


@rule
def arguments_of_other_containers_are_known(objects, facts):
    for component in ("server", "agent"):
        workload = objects.workload(component)
        for container in workload.containers():
            if container is workload.container:
                continue
            problem = facts.binaries.misread(component, container.get("args", []))
            if problem:
                yield f"{workload}, container {container['name']}: {problem}"


@rule
def peers_are_the_replicas_at_their_services(objects, facts):
    server = objects.server
    for pod in server.pod_names():
        settings, _problem = facts.binaries.settings("server", server, pod)
        if settings is None:
            continue
        namespace = server.document["metadata"]["namespace"]
        wanted = {n: f"{n}.{namespace}.svc:7600" for n in server.pod_names()}
        found = {p["name"]: p["address"] for p in settings["peers"]}
        if found != wanted:
            yield f"{server}: its peers are {found}, but the services are {wanted}"
        if settings["name"] != pod or settings["advertise"] != wanted[pod]:
            yield f"{server}: pod {pod} has the name {settings['name']} and the address {settings['advertise']}"


@rule
def ports_match_those_of_the_binaries(objects, facts):
    for component, flags in (("server", {"grpc": "listen", "http": "httpListen"}),
                             ("agent", {"http": "httpListen"})):
        workload = objects.workload(component)
        settings, _problem = facts.binaries.settings(component, workload, workload.pod_names()[0])
        if settings is None:
            continue
        ports = {p["name"]: p["containerPort"] for p in workload.container.get("ports", [])}
        for name, setting in flags.items():
            listens = int(settings[setting].rsplit(":", 1)[1])
            if ports.get(name) != listens:
                yield f"{workload}: port {name} is {ports.get(name)}, but the binary listens on {listens}"


@rule
def probes_use_existing_paths(objects, facts):
    for component in ("server", "agent"):
        workload = objects.workload(component)
        answers = facts.binaries.answers(component, workload)
        ports = {p["name"]: p["containerPort"] for p in workload.container.get("ports", [])}
        for kind in ("startupProbe", "livenessProbe", "readinessProbe"):
            get = workload.container.get(kind, {}).get("httpGet")
            if get is None:
                if kind != "startupProbe":
                    yield f"{workload} has no {kind}"
                continue
            scheme, port, path = get.get("scheme", "HTTP"), ports.get(get["port"], get["port"]), get["path"]
            if answers(scheme, port, path) is None:
                yield f"{workload}: {kind} gets no answer on port {port} with {scheme}"
            elif answers(scheme, port, path) == 404:
                yield f"{workload}: {kind} uses {path}, which does not exist"
            elif answers(scheme, port, "/no/such/page") != 404:
                yield f"{workload}: the binary also answers unknown paths, so {kind} cannot be checked"
            if component == "agent" and get.get("host") != "127.0.0.1":
                yield f"{workload}: {kind} must use host 127.0.0.1, since HTTP is only served on loopback"
        ready = workload.container.get("readinessProbe", {}).get("httpGet", {}).get("path")
        live = workload.container.get("livenessProbe", {}).get("httpGet", {}).get("path")
        # A rolling update must reach all replicas before they can be initialized.
        # Nodes can enrol only after that, and `helm --wait` initializes only when all pods are ready.
        wanted = "/readyz?or=uninitialized" if component == "server" or "token" in workload.volumes() else "/readyz"
        if (live, ready) != ("/livez", wanted):
            yield f"{workload}: liveness uses {live} and readiness {ready}, not /livez and {wanted}"


@rule
def mounts_have_volumes(objects, facts):
    for workload in objects.workloads():
        volumes, used = workload.volumes(), set()
        for container in workload.containers():
            paths = set()
            for mount in container.get("volumeMounts", []):
                used.add(mount["name"])
                if mount["name"] not in volumes:
                    yield f"{workload}: mount {mount['name']} has no volume"
                if mount["mountPath"] in paths:
                    yield f"{workload}: there are two mounts at {mount['mountPath']}"
                paths.add(mount["mountPath"])
        for name in set(volumes) - used:
            yield f"{workload}: volume {name} is not mounted"


@rule
def the_agent_sees_the_node_at_its_own_paths(objects, facts):
    agent = objects.agent
    volumes = agent.volumes()
    host = {}
    for mount in agent.container.get("volumeMounts", []):
        source = volumes.get(mount["name"], {}).get("hostPath")
        if source is None:
            continue
        if source["path"] != mount["mountPath"] and mount["name"] != "cni-bin":
            yield f"{agent}: {source['path']} of the node is mounted at another path, {mount['mountPath']}"
        host[mount["mountPath"]] = mount
        if "run" in source["path"].split("/") and mount.get("mountPropagation") != "HostToContainer":
            yield f"{agent}: later mounts under {source['path']} are not visible, since mountPropagation is not HostToContainer"
        if source["path"].startswith("/etc/cni/") and "type" in source:
            yield f"{agent}: its pod does not start on Talos, where the kubelet cannot create {source['path']}"
        # Without a type, the container runtime creates a folder.
        if "type" in source and not source["type"].endswith("OrCreate"):
            yield f"{agent}: its pod does not start on a node without {source['path']}"
    if "/run/netns" not in host or sum("run" in path.split("/") for path in host) < 2:
        yield f"{agent}: /run/netns or the folder of the container runtime is not mounted"
    settings, _problem = facts.binaries.settings("agent", agent, agent.name)
    if settings is None:
        return
    needs = [(settings["cniBinDir"], True), (posixpath.dirname(settings["nodeFile"]), True),
             (settings["stateDir"], True), (settings["machineIdFile"], False),
             *((path, False) for path in settings["cniCacheDirs"])]
    if settings["draProfiles"]:
        needs += [(posixpath.dirname(settings["draSocket"]), True), (posixpath.dirname(settings["kubeletSocket"]), False)]
    for path, writes in needs:
        if path not in host:
            yield f"{agent}: {path} of the node is not mounted"
        elif writes and host[path].get("readOnly"):
            yield f"{agent}: {path} is mounted read-only"


@rule
def the_agent_runs_on_every_node(objects, facts):
    agent = objects.agent
    if agent.kind != "DaemonSet":
        yield f"{agent} is not a DaemonSet"
    if {"operator": "Exists"} not in agent.pod.get("tolerations", []):
        yield f"{agent} does not tolerate every taint"
    if set(agent.pod.get("nodeSelector", {})) - {OS} or agent.pod.get("affinity"):
        yield f"{agent} does not run on all Linux nodes"
    if not agent.pod.get("hostNetwork"):
        yield f"{agent} does not use the host network, so it may depend on a network that needs Quorate"
    source = {v["name"]: v.get("valueFrom", {}).get("fieldRef", {}).get("fieldPath")
              for v in agent.container.get("env", [])}
    if source.get("NODE_NAME") != "spec.nodeName":
        yield f"{agent}: NODE_NAME is not the node's name"
    if agent.pod.get("enableServiceLinks") is False:
        yield f"{agent} has no service links, which it needs to find the replicas"


@rule
def pods_are_on_nodes_that_can_run_them(objects, facts):
    for workload in objects.workloads():
        if workload.pod.get("nodeSelector", {}).get(OS) != "linux":
            yield f"{workload}: it has no nodeSelector for Linux, so its pods may be scheduled on Windows nodes"


@rule
def images_have_the_version_of_the_sources(objects, facts):
    for workload in objects.workloads():
        for container in workload.containers():
            name, _, tag = container["image"].rpartition(":")
            if not name or "/" in tag or tag == "latest":
                yield f"{workload}: image {container['image']} has no tag for a version"
            elif tag != facts.version:
                yield f"{workload}: image {container['image']} does not have the tag {facts.version}"
            if container.get("imagePullPolicy") not in ("IfNotPresent", "Always"):
                yield f"{workload}: imagePullPolicy {container.get('imagePullPolicy')} is not valid"


@rule
def everything_uses_tls(objects, facts):
    for workload in objects.workloads():
        for container in workload.containers():
            words = [*container.get("command", []), *container.get("args", [])]
            words += [f"{v['name']}={v.get('value', '')}" for v in container.get("env", [])]
            for word in words:
                if "insecure" in str(word).lower():
                    yield f"{workload}: it uses {word}, which turns off TLS"


@rule
def secrets_match_those_of_certs_init(objects, facts):
    for workload in objects.workloads():
        mounts = {m["name"]: m["mountPath"] for m in workload.container.get("volumeMounts", [])}
        for volume in workload.volumes().values():
            if "secret" not in volume:
                continue
            name = volume["secret"]["secretName"]
            secret = facts.binaries.secrets.get(name)
            if secret is None:
                yield f"{workload}: `quoratectl certs init` does not create the secret {name}"
                continue
            if secret["namespace"] != workload.document["metadata"]["namespace"]:
                yield f"{workload}: `quoratectl certs init` creates the secret {name} in another namespace"
            if volume["secret"].get("defaultMode", 0o644) & 0o7:
                yield f"{workload}: any user in the container can read secret {name}"
            for pod in workload.pod_names():
                prefix = mounts[volume["name"]] + "/"
                files = [a.split("=", 1)[-1] for a in workload.arguments(pod)] + [*workload.environment(pod).values()]
                files = [f.removeprefix(prefix) for f in files if f.startswith(prefix)]
                wanted = 2 if name == "quorate-node-ca" else 3
                if len(files) != wanted:
                    yield f"{workload}: it uses {len(files)} files of secret {name}, not {wanted}"
                for file in set(files) - secret["keys"]:
                    yield f"{workload}: secret {name} has no {file}"
    for o in objects.kind("Secret"):
        yield f"Secret {o['metadata']['name']}: private keys must not be in manifests"


@rule
def agents_get_nothing_stronger_than_their_node(objects: Objects, facts: object) -> Iterator[str]:
    agent = objects.agent
    if agent.secrets() != {"quorate-node-tls"}:
        yield f"{agent}: every node can read all of the Secrets {sorted(agent.secrets())}"
    files = []
    for mount in agent.container["volumeMounts"]:
        for source in agent.volumes()[mount["name"]].get("projected", {}).get("sources", []):
            if token := source.get("serviceAccountToken"):
                files.append(f"{mount['mountPath']}/{token['path']}")
                if (token.get("audience"), agent.pod["serviceAccountName"]) != ("quorate", "quorate-agent"):
                    yield f"{agent}: its token must be of the account quorate-agent, for the audience quorate"
    if agent.environment(agent.name).get("QUORATE_AGENT_TOKEN_FILE") not in (files or [None]):
        yield f"{agent}: QUORATE_AGENT_TOKEN_FILE does not name its token"


@rule
def nothing_may_call_the_kubernetes_api(objects, facts):
    for o in objects.all:
        if o["kind"].endswith(("Role", "RoleBinding")):
            yield f"{o['kind']} {o['metadata']['name']}: Quorate needs no permissions in Kubernetes"
    for account in objects.kind("ServiceAccount"):
        if account.get("automountServiceAccountToken") is not False:
            yield f"ServiceAccount {account['metadata']['name']} mounts API tokens"
    for workload in objects.workloads():
        if workload.pod.get("automountServiceAccountToken") is not False:
            yield f"{workload} gets an API token"
        if objects.named("ServiceAccount", workload.pod.get("serviceAccountName", "default")) is None:
            yield f"{workload}: these manifests do not create its service account"


@rule
def containers_have_no_more_rights_than_they_need(objects, facts):
    for workload in objects.workloads():
        pod = workload.pod.get("securityContext", {})
        if pod.get("seccompProfile", {}).get("type") != "RuntimeDefault":
            yield f"{workload}: its seccomp profile is not RuntimeDefault"
        for other in ("hostPID", "hostIPC", "shareProcessNamespace"):
            if workload.pod.get(other):
                yield f"{workload}: it uses {other}"
        for container in workload.containers():
            own = container.get("securityContext", {})
            if own.get("privileged") or own.get("allowPrivilegeEscalation") is not False:
                yield f"{workload}: it may gain privileges"
            if own.get("readOnlyRootFilesystem") is not True:
                yield f"{workload}: its root file system is writable"
            if own.get("capabilities", {}).get("drop") != ["ALL"] or own["capabilities"].get("add"):
                yield f"{workload}: it keeps capabilities"
            resources = container.get("resources", {})
            if not {"cpu", "memory"} <= set(resources.get("requests", {})):
                yield f"{workload}: it does not request cpu and memory"
            if "memory" not in resources.get("limits", {}):
                yield f"{workload}: it has no memory limit"
    server = objects.server
    context = server.pod.get("securityContext", {})
    if not context.get("runAsNonRoot") or not context.get("runAsUser"):
        yield f"{server} runs as root"
    if context.get("fsGroup") != context.get("runAsGroup"):
        yield f"{server} cannot write its volume, since fsGroup is not runAsGroup"


@rule
def replicas_are_apart_from_their_nodes(objects: Objects, facts: object) -> Iterator[str]:
    server = objects.server
    if server.pod.get("hostNetwork") or any("hostPath" in v for v in server.volumes().values()):
        yield f"{server} uses the network or folders of its node"


@rule
def pods_have_a_priority_class(objects, facts):
    for workload in objects.workloads():
        name = workload.pod.get("priorityClassName", "")
        if objects.named("PriorityClass", name) is None and not name.startswith("system-"):
            yield f"{workload}: these manifests do not create its priority class {name!r}"


@rule
def replicas_are_on_different_nodes(objects, facts):
    anti = objects.server.pod.get("affinity", {}).get("podAntiAffinity", {})
    required = anti.get("requiredDuringSchedulingIgnoredDuringExecution", [])
    if "kubernetes.io/hostname" not in {term["topologyKey"] for term in required}:
        yield f"{objects.server}: two replicas may run on the same node"
    if not objects.server.pod.get("topologySpreadConstraints"):
        yield f"{objects.server}: replicas are not spread over zones"


@rule
def a_majority_keeps_running(objects, facts):
    server = objects.server
    budgets = [b for b in objects.kind("PodDisruptionBudget")
               if matches(b["spec"]["selector"].get("matchLabels"), server.labels)]
    if len(budgets) != 1 or budgets[0]["spec"].get("maxUnavailable") != 1:
        yield f"{server}: it needs a PodDisruptionBudget with maxUnavailable 1"
    for budget in budgets:
        if budget["spec"].get("unhealthyPodEvictionPolicy") == "AlwaysAllow":
            yield f"{server}: drains may evict all replicas while there is no majority"
        for workload in objects.workloads():
            if workload.name != server.name and matches(budget["spec"]["selector"]["matchLabels"], workload.labels):
                yield f"the PodDisruptionBudget of {server} also selects pods of {workload}"
    spec = server.spec
    if spec["replicas"] % 2 == 0 or spec["replicas"] < 3:
        yield f"{server}: {spec['replicas']} replicas is not an odd number from 3 on"
    if spec.get("podManagementPolicy") != "Parallel":
        yield f"{server}: podManagementPolicy must be Parallel, since the first replica is ready only with a majority"
    if spec.get("updateStrategy", {}).get("type", "RollingUpdate") != "RollingUpdate":
        yield f"{server} is not updated one replica at a time"
    wait = int(server.environment(server.name).get("QUORATE_STOP_WAIT_S", 0))
    if wait == 0:
        yield f"{server}: a rolling update may stop a replica that the majority needs"
    if server.pod.get("terminationGracePeriodSeconds", 30) < wait + 10:
        yield f"{server}: terminationGracePeriodSeconds is too short to hand over leadership"
    retention = spec.get("persistentVolumeClaimRetentionPolicy", {})
    if set(retention.values()) - {"Retain"}:
        yield f"{server}: its volumes may be deleted automatically"
    data = [m["mountPath"] for m in server.container["volumeMounts"]
            if "claim" in server.volumes().get(m["name"], {})]
    folder = next(a.split("=")[1] for a in server.arguments(server.pod_names()[0]) if a.startswith("--data-dir"))
    if not any(folder.startswith(f"{path}/") for path in data):
        yield f"{server}: {folder} is not on a persistent volume"
