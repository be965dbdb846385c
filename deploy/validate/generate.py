"""`make manifests`: writes what is derived from the chart, which is its schema, its README and the kustomize base."""

import json
import re

import yaml

import chart

TYPES = {bool: "boolean", int: "integer", str: "string", list: "array", dict: "object"}
README = """\
# The Helm chart of Quorate

<!-- Written by `make manifests` from values.yaml. -->
```
helm install quorate quorate-{version}.tgz -n quorate --create-namespace --set image.registry=registry.example
```

`docs/operate/install.md` in the manual has the steps. Values that are not in this table are refused.

| value | default | meaning |
| --- | --- | --- |
"""


def described_values():
    """Yields path, default and schema of each value that has a description in values.yaml."""
    defaults, path, schema = chart.read("values.yaml"), [], None
    for line in (chart.CHART / "values.yaml").read_text().splitlines():
        text = line.strip()
        if text.startswith("# -- "):
            schema = {"description": text.removeprefix("# -- ")}
        elif text.startswith("# @ "):
            schema |= yaml.safe_load(text.removeprefix("# @ "))
        elif text.startswith("#") and schema:
            schema["description"] += text.removeprefix("#")
        elif key := re.match(r"( *)(\w+):", line):
            path = [*path[:len(key[1]) // 2], key[2]]
            if schema:
                default = defaults
                for name in path:
                    default = default[name]
                if path == ["nodes", "layout"]:
                    schema["enum"] = list(chart.read("layouts.yaml"))
                yield path, default, {"type": TYPES.get(type(default)), **schema}
            schema = None


def values_schema():
    """A value without a description is not in it, so Helm refuses the chart until it has one."""
    def closed():
        return {"type": "object", "additionalProperties": False, "properties": {}}

    values = [(path, schema) for path, _, schema in described_values()]
    values += [(old.split("."), {"description": f"Use {new} instead."}) for old, new in chart.read("moved.yaml").items()]
    values += [(["global"], {"description": "Helm passes it to every subchart."}),
               (["enabled"], {"description": "For the condition of a parent chart."})]
    root = {"$schema": "http://json-schema.org/draft-07/schema#", **closed()}
    for path, schema in values:
        parent = root
        for depth, name in enumerate(path, 1):
            # A key with nothing behind it deletes the default, which would turn a switch off without a word.
            if schema.get("type") in ("boolean", "integer", "string") and name not in parent.setdefault("required", []):
                parent["required"].append(name)
            parent = parent["properties"].setdefault(name, schema if depth == len(path) else closed())
    return json.dumps(root, indent=2) + "\n"


def readme():
    text = README.format(version=chart.read("Chart.yaml")["version"])
    for path, default, schema in described_values():
        choices = ", ".join(f"`{choice}`" for choice in schema.get("enum", []))
        meaning = schema["description"] + (f" One of {choices}." if choices else "")
        text += f"| `{'.'.join(path)}` | `{json.dumps(default)}` | {meaning} |\n"
    return text


def files():
    """Yields path and content of each file. The schema is first, since Helm needs it for the others."""
    yield chart.CHART / "values.schema.json", values_schema()
    yield chart.CHART / "README.md", readme()
    base = chart.DEPLOY / "kustomize/base"
    for name in yaml.safe_load((base / "kustomization.yaml").read_text())["resources"]:
        text = chart.template("tls.method=provided", chart.BEFORE_TOKENS, f"--show-only=templates/{name}")
        # Versions of Helm differ in empty lines.
        text = re.sub(r"^(# Source: .*)?\n", "", text, flags=re.MULTILINE).removeprefix("---\n")
        yield base / name, f"# Written by `make manifests` from deploy/chart/templates/{name}.\n{text}"


def problems():
    for path, text in files():
        if path.read_text() != text:
            yield f"{path.name} does not match the chart: run `make manifests`"


if __name__ == "__main__":
    for file, content in files():
        file.write_text(content)
