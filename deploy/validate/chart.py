"""Renders the Helm chart."""

import pathlib
import subprocess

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


def template(values, *flags):
    """The text that Helm renders for values in the form of `--set`."""
    done = subprocess.run(
        ["helm", "template", "quorate", CHART, "--namespace=quorate", "--kube-version=1.30.0", f"--set={values}", *flags],
        capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise Refused(done.stderr)
    return done.stdout


def render(values, *flags):
    """The objects for these values, with their namespace."""
    return Objects(parse((DEPLOY / "kustomize/namespace.yaml").read_text()) + parse(template(values, *flags)))
