"""The rendered manifests as objects, with lookups for the rules."""

import copy
import re

import yaml

WORKLOADS = ("StatefulSet", "DaemonSet", "Deployment", "Job", "CronJob", "ReplicaSet", "Pod")
POD_NAME = "statefulset.kubernetes.io/pod-name"
REFERENCE = re.compile(r"\$\(([A-Za-z_][A-Za-z0-9_]*)\)")


def parse(text):
    return [document for document in yaml.safe_load_all(text) if document]


class Objects:
    """The objects of one overlay."""

    def __init__(self, documents):
        self.all = documents

    def copy(self):
        return Objects(copy.deepcopy(self.all))

    def kind(self, kind):
        return [o for o in self.all if o["kind"] == kind]

    def named(self, kind, name):
        return next((o for o in self.kind(kind) if o["metadata"]["name"] == name), None)

    def workloads(self):
        return [Workload(o) for o in self.all if o["kind"] in WORKLOADS]

    def workload(self, component):
        return next(w for w in self.workloads() if w.labels.get("app.kubernetes.io/component") == component)

    @property
    def server(self):
        return self.workload("server")

    @property
    def agent(self):
        return self.workload("agent")

    def pods(self):
        """Workload, name and labels of each pod. A DaemonSet gives one pod."""
        for workload in self.workloads():
            for name in workload.pod_names():
                labels = dict(workload.labels)
                if workload.kind == "StatefulSet":
                    labels[POD_NAME] = name
                yield workload, name, labels


class Workload:
    def __init__(self, document):
        self.document = document
        self.kind = document["kind"]
        self.name = document["metadata"]["name"]
        self.spec = document["spec"]
        template = self.spec.get("jobTemplate", document)["spec"].get("template", document)
        self.pod = template["spec"]
        self.labels = template["metadata"].get("labels", {})

    def __str__(self):
        return f"{self.kind} {self.name}"

    @property
    def container(self):
        return self.pod["containers"][0]

    def containers(self):
        return self.pod.get("initContainers", []) + self.pod["containers"]

    def pod_names(self):
        if self.kind == "StatefulSet":
            return [f"{self.name}-{i}" for i in range(self.spec.get("replicas", 1))]
        return [self.name]

    def volumes(self):
        """Volumes by name, including those from claim templates."""
        volumes = {v["name"]: v for v in self.pod.get("volumes", [])}
        for claim in self.spec.get("volumeClaimTemplates", []):
            volumes[claim["metadata"]["name"]] = {"name": claim["metadata"]["name"], "claim": claim}
        return volumes

    def secrets(self) -> set[str]:
        """Names of the Secrets in its volumes. The pod's node can read all of each, whichever items are mounted."""
        volumes = self.volumes().values()
        sources = [source for volume in volumes for source in volume.get("projected", {}).get("sources", [])]
        return ({volume["secret"]["secretName"] for volume in volumes if "secret" in volume}
                | {source["secret"]["name"] for source in sources if "secret" in source})

    def environment(self, pod):
        """The variables in the container's `env`, with the values that the kubelet would set for this pod."""
        fields = {
            "metadata.name": pod,
            "metadata.namespace": self.document["metadata"]["namespace"],
            "spec.nodeName": "worker-1",
        }
        values = {}
        for variable in self.container.get("env", []):
            source = variable.get("valueFrom", {}).get("fieldRef", {}).get("fieldPath")
            value = fields.get(source, "?") if source else variable.get("value", "")
            values[variable["name"]] = expand(value, values)
        return values

    def arguments(self, pod):
        """The container's arguments for this pod."""
        values = self.environment(pod)
        return [expand(argument, values) for argument in self.container.get("args", [])]


def expand(text, values):
    """Replaces `$(NAME)` like the kubelet. Unknown names stay as they are."""
    return REFERENCE.sub(lambda m: values.get(m.group(1), m.group(0)), str(text))


def matches(selector, labels):
    return bool(selector) and all(labels.get(k) == v for k, v in selector.items())
