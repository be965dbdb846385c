"""Checks the rendered manifests: `main.py ROOT BINARIES RELEASED RENDERED...`, with the folder of the last release's
chart, and one file for each overlay, named after it.

1. The schemas of Kubernetes, and the rules in `rules.py`, `chart_rules.py` and `images.py`, for overlays and chart.
2. A rehearsal of the first deployment.
3. A test of the rules: each must find manifests that are broken on purpose.

Must run as root in its own network and mount namespaces.
"""

import pathlib
import sys
import tomllib
import types

import breakage
import chart
import chart_rules
import generate
import images
import rehearsal
import rules
import schemas
from binaries import Binaries
from objects import Objects, parse


def main(root, folder, released, rendered):
    root = pathlib.Path(root)
    cargo = tomllib.loads((root / "Cargo.toml").read_text())
    members = [tomllib.loads((root / m / "Cargo.toml").read_text()) for m in cargo["workspace"]["members"]]
    overlays = {pathlib.Path(file).stem: Objects(parse(pathlib.Path(file).read_text())) for file in rendered}
    base = overlays["base"]
    variants = {values: chart.render(values) for values in [*chart_rules.VARIANTS, *chart_rules.JOINED_VARIANTS]}
    facts = types.SimpleNamespace(
        version=cargo["workspace"]["package"]["version"],
        released_chart=pathlib.Path(released),
        released=chart.render("", "--no-hooks", source=released),
        packages={m["package"]["name"] for m in members},
        binaries=Binaries(folder, base.kind("Namespace")[0]["metadata"]["name"]))
    dockerfile = (root / "deploy" / "Dockerfile").read_text()
    try:
        wrong = [f"Dockerfile: {problem}" for problem in images.problems(dockerfile, base, facts)]
        for name, objects in overlays.items():
            kept = [r for r in rules.RULES if r.__name__ not in rules.EXEMPT[name]]
            wrong += [f"{name}: {problem} ({r.__name__})" for r in kept for problem in r(objects, facts)]
        wrong += [*generate.problems(), *chart_rules.problems(variants, overlays, facts)]
        wrong += schemas.problems(o for objects in [*overlays.values(), *variants.values()] for o in objects.all)
        missed = []
        if not wrong:
            wrong += rehearsal.problems(base, facts)
            missed = [*breakage.prove(base, rules.RULES, facts), *images.prove(dockerfile, base, facts),
                      *chart_rules.prove(variants, facts), *schemas.prove(base)]
    finally:
        facts.binaries.close()
    for problem in wrong + missed:
        print(f"validate-deploy: {problem}", file=sys.stderr)
    if wrong or missed:
        return 1
    breaks = breakage.count() + len(images.BREAKS) + len(chart_rules.BREAKS)
    print(f"{len(overlays)} overlays and the chart with {len(variants)} sets of values fit our rules and "
          f"Kubernetes {schemas.VERSIONS[0]} to {schemas.VERSIONS[-1]}; {breaks} broken manifests were found; "
          "a cluster was initialized, and an agent's node got and released an address")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], sys.argv[2], sys.argv[3], sys.argv[4:]))
