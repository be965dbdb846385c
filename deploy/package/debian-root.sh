# shellcheck shell=bash
# Makes and caches minimal Debian root file systems, for the images and for the test of the Debian packages.
#
# They have the Debian release of this machine, because binaries that were built here need its C library and RocksDB.

ROOTS="${XDG_CACHE_HOME:-$HOME/.cache}/quorate/debian-roots"
# Older roots are made again, so that images get Debian's security updates.
ROOT_MAX_DAYS=7

# Prints a value from the os-release file of a root: os_release ROOT KEY
os_release() { sed -n "s/^$2=//p" "$1/etc/os-release" | tr -d '"'; }

# Prints apt's sources for a Debian release and its updates, without those of other vendors.
debian_sources() {
  # shellcheck disable=SC2016
  apt-get indextargets --format 'deb $(REPO_URI) $(CODENAME) main' 'Origin: Debian' 'Component: main' |
    sed -En "/ $1(-updates|-security)? main\$/p" | sort -u
}

# bootstrap FILE RELEASE OPTION...
bootstrap() {
  local file="$1" release="$2" sources
  [ -n "$(debian_sources "$release")" ] || quietly apt-get update
  mapfile -t sources < <(debian_sources "$release")
  [ "${#sources[@]}" -gt 0 ] || die "apt has no source for Debian $release. Add one to /etc/apt/sources.list"
  apt-config dump --no-empty Acquire::http Acquire::https >"$WORK/proxy.conf"
  # Like Debian's slim images, the root has licences, but no manuals or translations. The last two hooks remove the files
  # that describe this machine. With a mount namespace, an interrupted run leaves nothing mounted.
  # shellcheck disable=SC2016
  quietly unshare --mount mmdebstrap --mode=root --variant=minbase --format=tar --aptopt="$WORK/proxy.conf" \
    --hook-dir=/usr/share/mmdebstrap/hooks/maybe-merged-usr \
    --dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/'{doc,info,lintian,locale,man}'/*' \
    --dpkgopt='path-include=/usr/share/doc/*/copyright' "${@:3}" \
    --customize-hook='cd "$1/etc" && rm -f hostname resolv.conf apt/sources.list apt/apt.conf.d/99mmdebstrap' \
    --customize-hook='cd "$1/etc" && touch hostname resolv.conf' \
    "$release" "$WORK/root.tar" "${sources[@]}" </dev/null ||
    die "cannot make a Debian $release root. Check that apt works, and that the binaries were built on this Debian release"
  # Container runtimes provide the devices, and without root they could not unpack them.
  tar --delete --wildcards './dev/?*' <"$WORK/root.tar" | pigz -n >"$file.$$"
  mv "$file.$$" "$file"
  rm "$WORK/root.tar"
}

# Prints the path of a root's .tar.gz file: debian_root NAME [OPTION OF MMDEBSTRAP]...
debian_root() {
  [ "$(os_release / ID)" = debian ] ||
    die "cannot make a Debian root on $(os_release / PRETTY_NAME). Use Debian, or build the images with deploy/Dockerfile"
  need mmdebstrap pigz
  local release recipe file
  release="$(os_release / VERSION_CODENAME)"
  recipe="$({ declare -f bootstrap; echo "$@"; } | sha256)"
  file="$ROOTS/$1-$release-$ARCH-${recipe:0:12}.tar.gz"
  mkdir -p "$ROOTS"
  find "$ROOTS" -type f -mmin "+$((ROOT_MAX_DAYS * 24 * 60))" -delete
  if [ ! -f "$file" ]; then
    say "making the Debian $release root '$1', which is cached for $ROOT_MAX_DAYS days"
    bootstrap "$file" "$release" "${@:2}"
  fi
  echo "$file"
}

# Unpacks .tar.gz files on top of each other: unpack FOLDER FILE...
unpack() {
  local file
  mkdir -p "$1"
  for file in "${@:2}"; do tar -C "$1" --numeric-owner -I pigz -xf "$file"; done
}
