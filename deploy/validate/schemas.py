"""Checks objects against the schemas of every supported version of Kubernetes."""

import functools
import json

from kubernetes_validate import utils

VERSIONS = [f"1.{minor}" for minor in range(27, 38)]
# Kubernetes has no schemas for these.
CUSTOM = ("cert-manager.io/", "monitoring.coreos.com/")

# The library would read a megabyte of definitions again for each object.
utils.schema_contents = functools.cache(utils.schema_contents)


def problems(documents):
    """Yields a sentence for each object that a version refuses."""
    different = {json.dumps(o, sort_keys=True): o for o in documents if not o["apiVersion"].startswith(CUSTOM)}
    for o in different.values():
        for version in VERSIONS:
            try:
                assert utils.validate(o, version, strict=True) == version, f"there is no schema of {version}"
            except utils.ValidationError as error:
                yield f"{o['kind']} {o['metadata']['name']} does not fit Kubernetes {version}: {error.message}"
                break


def prove(objects):
    """Yields a sentence if a misspelled key is not found."""
    broken = objects.copy().server
    broken.spec["serviceNam"] = "quorate"
    if not list(problems([broken.document])):
        yield "the schemas accept a misspelled key, so they check nothing"
