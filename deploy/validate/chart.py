"""Renders the Helm chart."""

import pathlib
import shutil
import subprocess
import tempfile

import yaml

from objects import Objects, parse

DEPLOY = pathlib.Path(__file__).resolve().parent.parent
CHART = DEPLOY / "chart"
# The last Kubernetes whose tokens do not name the node.
BEFORE_TOKENS = "--kube-version=1.29.9-eks-1"


class Refused(Exception):
    """Helm refuses the chart or the values."""


def read(name):
    """A YAML file of the chart."""
    return yaml.safe_load((CHART / name).read_text())


def template(values, *flags, source=CHART):
    """The text that Helm renders for values in the form of `--set`."""
    done = subprocess.run(
        ["helm", "template", "quorate", source, "--namespace=quorate", "--kube-version=1.30.0", f"--set={values}", *flags],
        capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise Refused(done.stderr)
    return done.stdout


def render(values, *flags, source=CHART):
    """The objects for these values, with their namespace."""
    return Objects(parse((DEPLOY / "kustomize/namespace.yaml").read_text()) + parse(template(values, *flags, source=source)))


def render_with_values_of(other: pathlib.Path) -> Objects:
    """The objects after `helm upgrade --reuse-values` from another chart, whose defaults then replace ours."""
    with tempfile.TemporaryDirectory(prefix="quorate-chart.") as folder:
        shutil.copytree(CHART, folder, dirs_exist_ok=True)
        shutil.copy(other / "values.yaml", folder)
        return render("", source=folder)
