#!/usr/bin/env bash
# `make verify`: checks format, lints, documentation and dependencies, without changing anything.
#
#   scripts/verify.sh files   only what needs no compiler
#   scripts/verify.sh quick   without the dependencies, which need cargo-deny
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=scripts/env.sh
. scripts/env.sh

step() { printf '== %s\n' "$*"; }

step "format"
cargo fmt --all -- --check

# Prints the files with these names, unless they are older than their checks.
checked() { git ls-files --cached --others --exclude-standard -- "$@" | { grep -vxFf scripts/unchecked.txt || true; }; }

step "shell scripts"
checked '*.sh' '.ci/*' | xargs shellcheck --external-sources

step "Python"
mapfile -t python < <(checked '*.py')
if [ ${#python[@]} -gt 0 ]; then
  scripts/setup.sh python
  ruff check --no-cache "${python[@]}"
  printf '%s\n' "${python[@]}" | { grep -vE '(^|/)(tests?/|test_)' || true; } | xargs -r mypy --strict --cache-dir=/dev/null
fi

step "workflows"
actionlint

[ "${1:-}" != files ] || exit 0

step "lints"
cargo clippy --workspace --all-targets --locked -- -D warnings
cargo clippy --workspace --all-targets --locked --all-features -- -D warnings

step "documents"
RUSTDOCFLAGS="-D warnings" cargo doc --workspace --no-deps --locked --quiet

[ "${1:-}" != quick ] || exit 0

step "licences, duplicates, sources"
cargo deny --locked check --hide-inclusion-graph licenses bans sources

step "advisories (NO_ADVISORIES=1 skips them, and the download of their database)"
if [ -n "${NO_ADVISORIES:-}" ]; then
  echo "SKIPPED: NO_ADVISORIES is set"
else
  cargo deny --locked check --hide-inclusion-graph advisories
fi
