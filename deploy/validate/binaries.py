"""Asks the real binaries which settings they accept, which secrets `certs init` creates, and which HTTP paths exist."""

import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import time

from objects import parse

COMPONENTS = {"server": "quorate-server", "agent": "quorate-agent", "job": "quoratectl"}
SECONDS = 30


class Binaries:
    def __init__(self, folder, namespace):
        self.folder = pathlib.Path(folder)
        self.scratch = tempfile.TemporaryDirectory(prefix="quorate-validate.")
        self.root = pathlib.Path(self.scratch.name)
        self.secrets = self._secrets(namespace)
        self._help = {}
        self._served = {}
        self._accepted = {}

    def path(self, name):
        return str(self.folder / name)

    def _run(self, arguments, environment=None):
        return subprocess.run(
            arguments, env={"PATH": os.environ["PATH"], **(environment or {})},
            stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=SECONDS, check=False)

    def _secrets(self, namespace):
        """Creates the secrets with `certs init`. Writes each one into its own folder, and returns their keys."""
        certs = self.root / "certs"
        made = self._run([self.path("quoratectl"), "certs", "init", "--kubernetes", "--with-admin",
                          "--namespace", namespace, "--dir", str(certs), *[f"--replica=quorate-{i}" for i in range(5)]])
        if made.returncode != 0:
            raise SystemExit(f"quoratectl certs init: {made.stderr}")
        secrets = {}
        for secret in parse((certs / "secrets.yaml").read_text()):
            folder = self.root / "secrets" / secret["metadata"]["name"]
            folder.mkdir(parents=True)
            for name, text in secret["stringData"].items():
                (folder / name).write_text(text)
            secrets[secret["metadata"]["name"]] = {
                "namespace": secret["metadata"]["namespace"], "keys": set(secret["stringData"])}
        return secrets

    def variables(self, component, arguments):
        """Environment variables that the binary reads with this subcommand."""
        name = COMPONENTS[component]
        subcommand = [a for a in arguments[:1] if not a.startswith("-")]
        if name not in self._help:
            text = self._run([self.path(name), *subcommand, "--help"]).stdout
            self._help[name] = set(re.findall(r"\[env: ([A-Z0-9_]+)=", text))
        return self._help[name] | {"QUORATE_LOG"}

    def at_home(self, workload, text, home=None):
        """Replaces paths of the container in `text`: those of secrets by paths in the scratch folder, those of other mounts
        by paths in `home`, if it is given."""
        for mount in sorted(workload.container.get("volumeMounts", []), key=lambda m: -len(m["mountPath"])):
            volume = workload.volumes().get(mount["name"], {})
            secret = volume.get("secret", {}).get("secretName")
            if not (secret or home):
                continue
            place = self.root / "secrets" / secret if secret else home / mount["name"]
            text = text.replace(mount["mountPath"], str(place))
        return text

    def settings(self, component, workload, pod):
        """Returns the settings in force for a pod, and an empty text; or None, and the error of the binary."""
        arguments = [self.at_home(workload, a) for a in workload.arguments(pod)]
        environment = workload.environment(pod)
        key = (component, *arguments, *sorted(environment.items()))
        if key not in self._accepted:
            done = self._run([self.path(COMPONENTS[component]), *arguments, "--print-config"], environment)
            good = done.returncode == 0
            self._accepted[key] = (json.loads(done.stdout), "") if good else (None, done.stderr.strip())
        return self._accepted[key]

    def misread(self, component, arguments):
        """Returns the error of the binary for these arguments, or an empty text. Runs it with --help, so it does nothing else."""
        done = self._run([self.path(COMPONENTS[component]), *arguments, "--help"])
        return "" if done.returncode == 0 else done.stderr.strip()

    def node(self, workload, home):
        """Variables for an agent whose node is the folder `home`, without a container runtime."""
        places = {}
        for mount in workload.container["volumeMounts"]:
            place = pathlib.Path(self.at_home(workload, mount["mountPath"], home))
            if mount["name"] == "machine-id":
                place.parent.mkdir(parents=True, exist_ok=True)
                place.write_text("0123456789abcdef0123456789abcdef\n")
            else:
                place.mkdir(parents=True, exist_ok=True)
            places[mount["name"]] = str(place)
        return {
            # The defaults are the container runtime and the cached results of this machine.
            "QUORATE_AGENT_RUNTIME_SOCKETS": str(home / "no-runtime.sock"),
            "QUORATE_AGENT_CNI_CACHE_DIRS": f"{places['cni-results']},{places['multus-results']}",
            "QUORATE_AGENT_KUBELET_SOCKET": str(home / "no-kubelet.sock"),
            "QUORATE_AGENT_DRA_SOCKET": str(home / "dra.sock"),
            "QUORATE_AGENT_NO_RECONCILE": "true",
            "QUORATE_AGENT_PLUGIN": self.path("quorate"),
            "QUORATE_AGENT_CNI_BIN_DIR": places["cni-bin"],
            "QUORATE_AGENT_NODE_FILE": f"{places['node-file']}/node.json",
            "QUORATE_AGENT_STATE_DIR": places["state"],
            "QUORATE_AGENT_MACHINE_ID_FILE": places["machine-id"],
        }

    def answers(self, component, workload):
        """Starts the binary as in its manifest, in its own network. Returns a function that sends a GET request for
        `(scheme, port, path)`, and returns the status code, or None without an answer."""
        if component not in self._served:
            self._served[component] = _Served(self, component, workload)
        return self._served[component].status

    def close(self):
        for served in self._served.values():
            served.close()
        self.scratch.cleanup()


# Runs in the network of the binary. Does not check certificates, like the kubelet.
GET = """
import ssl, sys, urllib.error, urllib.request
try:
    anybody = ssl._create_unverified_context()
    print(urllib.request.urlopen(sys.argv[1], timeout=5, context=anybody).status)
except urllib.error.HTTPError as error:
    print(error.code)
except OSError:
    print(0)
"""


class _Served:
    """One running binary."""

    def __init__(self, binaries, component, workload):
        self.known = {}
        pod = workload.pod_names()[0]
        environment = {"PATH": os.environ["PATH"], **workload.environment(pod)}
        home = binaries.root / f"alone-{component}"
        arguments = [binaries.at_home(workload, a, home) for a in workload.arguments(pod)]
        if component == "agent":
            # No servers run at this address.
            environment |= binaries.node(workload, home)
            environment |= {"QUORATE_0_SERVICE_HOST": "127.0.0.1", "QUORATE_0_SERVICE_PORT": "7600"}
        up = ["sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
        self.log = binaries.root / f"{component}.log"
        with open(self.log, "w", encoding="utf-8") as out:
            self.process = subprocess.Popen(
                ["unshare", "--net", *up, binaries.path(COMPONENTS[component]), *arguments],
                env=environment, stdin=subprocess.DEVNULL, stdout=out, stderr=out)
        port = {p["name"]: p["containerPort"] for p in workload.container["ports"]}["http"]
        until = time.monotonic() + SECONDS
        while not any(self._get(scheme, port, "/livez") for scheme in ("http", "https")):
            if self.process.poll() is not None or time.monotonic() > until:
                raise SystemExit(f"{COMPONENTS[component]} does not serve:\n{self.log.read_text()}")
            time.sleep(0.05)

    def status(self, scheme, port, path):
        key = (scheme.lower(), port, path)
        if key not in self.known:
            self.known[key] = self._get(*key)
        return self.known[key]

    def _get(self, scheme, port, path):
        enter = ["nsenter", "--target", str(self.process.pid), "--net"]
        done = subprocess.run(
            [*enter, sys.executable, "-c", GET, f"{scheme}://127.0.0.1:{port}{path}"],
            stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=SECONDS, check=False)
        return int(done.stdout or 0) or None

    def close(self):
        self.process.terminate()
        try:
            self.process.wait(SECONDS)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
