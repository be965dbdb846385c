#!/usr/bin/env bash
# Installs the packages that Quorate needs for building and testing, on Debian 12 or later.
#
#   scripts/setup.sh           for `make run`, `make bench-fleet` and `make burst`
#   scripts/setup.sh test      also Prometheus, cargo-nextest and the tools of `jepsen` and `bench`, for `make test`
#   scripts/setup.sh browser   also Chromium, for `make test-long`
#   scripts/setup.sh console   also libfaketime, for `make console`
#   scripts/setup.sh e2e       also containerd, podman, Kubernetes and other tools for `make e2e`
#   scripts/setup.sh kubernetes  the same without podman, MinIO and CoreDNS, for the short test of the chart
#   scripts/setup.sh uml       also User-mode Linux, for `make e2e-vlans`
#   scripts/setup.sh package   also the tools for `make package` and its test
#   scripts/setup.sh release   also the tools for `make release`, `make publish` and their test
#   scripts/setup.sh arm64     also compilers for arm64 and qemu-user, for `make test-arm64`
#   scripts/setup.sh helm      also Helm, for `make validate-deploy`
#   scripts/setup.sh jepsen    also tools that cause network, disk and clock faults, for `make jepsen`
#   scripts/setup.sh bench     also GNU time, for `make bench-shim`
#   scripts/setup.sh etcd      also the etcd of Debian's testing, for `make bench`
#   scripts/setup.sh instructions  also valgrind, for `make instructions`
#   scripts/setup.sh lint      also rustfmt, clippy, shellcheck and actionlint
#   scripts/setup.sh python    also ruff and mypy
#   scripts/setup.sh book      only mdBook and lychee, for `make book`
#   scripts/setup.sh verify    also cargo-deny, for `make verify`
#
# It can be repeated, and prints nothing if nothing is missing. Installing needs root; for other users it prints the command
# that root must run.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=scripts/env.sh
. scripts/env.sh

RUST_NEEDED=1.100
PLUGINS=/usr/lib/cni

say() { printf 'setup: %s\n' "$*" >&2; }
die() { say "$*"; exit 1; }
have() { command -v "$1" >/dev/null 2>&1; }
installed() { [ "$(dpkg-query -W -f '${db:Status-Status}' "$1" 2>/dev/null)" = installed ]; }
any_file() { compgen -G "$1" >/dev/null; }
at_least() { [ "$(printf '%s\n%s\n' "$1" "$2" | sort -V | head -n 1)" = "$1" ]; }

# Prints the version of rustc in PATH, or nothing if there is none or it does not run.
rust_version() { rustc --version 2>/dev/null | awk '{ print $2 }' || true; }
rust_fits() { have cargo && [ -n "$(rust_version)" ] && at_least "$RUST_NEEDED" "$(rust_version)"; }
candidate() { apt-cache policy "$1" 2>/dev/null | awk '$1 == "Candidate:" && $2 != "(none)" { print $2 }'; }
known() { [ -n "$(candidate "$1")" ]; }

updated=
apt_update() {
  [ -z "$updated" ] || return 0
  say "reading the package lists (apt-get update)"
  apt-get update -qq >/dev/null || die "apt-get update failed. Check that this machine can reach its package sources"
  updated=1
}

apt_install() {
  say "installing $*"
  # Show the output of apt only if it fails.
  local log
  log="$(mktemp)"
  if ! DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$@" >"$log" 2>&1; then
    cat "$log" >&2
    rm -f "$log"
    die "apt-get could not install: $*"
  fi
  rm -f "$log"
}

# Prints the missing Debian packages. Checks for the files that we use, since they may come from elsewhere.
missing_packages() {
  have gcc && have g++ && have make || echo build-essential
  have pkg-config || echo pkg-config
  have git || echo git
  [ -e /etc/ssl/certs/ca-certificates.crt ] || echo ca-certificates
  any_file '/usr/lib/*/librocksdb.so' || echo librocksdb-dev
  # Needed by bindgen, to read the header of RocksDB.
  any_file '/usr/lib/llvm-*/lib/libclang.so*' || any_file '/usr/lib/*/libclang-[0-9]*.so*' || echo libclang
  [ -x "$PLUGINS/bridge" ] && [ -x "$PLUGINS/host-local" ] || echo containernetworking-plugins
  have ip || echo iproute2
  have ping || echo iputils-ping
  # Needed by the tutorial, and by the scripts that make and test packages.
  have jq || echo jq
  # Tests of the plugin use it to cause disk errors.
  have strace || echo strace
}

# Prints missing packages for the end-to-end tests with real container runtimes.
missing_runtimes() {
  have containerd && have ctr || echo containerd
  have runc || echo runc
  # An installed `busybox` may be linked dynamically, and then does not run in an empty image.
  installed busybox-static || echo busybox-static
  have nsenter && have unshare || echo util-linux
  # Needed by the nodes of Kubernetes.
  have dnsmasq || echo dnsmasq-base
  have iptables || echo iptables
  have pgrep || echo procps
}

# Prints missing packages for making and testing images and Debian packages.
missing_packers() {
  local program
  for program in mmdebstrap pigz openssl containerd skopeo; do have "$program" || echo "$program"; done
  have dpkg-shlibdeps || echo dpkg-dev
  have systemd-nspawn || echo systemd-container
}

# Prints missing packages for publishing a release, and for the registry and GitHub of its test.
missing_publishers() {
  local program
  for program in gh docker-registry python3; do have "$program" || echo "$program"; done
}

# Prints missing packages for building and running arm64 programs.
missing_cross_tools() {
  have aarch64-linux-gnu-gcc || echo gcc-aarch64-linux-gnu
  any_file '/usr/aarch64-linux-gnu/lib/libc.a' || any_file '/usr/lib/aarch64-linux-gnu/libc.a' || echo libc6-dev-arm64-cross
  have qemu-aarch64 || echo qemu-user
}

# Prints missing packages for the tests of alerts and dashboard.
missing_monitors() {
  have prometheus || echo prometheus
  have promtool || echo promtool
}

# Prints missing packages for the tests with network, disk and clock faults.
missing_faults() {
  have unshare && have nsenter && have setpriv && have fallocate || echo util-linux
  have mount && have losetup || echo mount
  have mkfs.ext4 || echo e2fsprogs
  # Its command `shutdown` simulates a power cut of a disk.
  have xfs_io || echo xfsprogs
  have nft || echo nftables
  have iptables || echo iptables
  have ethtool || echo ethtool
  missing_clocks
}

missing_clocks() { any_file '/usr/lib/*/faketime/libfaketimeMT.so.1' || echo libfaketime; }

# GNU time measures the peak memory of a child process.
missing_meters() {
  [ -x /usr/bin/time ] || echo time
  have etcd || echo etcd-server
  have strace || echo strace
  have iptables || echo iptables
  have ip || echo iproute2
}

# Prints the package name for this release of Debian.
resolve() {
  case "$1" in
    libclang)
      if known libclang1; then echo libclang1; return; fi
      local newest
      newest="$(apt-cache pkgnames libclang1- | grep -E '^libclang1-[0-9]+$' | sort -V | tail -n 1)"
      [ -n "$newest" ] || die "apt has no package for libclang. Install libclang, then run this again"
      echo "$newest" ;;
    promtool) if known promtool; then echo promtool; else echo prometheus; fi ;;
    *) echo "$1" ;;
  esac
}

install_rust() {
  local pair rustc cargo
  for pair in "rustc cargo" "rustc-web cargo-web"; do
    read -r rustc cargo <<<"$pair"
    if known "$rustc" && known "$cargo" && at_least "$RUST_NEEDED" "$(candidate "$rustc" | sed 's/[^0-9.].*//')"; then
      apt_install "$rustc" "$cargo"
      hash -r
      rust_fits || die "PATH has the old $(command -v rustc) ($(rust_version)) before the new one in /usr/bin. Put /usr/bin first in PATH"
      return
    fi
  done
  if ! have rustup && known rustup; then
    apt_install rustup
  fi
  if have rustup; then
    say "installing the stable Rust toolchain (rustup)"
    rustup toolchain install stable --profile minimal >/dev/null 2>&1 && rustup default stable >/dev/null 2>&1 || true
    hash -r
  fi
  rust_fits || die "the packages of this system have no Rust $RUST_NEEDED or later. Install it with rustup (https://rustup.rs), then run this again"
}

# Installs programs that Debian lacks: a name for their folder, then packages of conda-forge.
conda_install() {
  local name="$1"
  shift
  have micromamba || die "$name is missing, and Debian has no package. Put its programs on PATH, or install micromamba and run this again"
  say "installing $* (conda-forge)"
  micromamba create --quiet --yes --prefix "$QUORATE_TOOLS/$name" --channel conda-forge "$@" >/dev/null
}

# Unpacks a package of Debian's testing from the machine's own mirror, and installs nothing: unpack_newest FOLDER PACKAGE
unpack_newest() (
  say "unpacking $2 of Debian's testing"
  apt_update
  scratch="$(mktemp -d)"
  trap 'rm -rf "$scratch"' EXIT
  chown _apt "$scratch"
  cd "$scratch"
  mkdir -p lists/partial "$QUORATE_TOOLS/$1"
  # shellcheck disable=SC2016
  mirror="$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)"
  [ -n "$mirror" ] || die "apt knows no mirror of Debian. Unpack $2 into $QUORATE_TOOLS/$1 yourself"
  echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror forky main" >sources.list
  apt=(apt-get -qq -o Dir::Etc::SourceList="$PWD/sources.list" -o Dir::Etc::SourceParts=- -o Dir::State::Lists="$PWD/lists" -o Dir::Cache="$PWD")
  "${apt[@]}" update
  "${apt[@]}" download "$2"
  dpkg -x ./*.deb "$QUORATE_TOOLS/$1"
)

level="${1:-}"
if [ "$level" = book ]; then
  { have mdbook && have lychee; } || conda_install book mdbook=0.5 lychee=0.23
  exit 0
fi
packages="$(
  missing_packages
  case "$level" in
    test) missing_faults; missing_monitors; missing_meters
      have xz || echo xz-utils; have openssl || echo openssl; have script || echo bsdutils ;;
    browser) have chromedriver || echo chromium-driver ;;
    e2e) missing_runtimes; missing_packers; have podman || echo podman; have curl || echo curl; have dig || echo bind9-dnsutils
      installed python3-grpcio || echo python3-grpcio ;;
    kubernetes) missing_runtimes; missing_packers ;;
    uml) have linux.uml || echo user-mode-linux; have modprobe || echo kmod ;;
    lint | verify) have shellcheck || echo shellcheck ;;
    package) missing_packers ;;
    release) missing_packers; missing_publishers ;;
    arm64) missing_cross_tools ;;
    jepsen) missing_faults ;;
    console) missing_clocks ;;
    bench) missing_meters ;;
    instructions) have valgrind || echo valgrind ;;
  esac
)"
rust_is_missing=
rust_fits || rust_is_missing=1
if [ -n "$packages" ] || [ -n "$rust_is_missing" ]; then
  have apt-get || die "missing: ${packages//$'\n'/ } ${rust_is_missing:+Rust $RUST_NEEDED}. Install them yourself: this script needs apt-get, which this system does not have"
  if [ "$(id -u)" -ne 0 ]; then
    die "missing: ${packages//$'\n'/ }${rust_is_missing:+ and Rust $RUST_NEEDED}. Run this once as root: $(pwd)/scripts/setup.sh $level"
  fi
  apt_update
fi
if [ -n "$packages" ]; then
  # Installed without recommended packages: the plugins recommend iptables, but only for `ipMasq`, which we do not use.
  resolved=
  for package in $packages; do resolved="$resolved $(resolve "$package")"; done
  # shellcheck disable=SC2086
  apt_install $resolved
  # Debian has just started these, some on all interfaces. The tests start their own.
  for service in prometheus docker-registry etcd-server; do
    if grep -qx "$service" <<<"$packages" && [ -d /run/systemd/system ]; then systemctl disable --quiet --now "${service%-server}"; fi
  done
fi
[ -z "$rust_is_missing" ] || install_rust
case "$level" in
  helm | package | release | e2e | kubernetes) have helm || conda_install helm kubernetes-helm=4 ;;&
  release) { have crane && have syft; } || conda_install release crane syft ;;
  lint | verify) have actionlint || conda_install actionlint actionlint ;;&
  verify) have cargo-deny || ! have micromamba || conda_install cargo-deny cargo-deny ;;
  # The 3.4 of Debian 12 and conda-forge is half as fast as later releases.
  etcd) [ -x "$QUORATE_TOOLS/etcd/usr/bin/etcd" ] || unpack_newest etcd etcd-server ;;
  python) { have ruff && have mypy; } || conda_install python ruff mypy ;;
  # The tests also run without it, one crate after the other.
  test) have cargo-nextest || ! have micromamba || conda_install nextest cargo-nextest ;;
  arm64) [ -d "$(rustc --print target-libdir --target aarch64-unknown-linux-gnu)" ] || [ -d "$QUORATE_TOOLS/rust-arm64/bin" ] ||
    conda_install rust-arm64 rust=1.94 rust-std-aarch64-unknown-linux-gnu=1.94 ;;
  e2e) have coredns || conda_install coredns coredns ;;&
  e2e) have minio || conda_install minio minio-server ;;&
  e2e | kubernetes) have kube-apiserver && have kubelet && have etcd ||
    conda_install kubernetes kubernetes-server=1.34 kubernetes-client=1.34 etcd ;;
esac

[ "$level" = lint ] || [ "$level" = verify ] || exit 0

# Tools that only check the code.
tool_package() {
  if [ "$(command -v rustc)" = /usr/bin/rustc ] && installed rustc-web; then echo "$2"; else echo "$1"; fi
}
for tool in "cargo-fmt rustfmt rustfmt-web" "cargo-clippy rust-clippy rust-web-clippy"; do
  read -r binary plain web <<<"$tool"
  have "$binary" && cargo "${binary#cargo-}" --version >/dev/null 2>&1 && continue
  if have rustup; then
    component="${binary#cargo-}"
    [ "$component" = fmt ] && component=rustfmt
    say "installing $component (rustup)"
    rustup component add "$component" >/dev/null
  elif [ "$(id -u)" -eq 0 ]; then
    apt_update
    apt_install "$(tool_package "$plain" "$web")"
  else
    die "$binary is missing. Run this once as root: $(pwd)/scripts/setup.sh lint"
  fi
done
if [ "$level" = verify ] && ! have cargo-deny; then
  say "building cargo-deny from source, which takes some minutes"
  cargo install --quiet --locked cargo-deny
fi
