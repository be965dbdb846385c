"""Rules for what only the chart has: values, hooks, rights and certificates. `rules.py` checks the rest of it."""

import json
import re
from collections.abc import Iterator

import chart
import rules
from objects import Objects, Workload, parse

HOOK = "helm.sh/hook"
EVERYTHING = ",".join([
    "image.registry=registry.example:5000/infra/", "image.pullSecrets[0].name=registry", "clusterName=edge",
    "server.replicas=5", "server.ipv6=true", "server.storage.className=fast", "server.nodeSelector.infra=true",
    "server.tolerations[0].operator=Exists", "server.podAnnotations.a=1", "agent.podAnnotations.a=1",
    "server.extraArgs[0]=--min-free-mib=128", "agent.extraArgs[0]=--min-age=7m", "hooks.checkReplicas=false",
    "networkPolicy.enabled=true", "networkPolicy.clientsFrom[0].ipBlock.cidr=10.0.0.0/16",
    "podMonitor.enabled=true", "podMonitor.labels.release=x", "prometheusRule.enabled=true", "grafanaDashboard.enabled=true"])
ON_CLAIM = "backup.claimName=backups"
IN_S3 = "backup.s3.url=s3://backups/quorate,backup.s3.secretName=s3,backup.s3.caConfigMap=ca"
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
    ON_CLAIM: set(),
    f"{IN_S3},nodes.layout=openshift": set(),
    f"{ON_CLAIM},tls.method=certManager": {"binaries_accept_their_settings"},
    # As after `helm upgrade --reuse-values` from 0.2.0.
    "nodes.multusCniDir=null,backup=null": set(),
    # The agent that answers the probes runs on the default port.
    "agent.port=7702": {"probes_use_existing_paths"},
    "server.spread=false,server.nodeSelector=null": {"replicas_are_on_different_nodes"},
    **{f"nodes.layout={name}": MORE_RIGHTS if "capabilities" in layout else set()
       for name, layout in chart.read("layouts.yaml").items()},
}
# Values that must be refused, with a word of the message.
REFUSED = {
    "imgae.registry=r": "imgae", "server.storage.class=x": "class", "server.replicas=2": "replicas",
    "nodes.layout=k3": "k3s", "tls.method=helm": "certManager", "image.registry=https://r": "registry",
    "clusterName=a/b": "clusterName", "hooks.checkReplicas=null": "checkReplicas", "server=null": "schema",
    "server.storage.size=8GB": "size", "agent.resources.limit.cpu=1": "limit", "tls.issuerRef.name=x": "certManager",
    f"{ON_CLAIM},{IN_S3}": "choose one", "backup.s3.url=s3://b": "secretName", "backup.s3.url=https://b": "url",
    "backup.keep=0": "keep", f"{ON_CLAIM},backup.schedule=@daily": "maxAgeHours",
    **{f"{old}=1": new for old, new in chart.read("moved.yaml").items()},
}
# Fields that Kubernetes refuses to change.
IMMUTABLE = {
    "StatefulSet": ["selector", "serviceName", "podManagementPolicy", "volumeClaimTemplates"],
    "DaemonSet": ["selector"], "Service": ["clusterIP"], "PriorityClass": ["value", "preemptionPolicy"],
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
    return Objects([o for o in objects.all if not events(o) and o["kind"] not in ("CronJob", "Role", "RoleBinding")])


def only_jobs_have_rights(objects, facts):
    for binding in objects.kind("RoleBinding") + objects.kind("ClusterRoleBinding"):
        role = binding["roleRef"]
        if role["name"].startswith("system:openshift:scc:"):
            continue
        of_hook = "quorate-uninstall" if "pre-delete" in events(binding) else "quorate-hooks"
        allowed = of_hook if events(binding) else "quorate-certificates"
        if [subject["name"] for subject in binding["subjects"]] != [allowed] or not objects.named(role["kind"], role["name"]):
            yield f"{binding['metadata']['name']} must bind a role of the chart to {allowed} alone"
    for role in objects.kind("Role") + objects.kind("ClusterRole"):
        for right in role["rules"]:
            if "secrets" in right["resources"] and "resourceNames" not in right and right["verbs"] != ["create"]:
                yield f"{role['metadata']['name']} has rights on other people's Secrets"
    for workload in (objects.server, objects.agent):
        if workload.pod["serviceAccountName"] in ("quorate-hooks", "quorate-uninstall", "quorate-certificates"):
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
    if after and after[-1]["metadata"]["name"] != "quorate-check":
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
    for secret, holder in (("quorate-node-tls", "node/*"), ("quorate-admin-tls", "admin/admin")):
        if holders.get(secret) != [f"quorate://{holder}"]:
            yield f"{secret} does not get the certificate of {holder}"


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
         pods_get_the_certificates_of_cert_manager, argo_cd_can_install_and_delete, the_backup_job_can_do_nothing_else]


def problems(variants, base, facts):
    """Yields a sentence for each problem of the rendered `variants`."""
    for values, objects in variants.items():
        general = [r for r in rules.RULES if r.__name__ not in VARIANTS[values]]
        for rule, seen in [(r, without_jobs(objects)) for r in general] + [(r, objects) for r in RULES]:
            yield from (f"chart with {values[:40]!r}: {problem} ({rule.__name__})" for problem in rule(seen, facts))
    for objects in (base, variants[""]):
        yield from the_last_release_moves_over_with_its_volumes(objects, facts)
    texts = [{json.dumps(o, sort_keys=True) for o in objects.all}
             for objects in (base, chart.render("tls.method=provided", "--no-hooks"))]
    if texts[0] != texts[1]:
        yield "kustomize and the chart give different objects"
    # Argo CD compares renderings, and knows nothing but the first install.
    if chart.render("", "--is-upgrade").all != variants[""].all:
        yield "the chart gives other objects when it is rendered again"
    if chart.render(f"{ON_CLAIM},backup.schedule=null,backup.keep=null,backup.maxAgeHours=null").all != variants[ON_CLAIM].all:
        yield "the templates have other defaults for backups than values.yaml"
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
