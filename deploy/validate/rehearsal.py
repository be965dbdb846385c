"""Rehearses the first deployment. Starts three replicas and an agent as in their manifests, each in its own network, with the
secrets of `certs init` and the host names and variables of the services. Then initializes the cluster, makes an ADD and a DEL
with the plugin that the agent installed, and stops everything.

Must run as root in its own network and mount namespaces. It changes nothing outside of them.
"""

import json
import os
import pathlib
import subprocess
import time

from binaries import COMPONENTS, GET

SECONDS = 60
SWITCH = "switch"
# Addresses for tests (RFC 2544), which no real network uses.
HOST = "198.18.0.{}"


class Failed(Exception):
    """A step of the rehearsal failed."""


def run(*command, **more):
    return subprocess.run(command, capture_output=True, text=True, timeout=SECONDS, check=False, **more)


def must(*command, **more):
    done = run(*command, **more)
    if done.returncode != 0:
        raise Failed(f"{' '.join(command[:4])} ...: {(done.stderr or done.stdout).strip()}")
    return done.stdout


def until(what, ask):
    end = time.monotonic() + SECONDS
    while True:
        try:
            return ask()
        except Failed as failed:
            if time.monotonic() > end:
                raise Failed(f"timed out waiting for {what}: {failed}") from failed
            time.sleep(0.1)


class Pod:
    """A process in its own network, connected to the switch."""

    def __init__(self, number, command, environment, log):
        self.address, self.log = HOST.format(10 + number), log
        with open(log, "w", encoding="utf-8") as out:
            self.process = subprocess.Popen(
                ["unshare", "--net", "sh", "-c", 'read -r go && exec "$@"', "sh", *command],
                env={"PATH": os.environ["PATH"], **environment},
                stdin=subprocess.PIPE, stdout=out, stderr=out, text=True)
        link = f"pod{number}"
        try:
            until("a network", self._has_network)
            must("ip", "link", "add", link, "type", "veth", "peer", "name", "eth0", "netns", str(self.process.pid))
            must("ip", "link", "set", link, "master", SWITCH, "up")
            for line in ("link set lo up", f"addr add {self.address}/24 dev eth0", "link set eth0 up"):
                must(*self.inside(), "ip", *line.split())
        except Failed:
            self.process.kill()
            raise
        self.process.stdin.write("go\n")
        self.process.stdin.close()

    def _has_network(self):
        own, theirs = (os.readlink(f"/proc/{pid}/ns/net") for pid in ("self", self.process.pid))
        if own == theirs:
            raise Failed("the process is still in our network")

    def inside(self):
        return "nsenter", "--target", str(self.process.pid), "--net"

    def end(self, seconds):
        """Waits for the process like a kubelet after SIGTERM, and returns its exit code."""
        try:
            return self.process.wait(seconds)
        except subprocess.TimeoutExpired:
            self.process.kill()
            return self.process.wait()


class Rehearsal:
    def __init__(self, objects, facts):
        self.objects, self.binaries = objects, facts.binaries
        self.root = facts.binaries.root / "rehearsal"
        self.root.mkdir()
        self.pods = {}

    def play(self):
        must("ip", "link", "add", SWITCH, "type", "bridge")
        must("ip", "addr", "add", f"{HOST.format(1)}/24", "dev", SWITCH)
        must("ip", "link", "set", SWITCH, "up")
        server, agent = self.objects.server, self.objects.agent
        names = server.pod_names()
        self._name_services(names)
        for number, name in enumerate(names):
            self._start("server", server, name, number, {})
        until("the cluster to be initialized", lambda: self.ctl("admin", "cluster", "init", "--fresh"))
        for name in names:
            until(f"{name} to be ready", lambda name=name: self._ready(server, name))
        self._expect_refusal("node", "address", "list")
        self._start("agent", agent, agent.name, len(names), self._variables(names))
        until("the agent to be ready", lambda: self._ready(agent, agent.name))
        self._pod_of_a_user(agent)
        # All at once, as in an uninstall. No replica may wait for the others then.
        for pod in self.pods.values():
            pod.process.terminate()
        grace = agent.pod["terminationGracePeriodSeconds"]
        for name, pod in self.pods.items():
            code = pod.end(grace)
            if code != 0:
                raise Failed(f"{name} exited with code {code} when it was stopped, after at most {grace} s: {tail(pod.log)}")

    def close(self):
        for pod in self.pods.values():
            if pod.process.poll() is None:
                pod.end(0)

    def _name_services(self, names):
        """Makes the service names resolve to the pods, for all processes that are started from now on."""
        hosts = self.root / "hosts"
        namespace = self.objects.server.document["metadata"]["namespace"]
        lines = [f"{HOST.format(10 + number)} {name}.{namespace}.svc" for number, name in enumerate(names)]
        hosts.write_text("127.0.0.1 localhost\n" + "\n".join(lines) + "\n")
        must("mount", "--bind", str(hosts), "/etc/hosts")

    def _variables(self, names):
        """The environment variables that Kubernetes sets for the services."""
        variables = {}
        for number, name in enumerate(names):
            prefix = name.upper().replace("-", "_")
            ports = self.objects.named("Service", name)["spec"]["ports"]
            variables[f"{prefix}_SERVICE_HOST"] = HOST.format(10 + number)
            variables[f"{prefix}_SERVICE_PORT"] = str(ports[0]["port"])
            variables |= {f"{prefix}_SERVICE_PORT_{p['name'].upper()}": str(p["port"]) for p in ports}
        return variables

    def _start(self, component, workload, name, number, variables):
        home = self.root / name
        environment = {**workload.environment(name), **variables}
        if component == "agent":
            environment |= self.binaries.node(workload, home)
        arguments = [self.binaries.at_home(workload, a, home) for a in workload.arguments(name)]
        command = [self.binaries.path(COMPONENTS[component]), *arguments]
        self.pods[name] = Pod(number, command, environment, self.root / f"{name}.log")

    def _ready(self, workload, name):
        get = workload.container["readinessProbe"]["httpGet"]
        port = {p["name"]: p["containerPort"] for p in workload.container["ports"]}[get["port"]]
        pod = self.pods[name]
        url = f"{get.get('scheme', 'HTTP').lower()}://{get.get('host', pod.address)}:{port}{get['path']}"
        status = run(*pod.inside(), "python3", "-c", GET, url).stdout.strip()
        if status != "200":
            raise Failed(f"{url} returned {status}; {tail(pod.log)}")

    def ctl(self, role, *arguments):
        names = self.objects.server.pod_names()
        endpoints = [f"{name}={self.pods[name].address}:7600" for name in names]
        # Certificates of people are not in the cluster's secrets.
        tls = self.binaries.root / "certs"
        environment = {
            "PATH": os.environ["PATH"], "QUORATE_ENDPOINTS": ",".join(endpoints),
            "QUORATE_TLS_CA": str(tls / "ca.crt"), "QUORATE_TLS_CERT": str(tls / f"{role}.crt"),
            "QUORATE_TLS_KEY": str(tls / f"{role}.key")}
        return must(self.binaries.path("quoratectl"), *arguments, env=environment)

    def _expect_refusal(self, role, *arguments):
        try:
            self.ctl(role, *arguments)
        except Failed as failed:
            if "PERMISSION_DENIED" in str(failed):
                return
            raise
        raise Failed(f"with the certificate of a {role}, `quoratectl {' '.join(arguments)}` is not refused")

    def _pod_of_a_user(self, agent):
        """Makes an ADD and a DEL with the plugin that the agent installed and the node file that it wrote."""
        mounts = self.root / agent.name
        network = {"cniVersion": "1.0.0", "name": "blue", "type": "bridge", "ipam": {
            "type": "quorate", "range": "10.20.0.0/16", "nodeFile": str(mounts / "node-file" / "node.json")}}
        # The plugin needs a network namespace that is not its own. Any will do.
        container = self.pods[self.objects.server.pod_names()[0]].process.pid
        cni = {"CNI_NETNS": f"/proc/{container}/ns/net", "CNI_CONTAINERID": "rehearsal", "CNI_IFNAME": "net1", "CNI_PATH": str(mounts / "cni-bin")}

        def plugin(verb):
            environment = {"PATH": os.environ["PATH"], "CNI_COMMAND": verb, **cni}
            return must(*self.pods[agent.name].inside(), str(mounts / "cni-bin" / "quorate"),
                        input=json.dumps(network), env=environment)

        given = json.loads(plugin("ADD"))["ips"][0]["address"]
        nodes = json.loads(self.ctl("admin", "node", "list", "-o", "json"))
        if given != "10.20.0.1/16" or "worker-1" not in json.dumps(nodes):
            raise Failed(f"the ADD returned {given}, and the cluster has the nodes {nodes}")
        plugin("DEL")
        left = json.loads(self.ctl("admin", "address", "list", "-o", "json"))
        if "rehearsal" in json.dumps(left):
            raise Failed(f"after the DEL, the cluster still has {left}")


def tail(log):
    return "\n".join(pathlib.Path(log).read_text().splitlines()[-3:])


def problems(objects, facts):
    """Yields the problem if the rehearsal fails."""
    rehearsal = Rehearsal(objects, facts)
    try:
        rehearsal.play()
    except Failed as failed:
        logs = [f"--- {name}\n{tail(pod.log)}" for name, pod in rehearsal.pods.items()]
        yield "\n".join([f"rehearsal: {failed}", *logs])
    finally:
        rehearsal.close()
