#!/usr/bin/env bash
# `make validate-deploy`: checks the manifests in deploy/ without a Kubernetes cluster.
#
# It renders overlays and chart, and checks them against the schemas of Kubernetes and against our own rules
# (deploy/validate/rules.py), which use the real binaries. Then it breaks manifests on purpose, to test each rule.
#
#   QUORATE_BIN_DIR=DIR   use existing binaries instead of building them
#   --write               only write the files that are derived from the chart (`make manifests`)
#
# Python packages are installed into the user's cache folder, not into the checkout.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=scripts/env.sh
. scripts/env.sh

export PYTHONDONTWRITEBYTECODE=1

say() { printf 'validate-deploy: %s\n' "$*" >&2; }
die() { say "$*"; exit 1; }

folder="$(mktemp -d "${TMPDIR:-/tmp}/quorate-deploy.XXXXXX")"
trap 'rm -rf "$folder"' EXIT

# --- Requirements ------------------------------------------------------------------------------

# Debian has venv in a separate package.
install_python() {
  [ "$(id -u)" -eq 0 ] || die "python3 or its module venv is missing. As root, run: apt-get install python3 python3-venv"
  say "installing python3 and python3-venv"
  apt-get update -qq >/dev/null
  DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends python3 python3-venv >/dev/null
}
command -v python3 >/dev/null || install_python
python="$(command -v python3)"
"$python" -c 'import sys; sys.exit(sys.version_info < (3, 11))' || die "$python is too old: version 3.11 or later is needed"
wanted="deploy/validate/requirements.txt"
key="$({ cat "$wanted"; "$python" --version; } | sha256sum | cut -c -16)"
venv="${XDG_CACHE_HOME:-$HOME/.cache}/quorate/validate-deploy-$key"
if [ ! -e "$venv/ready" ]; then
  say "preparing $venv"
  rm -rf "$venv"
  "$python" -m venv "$venv" >/dev/null 2>&1 || { install_python; "$python" -m venv "$venv"; }
  "$venv/bin/pip" install --quiet --disable-pip-version-check --no-input --requirement "$wanted"
  touch "$venv/ready"
fi

scripts/setup.sh helm
if [ "${1:-}" = --write ]; then
  "$venv/bin/python" deploy/validate/generate.py
  exit
fi

if [ -n "${QUORATE_BIN_DIR:-}" ]; then
  bin="$QUORATE_BIN_DIR"
else
  cargo build --locked --workspace --bin quorate-server --bin quorate --bin quorate-agent --bin quoratectl
  bin="${CARGO_TARGET_DIR:-target}/debug"
fi
for binary in quorate-server quorate-agent quoratectl quorate; do
  [ -x "$bin/$binary" ] || die "$bin/$binary is missing. Build it with: make build"
done

# --- Schemas and rules ----------------------------------------------------------------

rendered=()
# Overlays outside of the repository, like those of an operator.
here="$(realpath --relative-to="$folder/uninstall" .)"
mkdir "$folder"/{enrolment,dra,uninstall}
for component in enrolment dra; do
  cat >"$folder/$component/kustomization.yaml" <<END
resources: [$here/deploy/kustomize/base]
components: [$here/deploy/kustomize/$component]
END
done
cat >"$folder/uninstall/kustomization.yaml" <<END
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [$here/deploy/kustomize/base]
components: [$here/deploy/kustomize/uninstall]
images:
  - { name: quorate-server, newName: registry.example:5000/quorate-server }
  - { name: quorate-agent, newName: registry.example:5000/quorate-agent }
END
for overlay in deploy/kustomize/base deploy/kustomize/one-node "$folder"/{enrolment,dra,uninstall}; do
  file="$folder/$(basename "$overlay").yaml"
  { cat deploy/kustomize/namespace.yaml; echo ---; "$venv/bin/kubectl" kustomize "$overlay"; } >"$file"
  rendered+=("$file")
done
scripts/released.sh --chart | tar -C "$folder" -xzf -
# Run the binaries as in the manifests, as root of new network and mount namespaces.
own=(unshare --net --mount)
[ "$(id -u)" -eq 0 ] || own+=(--map-root-user)
"${own[@]}" "$venv/bin/python" deploy/validate/main.py . "$(cd "$bin" && pwd)" "$folder/quorate" "${rendered[@]}"
