#!/usr/bin/env bash
# `make publish`: pushes the images and the chart of dist/release to REGISTRY, and creates the release on GitHub.
#
# The release comes last, so a run that has failed can be repeated. Once the release exists, nothing is pushed again.
# shellcheck source=deploy/package/release/common.sh
. "$(dirname "$0")/common.sh"

check_unreleased() {
  local answer
  if answer="$(gh release view "$TAG" --repo "$REPOSITORY_URL" --json tagName 2>&1)"; then
    die "$REPOSITORY_URL already has the release $TAG, so nothing was published. Use a new version, or delete it if it is a draft"
  fi
  [ "$answer" = "release not found" ] || die "cannot ask $REPOSITORY_URL for its releases, so nothing was published: $answer"
}

# Keeps the password in $WORK, so that it does not stay on this machine.
log_in() {
  export DOCKER_CONFIG="$WORK/login" HELM_REGISTRY_CONFIG="$WORK/login/config.json"
  quietly crane auth login "${REGISTRY%%/*}" --username "$REGISTRY_USER" --password-stdin <<<"$REGISTRY_PASSWORD"
}

# Pushes an image of each architecture as VERSION-ARCH, and their index as VERSION.
push_image() {
  local name="$REGISTRY/quorate-$1:$VERSION" architecture layout pushed manifests=()
  say "pushing $name"
  for architecture in "${ARCHITECTURES[@]}"; do
    layout="$(mktemp -d -p "$WORK")"
    tar -C "$layout" -xf "$RELEASE/$(released_image "$1" "$architecture")"
    quietly crane push "$layout" "$name-$architecture" --image-refs "$WORK/pushed" ||
      die "cannot push to $REGISTRY. Check REGISTRY_USER and REGISTRY_PASSWORD, then run this again"
    pushed="$(<"$WORK/pushed")"
    manifests+=(--manifest "$pushed")
  done
  quietly crane index append "${manifests[@]}" --tag "$name"
}

release_notes() {
  cat <<END
[What has changed]($REPOSITORY_URL/blob/$TAG/CHANGELOG.md) ·
[Install]($REPOSITORY_URL/blob/$TAG/docs/operate/install.md) ·
[Upgrade]($REPOSITORY_URL/blob/$TAG/docs/operate/upgrade.md)

\`\`\`
helm install quorate oci://$REGISTRY/quorate --version $VERSION -n quorate --create-namespace --set image.registry=$REGISTRY
kubectl krew install --manifest-url $(download_url "$KREW_MANIFEST")
\`\`\`
END
}

create_release() {
  local options=(--repo "$REPOSITORY_URL" --verify-tag --title "Quorate $VERSION" --notes "$(release_notes)")
  [[ "$VERSION" != *-* ]] || options+=(--prerelease)
  say "creating the release $TAG"
  gh release create "$TAG" "${options[@]}" "$RELEASE"/*
}

check_tag
check_repository_url
for variable in REGISTRY REGISTRY_USER REGISTRY_PASSWORD; do
  [ -n "${!variable:-}" ] || die "$variable is not set. See docs/develop/release.md"
done
# Names on GitHub may have capitals, but names of images may not.
REGISTRY="${REGISTRY,,}"
REGISTRY="${REGISTRY%/}"
need crane helm gh
if ! is_intact "$RELEASE" || ! grep -qF "$(download_url '')" "$RELEASE/$KREW_MANIFEST"; then
  die "$RELEASE is missing, damaged, or for another tag or repository. Run make release with the same variables"
fi
export GH_NO_UPDATE_NOTIFIER=1 GH_PROMPT_DISABLED=1
check_unreleased

WORK="$(mktemp -d -t quorate-publish.XXXXXX)"
trap 'rm -rf "$WORK"' EXIT
log_in
for image in "${IMAGES[@]}"; do push_image "$image"; done
say "pushing $REGISTRY/quorate:$VERSION"
quietly helm push "$RELEASE/$CHART" "oci://$REGISTRY"
create_release
