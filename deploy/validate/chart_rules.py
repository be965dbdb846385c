"""Rules for what only the chart has: values, hooks, rights and certificates. `rules.py` checks the rest of it."""

import json
import re
from collections.abc import Iterator
from types import SimpleNamespace

import chart
import rules
from objects import Objects, Workload, parse

HOOK = "helm.sh/hook"
EVERYTHING = ",".join([
    "image.registry=registry.example:5000/infra/", "image.pullSecrets[0].name=registry", "clusterName=edge",
    "server.replicas=5", "server.ipv6=true", "server.storage.className=fast", "server.nodeSelector.infra=true",
    "server.tolerations[0].operator=Exists", "server.podAnnotations.a=1", "agent.podAnnotations.a=1",
    "server.extraArgs[0]=--min-free-mib=128", "agent.extraArgs[0]=--min-age=7m", "hooks.checkReplicas=false",
    "server.expose.type=LoadBalancer", "server.expose.annotations.a=1", "server.expose.sourceRanges={10.0.0.0/8}",
    *(f"server.expose.replicas[{i}].nodePort=3076{i},server.expose.replicas[{i}].annotations.a={i}" for i in range(5)),
    "controller.enabled=true", "controller.retireNodes.enabled=true", "controller.podAnnotations.a=1",
    "controller.extraArgs[0]=--interval=10s", "controller.names=true",
    "enrolment.days=366", f"tls.refuse={{controller/west,admin/a@b,node/east/*,cluster/west,sha256:{'0' * 64}}}",
    "networkPolicy.enabled=true", "networkPolicy.clientsFrom[0].ipBlock.cidr=10.0.0.0/16",
    "podMonitor.enabled=true", "podMonitor.labels.release=x", "prometheusRule.enabled=true", "grafanaDashboard.enabled=true"])
ON_CLAIM = "backup.claimName=backups"
IN_S3 = "backup.s3.url=s3://backups/quorate,backup.s3.secretName=s3,backup.s3.caConfigMap=ca"
CONTROLLER = "controller.enabled=true"
NO_CONTROLLER = "controller.enabled=false"
REFUSE = "enrolment.sharedCertificate=refuse"
ON_HOST = "server.hostNetwork=true,server.clusterIPs={10.96.0.20,10.96.0.21,10.96.0.22},nodes.layout=openshift"
JOINED = "clusterName=east,server.external={a=10.0.0.1:7600,b=[fd00::2]:7600,c=10.0.0.3:30762}"
# Values that an installation of the last release lacks if it was always upgraded with `--reuse-values`.
REUSED = ",".join(f"{key}=null" for key in (
    "nodes.multusCniDir", "backup", "enrolment", "tls.refuse", "server.external", "server.hostNetwork", "server.clusterIPs",
    "server.expose", "controller", "dra", "nodes.kubeletDir", "server.storage.type", "server.rangesCreatePools"))
# Where the container runtime of k3s looks for plugins.
K3S_PLUGINS = {"k3s": "/var/lib/rancher/k3s/data/cni", "k3s-no-flannel": "/opt/cni/bin",
               "k3s-old": "/var/lib/rancher/k3s/data/current/bin"}
MORE_RIGHTS = {"containers_have_no_more_rights_than_they_need"}
# Values to try, with the rules of `rules.py` that do not apply to them.
VARIANTS = {
    "": set(),
    EVERYTHING: set(),
    "tls.method=provided": set(),
    # `pods_get_the_certificates_of_cert_manager` stands in for it: the files are not those of `certs init`.
    "tls.method=certManager": {"binaries_accept_their_settings"},
    "agent.uninstall=true": set(),
    "nodes.multusCniDir=/var/lib/multus/": set(),
    "nodes.multusCniDir=/var/lib/cni": set(),
    "dra.enabled=true": set(),
    "dra.enabled=true,dra.profiles.rail0.pools={rail0},nodes.layout=k0s": set(),
    "dra.enabled=true,nodes.kubeletDir=/data/kubelet/": set(),
    ON_CLAIM: set(),
    f"{IN_S3},nodes.layout=openshift": set(),
    f"{ON_CLAIM},tls.method=certManager": {"binaries_accept_their_settings"},
    "server.rangesCreatePools=false": set(),
    CONTROLLER: set(),
    NO_CONTROLLER: set(),
    f"{CONTROLLER},controller.healing.enabled=false": set(),
    f"{CONTROLLER},controller.healing.skipUnknownNodes=false,server.storage.type=emptyDir": {"a_majority_keeps_running"},
    f"{CONTROLLER},server.replicas=1": {"a_majority_keeps_running"},
    f"{CONTROLLER},controller.pools=false,controller.labels=false": set(),
    f"{CONTROLLER},tls.method=certManager": {"binaries_accept_their_settings"},
    f"{CONTROLLER},{ON_HOST}": {"replicas_are_apart_from_their_nodes"},
    REFUSE: set(),
    f"{REFUSE},tls.method=certManager,tls.issuerRef.name=own": {"binaries_accept_their_settings"},
    "enrolment.enabled=false": set(),
    ON_HOST: {"replicas_are_apart_from_their_nodes"},
    # The agent that answers the probes runs on the default port.
    "agent.port=7702": {"probes_use_existing_paths"},
    "server.spread=false,server.nodeSelector=null": {"replicas_are_on_different_nodes"},
    **{f"nodes.layout={name}": MORE_RIGHTS if "capabilities" in layout else set()
       for name, layout in chart.read("layouts.yaml").items()},
}
JOINED_VARIANTS = [JOINED, f"{JOINED},{CONTROLLER}",
                   f"{JOINED},server.hostNetwork=true,nodes.layout=openshift,enrolment.enabled=false"]
# Values that must be refused, with a word of the message.
REFUSED = {
    "imgae.registry=r": "imgae", "server.storage.class=x": "class", "server.replicas=2": "replicas",
    "nodes.layout=k3": "k3s", "tls.method=helm": "certManager", "image.registry=https://r": "registry",
    "clusterName=a/b": "clusterName", "hooks.checkReplicas=null": "checkReplicas", "server=null": "schema",
    "server.storage.size=8GB": "size", "agent.resources.limit.cpu=1": "limit", "tls.issuerRef.name=x": "certManager",
    f"{ON_CLAIM},{IN_S3}": "choose one", "backup.s3.url=s3://b": "secretName", "backup.s3.url=https://b": "url",
    f"{NO_CONTROLLER},controller.retireNodes.enabled=true": "set both", f"{CONTROLLER},controller.retireNodes.afterMinutes=1": "afterMinutes",
    f"{NO_CONTROLLER},controller.names=true": "set both",
    f"{NO_CONTROLLER},server.storage.type=emptyDir": "controller.enabled", "server.storage.type=emptydir": "emptyDir",
    f"{CONTROLLER},server.storage.type=emptyDir,controller.healing.enabled=false": "healing",
    f"{CONTROLLER},server.storage.type=emptyDir,server.storage.className=fast": "className",
    "backup.keep=0": "keep", f"{ON_CLAIM},backup.schedule=@daily": "maxAgeHours",
    f"{REFUSE},enrolment.enabled=false": "cut off", "enrolment.sharedCertificate=never": "refuse", "enrolment.days=0": "days",
    "tls.refuse={alice}": "refuse", "tls.refuse={peer/quorate-0}": "refuse", "tls.refuse={admin/admin}": "jobs",
    "server.external={a=ipam.example:7600}": "host names", "server.external={a=10.0.0.300:1}": "IP", "server.external={a=10.0.1:1}": "IP",
    "server.external={a=10.0.0.1:1,a=10.0.0.2:1}": "twice", "server.external={a=10.0.0.1:1,b=10.0.0.1:1}": "twice",
    "server.external={10.0.0.1:7600}": "external", f"{JOINED},{ON_CLAIM}": "backup", f"{JOINED},{REFUSE}": "has the replicas",
    f"{ON_HOST},server.spread=false": "ports", f"{ON_HOST},networkPolicy.enabled=true": "firewall",
    f"{ON_HOST},server.replicas=5": "clusterIPs", "server.expose.type=NodePort,server.expose.replicas[0].nodePort=1": "one entry",
    "server.expose.type=NodePort,server.expose.sourceRanges={10.0.0.0/8}": "LoadBalancer",
    **{f"{old}=1": new for old, new in chart.read("moved.yaml").items()},
}
# Fields that Kubernetes refuses to change.
IMMUTABLE = {
    "StatefulSet": ["selector", "serviceName", "podManagementPolicy", "volumeClaimTemplates"],
    "DaemonSet": ["selector"], "Deployment": ["selector"], "Service": ["clusterIP"], "PriorityClass": ["value", "preemptionPolicy"],
}


def annotations(o):
    return o["metadata"].get("annotations", {})


def events(o):
    return set(filter(None, annotations(o).get(HOOK, "").split(",")))


def weight(o):
    return int(annotations(o)[f"{HOOK}-weight"])


def jobs(objects):
    return [w for w in objects.workloads() if w.kind in ("Job", "CronJob")]


def without_jobs(objects):
    """The objects that `rules.py` is about."""
    others = ("CronJob", "Role", "RoleBinding", "Deployment", "CustomResourceDefinition")
    return Objects([o for o in objects.all if not events(o) and not o["kind"].endswith(others)])


def only_jobs_have_rights(objects, facts):
    for binding in objects.kind("RoleBinding") + objects.kind("ClusterRoleBinding"):
        role = binding["roleRef"]
        if role["name"].startswith("system:openshift:scc:"):
            continue
        of_hook = "quorate-uninstall" if "pre-delete" in events(binding) else "quorate-hooks"
        of_cron_job = "quorate-register" if role["name"] == "quorate-register" else "quorate-certificates"
        allowed = of_hook if events(binding) else of_cron_job
        if role["name"].startswith("quorate-controller"):
            allowed = "quorate-controller"
        if [subject["name"] for subject in binding["subjects"]] != [allowed] or not objects.named(role["kind"], role["name"]):
            yield f"{binding['metadata']['name']} must bind a role of the chart to {allowed} alone"
    for role in objects.kind("Role") + objects.kind("ClusterRole"):
        for right in role["rules"]:
            if "secrets" in right.get("resources", []) and "resourceNames" not in right and right["verbs"] != ["create"]:
                yield f"{role['metadata']['name']} has rights on other people's Secrets"
    for workload in without_jobs(objects).workloads():
        if workload.pod["serviceAccountName"] not in ("quorate-server", "quorate-agent"):
            yield f"{workload} has the account of the jobs"


def hooks_can_run_again_and_in_order(objects, facts):
    for o in filter(events, objects.all):
        if "before-hook-creation" not in annotations(o).get(f"{HOOK}-delete-policy", ""):
            yield f"hook {o['metadata']['name']} cannot be created a second time"
    for job in objects.kind("Job"):
        account = objects.named("ServiceAccount", job["spec"]["template"]["spec"]["serviceAccountName"])
        in_time = events(job) <= events(account) and weight(account) < weight(job)
        if not in_time and (events(account) or "pre-install" in events(job)):
            yield f"hook {job['metadata']['name']} runs before its account exists"
    after = sorted((job for job in objects.kind("Job") if "post-install" in events(job)), key=weight)
    if after and objects.kind("StatefulSet") and after[-1]["metadata"]["name"] != "quorate-check":
        yield "the last hook is not the one that gets an address"


def argo_cd_can_install_and_delete(objects: Objects, facts: object) -> Iterator[str]:
    for o in objects.all:
        if "pre-delete" in events(o) and len(events(o)) > 1:
            yield f"{o['kind']} {o['metadata']['name']} is a hook of pre-delete, so no sync would create it"
    job = objects.named("Job", "quorate-initialize")
    timing = [annotations(job).get(f"argocd.argoproj.io/{key}") for key in ("hook", "sync-wave")] if job else None
    if timing not in (None, ["Sync", "0"]):
        yield "one node that is not ready keeps the cluster from being initialized"


def the_backup_job_can_do_nothing_else(objects: Objects, facts: object) -> Iterator[str]:
    expected = "QUORATE_BACKUP_MAX_AGE_S" in objects.server.environment("quorate-0")
    job = next((job for job in jobs(objects) if job.name == "quorate-backup"), None)
    if expected != bool(job):
        yield "the replicas must expect backups if a job makes them, and only then"
    if not job:
        return
    secrets = [volume["secret"]["secretName"] for volume in job.volumes().values() if "secret" in volume]
    if job.pod["automountServiceAccountToken"] or secrets != ["quorate-backup-tls"]:
        yield f"{job} has an API token, or another certificate than its own"
    issued = [c["spec"]["uris"] for c in objects.kind("Certificate") if c["spec"]["secretName"] == "quorate-backup-tls"]
    renewals = [other for other in jobs(objects) if "--backup" in other.container["args"]]
    if issued != [["quorate://backup/backup"]] and len(renewals) != 2:
        yield f"the certificate of {job} is not made and renewed"


def the_controller_has_only_its_own_rights(objects: Objects, facts: SimpleNamespace) -> Iterator[str]:
    document = objects.named("Deployment", "quorate-controller")
    if not document:
        return
    controller = Workload(document)
    arguments = controller.container["args"]
    if problem := facts.binaries.misread("job", arguments):
        yield f"{controller}: {problem}"
    mounted = {(source["secret"]["name"], item["key"])
               for source in controller.volumes()["tls"]["projected"]["sources"] for item in source["secret"]["items"]}
    if {name for name, key in mounted if key != "ca.crt"} != {"quorate-controller-tls"}:
        yield f"{controller} has another certificate than its own"
    writes = {(resource, verb) for role in objects.kind("Role") + objects.kind("ClusterRole")
              if role["metadata"]["name"].startswith(controller.name) for right in role["rules"]
              for resource in right["resources"] for verb in set(right["verbs"]) - {"get", "list", "watch"}}
    of_pools = {(f"{kind}{part}", "patch") for kind in ("pools", "reservations") for part in ("", "/status")}
    of_pools |= {(kind + part, verb) for kind in ("undeclaredranges", "quorateclusters")
                 for part, verb in (("", "create"), ("/status", "patch"))} | {("undeclaredranges", "delete")}
    of_names = {("endpointslices", verb) for verb in ("create", "update", "delete") if "--names" in arguments}
    of_healing = {(kind, "delete") for kind in ("pods", "persistentvolumeclaims") if "--no-healing" not in arguments}
    if not writes <= {("events", "create"), ("secrets", "update"), *of_names, *of_healing,
                      *(() if "--no-pools" in arguments else of_pools)}:
        yield f"{controller} may do more than it needs: {sorted(writes)}"
    if any("resourceNames" not in right for role in objects.kind("Role") if role["metadata"]["name"].startswith(controller.name)
           for right in role["rules"] if "delete" in right["verbs"]):
        yield f"{controller} may delete more than the pods and claims of the replicas"
    kept = [annotations(o).get("helm.sh/resource-policy") for o in objects.kind("CustomResourceDefinition")]
    if kept != ([] if "--no-pools" in arguments else ["keep"] * 4):
        yield "there must be four CRDs that outlast an uninstall if the controller manages pools, and none otherwise"
    if not objects.kind("StatefulSet"):
        return
    cluster = objects.server.environment("quorate-0")["QUORATE_POOL_CONTROLLER"]
    if objects.server.environment("quorate-0").get("QUORATE_HEALING_CONTROLLER") != (None if "--no-healing" in arguments else cluster):
        yield f"the replicas must let {controller} heal if that is switched on, and only then"
    issued = [c["spec"]["uris"] for c in objects.kind("Certificate") if c["spec"]["secretName"] == "quorate-controller-tls"]
    renewals = [job for job in jobs(objects) if f"--controller={cluster}" in job.container["args"]]
    if f"--cluster={cluster}" not in arguments or (issued != [[f"quorate://controller/{cluster}"]] and len(renewals) != 2):
        yield f"the certificate of {controller} is not made and renewed for the cluster whose pools it may change"
    for rule in (rules.mounts_have_volumes, rules.images_have_the_version_of_the_sources, rules.everything_uses_tls,
                 rules.workloads_select_their_own_pods, rules.containers_have_no_more_rights_than_they_need):
        yield from rule(Objects([objects.server.document, document]), facts)


def jobs_are_commands_of_quoratectl(objects, facts):
    for job in jobs(objects):
        if problem := facts.binaries.misread("job", job.container["args"]):
            yield f"{job}: {problem}"
    for rule in (rules.mounts_have_volumes, rules.images_have_the_version_of_the_sources, rules.everything_uses_tls,
                 rules.pods_are_on_nodes_that_can_run_them, rules.containers_have_no_more_rights_than_they_need):
        yield from rule(Objects([w.document for w in [objects.server, *jobs(objects)]]), facts)


def pods_get_the_certificates_of_cert_manager(objects, facts):
    holders = {c["spec"]["secretName"]: c["spec"].get("uris") for c in objects.kind("Certificate")}
    if not holders:
        return
    sources = [source["secret"] for source in objects.server.volumes()["tls"]["projected"]["sources"]]
    files = {item["path"]: (holders.get(s["name"]), item["key"]) for s in sources for item in s["items"]}
    for pod in objects.server.pod_names():
        for kind in ("crt", "key"):
            if files.get(f"{pod}.{kind}") != ([f"quorate://peer/{pod}"], f"tls.{kind}") or "ca.crt" not in files:
                yield f"{pod} does not get its own {kind} and the authority"
    # Without a cluster to look at, the chart must assume that nodes use the shared certificate.
    shared = None if refuses_shared(objects) else ["quorate://node/*"]
    for secret, uris in (("quorate-node-tls", shared), ("quorate-admin-tls", ["quorate://admin/admin"])):
        if holders.get(secret, []) != uris:
            yield f"{secret} does not get a certificate with the URIs {uris}"
    if bool(shared) == ("items" in objects.agent.volumes()["tls"]["secret"]):
        yield "agents must mount the certificate of quorate-node-tls if it has a role, and only then"
    issuer = objects.named("Issuer", objects.named("Certificate", "quorate-node-ca")["spec"]["issuerRef"]["name"])
    if not issuer or "selfSigned" not in issuer["spec"]:
        yield "the authority for nodes is not self-signed"


def refuses_shared(objects: Objects) -> bool:
    return "node/*" in objects.server.environment("quorate-0").get("QUORATE_REFUSE", "").split(",")


def enrolment_of(job: Workload) -> str | None:
    return job.environment(job.name).get("QUORATE_HOOK_ENROLMENT")


def the_shared_certificate_goes_only_after_a_check(objects: Objects, facts: object) -> Iterator[str]:
    refusing = {str(job) for job in jobs(objects) if enrolment_of(job) == "refuse"}
    if "Job quorate-certificates" in refusing:
        yield "a hook deletes the shared certificate before the upgrade is accepted"
    if refuses_shared(objects) != ("Job quorate-prepare" in refusing):
        yield "the replicas must refuse the shared certificate if a hook checks that it is unused, and only then"


def jobs_stay_near_the_replicas(objects: Objects, facts: object) -> Iterator[str]:
    for job in jobs(objects):
        affinity = job.pod.get("affinity", {}).get("podAffinity", {})
        # A hook must also run without replicas, and a backup where its volume is.
        kind = "required" if job.kind == "CronJob" and job.name != "quorate-backup" else "preferred"
        terms = [term.get("podAffinityTerm", term) for term in affinity.get(f"{kind}DuringSchedulingIgnoredDuringExecution", [])]
        if [term["labelSelector"]["matchLabels"] for term in terms] != [objects.server.labels]:
            yield f"{job} has no {kind} affinity to the replicas, so any node may get its Secrets"


def jobs_have_the_network_of_the_replicas(objects: Objects, facts: object) -> Iterator[str]:
    addresses = {name: objects.named("Service", name)["spec"].get("clusterIP") for name in objects.server.pod_names()}
    aliases = [{"ip": ip, "hostnames": [f"{name}.quorate.svc"]} for name, ip in addresses.items() if ip]
    for workload in (objects.server, *jobs(objects)):
        if workload.pod.get("hostAliases", []) != aliases:
            yield f"{workload} does not know the fixed addresses of the Services"
        if objects.server.pod.get("hostNetwork") and not workload.pod.get("hostNetwork"):
            yield f"{workload} needs the pod network, and the replicas do not"


def a_joined_cluster_has_only_its_own(objects: Objects, facts: SimpleNamespace) -> Iterator[str]:
    for kind in ("StatefulSet", "Service", "PodDisruptionBudget"):
        if objects.kind(kind):
            yield f"there is a {kind}, but there are no replicas"
    if any("secrets" in right.get("resources", []) for role in objects.kind("Role") for right in role["rules"]):
        yield "a job has rights on Secrets"
    if problem := facts.binaries.settings("agent", objects.agent, objects.agent.name)[1]:
        yield f"{objects.agent}: {problem}"
    if "pre-install" not in events(objects.named("Job", "quorate-join")):
        yield "agents start before the name of their cluster is checked"
    for job in jobs(objects):
        if job.secrets() != {"quorate-node-tls", "quorate-cluster-tls"}:
            yield f"{job} has the Secrets {sorted(job.secrets())}"
        if problem := facts.binaries.misread("job", job.container["args"]):
            yield f"{job}: {problem}"


def the_last_release_moves_over_with_its_volumes(objects, facts):
    released = facts.released
    for old in released.all:
        kind, name = old["kind"], old["metadata"]["name"]
        new = objects.named(kind, name)
        if new is None:
            yield f"{kind} {name} of the last release would be left behind"
            continue
        for field in IMMUTABLE.get(kind, []):
            if old.get("spec", old).get(field) != new.get("spec", new).get(field):
                yield f"{kind} {name}: Kubernetes would refuse to change {field}"
    for old, new in ((released.server, objects.server), (released.agent, objects.agent)):
        if old.volumes()["tls"] != new.volumes()["tls"] or not set(old.container["args"]) <= set(new.container["args"]):
            yield f"{new} has another Secret, name or folder than in the last release"


RULES = [only_jobs_have_rights, hooks_can_run_again_and_in_order, jobs_are_commands_of_quoratectl,
         pods_get_the_certificates_of_cert_manager, argo_cd_can_install_and_delete, the_backup_job_can_do_nothing_else,
         the_shared_certificate_goes_only_after_a_check, jobs_stay_near_the_replicas, jobs_have_the_network_of_the_replicas,
         the_controller_has_only_its_own_rights]
JOINED_RULES = [the_controller_has_only_its_own_rights,
                a_joined_cluster_has_only_its_own, only_jobs_have_rights, hooks_can_run_again_and_in_order,
                argo_cd_can_install_and_delete, rules.mounts_have_volumes, rules.agents_get_nothing_stronger_than_their_node]


def problems(variants, overlays, facts):
    """Yields a sentence for each problem of the rendered `variants`."""
    for values, objects in variants.items():
        general, own = [], JOINED_RULES
        if values in VARIANTS:
            general, own = [r for r in rules.RULES if r.__name__ not in VARIANTS[values]], RULES
        for rule, seen in [(r, without_jobs(objects)) for r in general] + [(r, objects) for r in own]:
            yield from (f"chart with {values[:40]!r}: {problem} ({rule.__name__})" for problem in rule(seen, facts))
    yield from _upgrades(variants, overlays["base"], facts)
    for name, flags in (("base", [chart.BEFORE_TOKENS]), ("enrolment", [])):
        texts = [{json.dumps(o, sort_keys=True) for o in objects.all if o["metadata"]["name"] not in ("quorate-register", "quorate-viewer")}
                 for objects in (overlays[name], chart.render("tls.method=provided", "--no-hooks", *flags))]
        if texts[0] != texts[1]:
            yield f"the overlay {name} and the chart give different objects"
    if chart.render(REUSED).all != variants[""].all:
        yield "the templates have other defaults than values.yaml for values that `--reuse-values` leaves out"
    old = chart.render("", chart.BEFORE_TOKENS)
    if "token" in old.agent.volumes() or {enrolment_of(job) for job in jobs(old)} != {"always"}:
        yield "before Kubernetes 1.30, nodes must get the shared certificate and no token"
    if "isCIDR" in str(variants[""].all) or "isCIDR" not in str(chart.render("", "--kube-version=1.31.0").all):
        yield "the CRDs must have the rules about addresses, but only from Kubernetes 1.31 on"
    # Argo CD compares renderings, and knows nothing but the first install.
    if chart.render("", "--is-upgrade").all != variants[""].all:
        yield "the chart gives other objects when it is rendered again"
    if chart.render(f"{ON_CLAIM},backup.schedule=null,backup.keep=null,backup.maxAgeHours=null").all != variants[ON_CLAIM].all:
        yield "the templates have other defaults for backups than values.yaml"
    if variants[""].all != variants[CONTROLLER].all:
        yield "the controller is not on by default"
    for values in (NO_CONTROLLER, "tls.method=provided", JOINED):
        if variants[values].named("Deployment", "quorate-controller"):
            yield f"the controller runs with {values}"
    unset = ("replicas", "pools", "labels", "healing", "retireNodes", "resources", "podAnnotations", "extraArgs")
    if chart.render(",".join([CONTROLLER, *(f"controller.{key}=null" for key in unset)])).all != variants[CONTROLLER].all:
        yield "the templates have other defaults for the controller than values.yaml"
    for layout, folder in K3S_PLUGINS.items():
        if variants[f"nodes.layout={layout}"].agent.volumes()["cni-bin"]["hostPath"]["path"] != folder:
            yield f"layout {layout} does not install the plugin in {folder}"
    yield from _embedded(variants[EVERYTHING], facts)
    for values, word in REFUSED.items():
        try:
            chart.template(values)
            yield f"the chart accepts {values}"
        except chart.Refused as error:
            if word not in str(error):
                yield f"the chart refuses {values} without naming {word}: {error}"


def _upgrades(variants: dict[str, Objects], base: Objects, facts: SimpleNamespace) -> Iterator[str]:
    """Compares the chart and the kustomize base with those of the last release."""
    def released(values: str, *flags: str) -> Objects:
        return chart.render(values, "--no-hooks", *flags, source=facts.released_chart)

    old_base = released("tls.method=provided", chart.BEFORE_TOKENS)
    old_base.all = [o for o in old_base.all if o["metadata"]["name"] != "quorate-register"]
    pairs = [(old_base, base), (old_base, variants[""]), (facts.released, variants[""]), (released(EVERYTHING), variants[EVERYTHING])]
    try:
        pairs.append((facts.released, chart.render_with_values_of(facts.released_chart)))
    except chart.Refused as error:
        yield f"the chart refuses the values of the last release: {error}"
    for old, new in pairs:
        yield from the_last_release_moves_over_with_its_volumes(new, SimpleNamespace(released=old))


def _embedded(objects, facts):
    if {chart.read("Chart.yaml")[key] for key in ("version", "appVersion")} != {facts.version}:
        yield f"Chart.yaml does not have the version {facts.version}"
    if objects.kind("PrometheusRule")[0]["spec"] != chart.read("files/alerts.yaml"):
        yield "the PrometheusRule does not have the alerts of files/alerts.yaml"
    dashboard = objects.named("ConfigMap", "quorate-dashboard")["data"]["quorate.json"]
    if json.loads(dashboard) != json.loads((chart.CHART / "files/dashboard.json").read_text()):
        yield "the ConfigMap does not have the dashboard of files/dashboard.json"
    known = (chart.DEPLOY.parent / "shim/agent/src/reconcile/runtimes.rs").read_text()
    for name, layout in chart.read("layouts.yaml").items():
        for folder in layout.get("runtimes", {}).values():
            if not re.search(f'"{folder}/.*sock"', known):
                yield f"layout {name}: the agent looks for no socket in {folder}"


# A rule, the values, and a change that the rule must find.
BREAKS = [
    (rules.agents_get_nothing_stronger_than_their_node, "",
     lambda o: o.agent.volumes()["token"]["projected"]["sources"][0]["serviceAccountToken"].pop("audience")),
    (the_shared_certificate_goes_only_after_a_check, REFUSE,
     lambda o: Workload(o.named("Job", "quorate-certificates")).container["env"][0].update(value="refuse")),
    (the_shared_certificate_goes_only_after_a_check, REFUSE, lambda o: o.all.remove(o.named("Job", "quorate-prepare"))),
    (the_controller_has_only_its_own_rights, CONTROLLER,
     lambda o: o.named("ClusterRole", "quorate-controller")["rules"][0]["verbs"].append("delete")),
    (the_controller_has_only_its_own_rights, CONTROLLER, lambda o: annotations(o.kind("CustomResourceDefinition")[0]).clear()),
    (the_controller_has_only_its_own_rights, CONTROLLER, lambda o: o.all.remove(o.named("CronJob", "quorate-certificates"))),
    (the_controller_has_only_its_own_rights, CONTROLLER,
     lambda o: o.workload("controller").volumes()["tls"]["projected"]["sources"][1]["secret"].update(name="quorate-admin-tls")),
    (jobs_stay_near_the_replicas, "", lambda o: jobs(o)[0].pod.pop("affinity")),
    (jobs_have_the_network_of_the_replicas, ON_HOST, lambda o: jobs(o)[0].pod.pop("hostAliases")),
    (jobs_have_the_network_of_the_replicas, ON_HOST, lambda o: jobs(o)[0].pod.pop("hostNetwork")),
    (a_joined_cluster_has_only_its_own, JOINED,
     lambda o: jobs(o)[0].volumes()["tls"]["projected"]["sources"][1]["secret"].update(name="quorate-admin-tls")),
    (a_joined_cluster_has_only_its_own, JOINED, lambda o: annotations(o.named("Job", "quorate-join")).update({HOOK: "post-install"})),
    (pods_get_the_certificates_of_cert_manager, "tls.method=certManager",
     lambda o: o.named("Certificate", "quorate-node-ca")["spec"]["issuerRef"].update(name="quorate-ca")),
    (only_jobs_have_rights, "", lambda o: o.kind("RoleBinding")[0]["subjects"][0].update(name="quorate-agent")),
    (only_jobs_have_rights, "", lambda o: o.named("Role", "quorate-certificates")["rules"][0].pop("resourceNames")),
    (only_jobs_have_rights, "", lambda o: o.agent.pod.update(serviceAccountName="quorate-certificates")),
    (hooks_can_run_again_and_in_order, "", lambda o: annotations(o.kind("Job")[0]).pop(f"{HOOK}-delete-policy")),
    (hooks_can_run_again_and_in_order, "", lambda o: annotations(o.named("ServiceAccount", "quorate-hooks")).clear()),
    (hooks_can_run_again_and_in_order, "", lambda o: o.all.remove(o.named("Job", "quorate-check"))),
    (argo_cd_can_install_and_delete, "",
     lambda o: annotations(o.named("Role", "quorate-hooks")).update({HOOK: "pre-install,pre-delete"})),
    (argo_cd_can_install_and_delete, "",
     lambda o: annotations(o.named("Job", "quorate-initialize")).pop("argocd.argoproj.io/sync-wave")),
    (the_backup_job_can_do_nothing_else, ON_CLAIM, lambda o: o.server.container["env"].pop()),
    (the_backup_job_can_do_nothing_else, ON_CLAIM, lambda o: o.all.remove(o.named("CronJob", "quorate-certificates"))),
    (the_backup_job_can_do_nothing_else, ON_CLAIM,
     lambda o: Workload(o.named("CronJob", "quorate-backup")).volumes()["tls"]["secret"].update(secretName="quorate-admin-tls")),
    (jobs_are_commands_of_quoratectl, "", lambda o: jobs(o)[0].container["args"].append("--no-such-flag")),
    (jobs_are_commands_of_quoratectl, "", lambda o: jobs(o)[0].container["securityContext"].update(privileged=True)),
    (pods_get_the_certificates_of_cert_manager, "tls.method=certManager",
     lambda o: o.all.remove(o.named("Certificate", "quorate-1"))),
    (the_last_release_moves_over_with_its_volumes, "", lambda o: o.all.remove(o.named("Service", "quorate-client"))),
    (the_last_release_moves_over_with_its_volumes, "",
     lambda o: o.server.spec["volumeClaimTemplates"][0]["metadata"]["labels"].update(version="2")),
    (the_last_release_moves_over_with_its_volumes, "", lambda o: o.agent.volumes()["tls"]["secret"].update(secretName="x")),
]


def prove(variants, facts):
    """Yields a sentence for each change in BREAKS that its rule misses."""
    for number, (rule, values, damage) in enumerate(BREAKS):
        broken = variants[values].copy()
        damage(broken)
        if not list(rule(broken, facts)):
            yield f"{rule.__name__}: this rule misses the problem of test {number} in chart_rules.py"
