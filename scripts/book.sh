#!/usr/bin/env bash
# `make book`: builds the manual as a site in target/book, and checks its links.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=scripts/env.sh
. scripts/env.sh

site="$(realpath -m "${CARGO_TARGET_DIR:-target}/book")"
pages="$(mktemp -d)"
trap 'rm -rf "$pages"' EXIT

# The changelog is the only page outside docs/. The site gets a copy beside the other pages.
cp -r docs/. "$pages"
sed 's|](docs/|](|g' CHANGELOG.md >"$pages/CHANGELOG.md"
find "$pages" -name '*.md' -exec sed -i 's|\.\./CHANGELOG\.md|CHANGELOG.md|g' {} +

mdbook build "$pages" --dest-dir "$site"
# Only the links within the site: others would make the build depend on the internet.
lychee --offline --include-fragments --no-progress --root-dir "$site" --index-files index.html "$site"
echo "The manual is in $site/index.html"
