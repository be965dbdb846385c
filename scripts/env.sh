# Sets the paths of the compilers and of RocksDB. Sourced by the Makefile and the other scripts.
#
# For Debian and Ubuntu on x86_64 they are in `.cargo/config.toml`, so that `cargo build` and `make` share one build. This
# file adds what other machines need. Variables that are already set are kept.

# Where rustup installs its binaries. A shell that was opened before the installation lacks this folder.
case ":$PATH:" in
  *":$HOME/.cargo/bin:"*) ;;
  *) [ ! -d "$HOME/.cargo/bin" ] || PATH="$HOME/.cargo/bin:$PATH" ;;
esac
# Debian installs `ip` and `bridge` in /usr/sbin, which is not in every user's PATH.
case ":$PATH:" in
  *:/usr/sbin:*) ;;
  *) PATH="$PATH:/usr/sbin:/sbin" ;;
esac
# Where scripts/setup.sh installs programs that Debian lacks, such as Helm and Kubernetes.
QUORATE_TOOLS="${XDG_CACHE_HOME:-$HOME/.cache}/quorate/tools"
for quorate_tool in helm kubernetes minio coredns release actionlint cargo-deny python nextest book; do
  case ":$PATH:" in
    *":$QUORATE_TOOLS/$quorate_tool/bin:"*) ;;
    *) PATH="$QUORATE_TOOLS/$quorate_tool/bin:$PATH" ;;
  esac
done
unset quorate_tool
export PATH

if command -v gcc >/dev/null 2>&1; then
  quorate_triplet="$(gcc -print-multiarch)"
  quorate_headers="$(gcc -print-file-name=include)"
  # If `.cargo/config.toml` already has this path, do not set the variable: cargo would rebuild everything.
  case "$quorate_headers" in
    /usr/lib/gcc/x86_64-linux-gnu/1[234]/include) ;;
    # libclang for bindgen lacks its own headers such as `stddef.h`. Those of gcc work.
    *) export BINDGEN_EXTRA_CLANG_ARGS="${BINDGEN_EXTRA_CLANG_ARGS:--I$quorate_headers}" ;;
  esac
  [ "$quorate_triplet" = x86_64-linux-gnu ] || export ROCKSDB_LIB_DIR="${ROCKSDB_LIB_DIR:-/usr/lib/$quorate_triplet}"
  unset quorate_triplet quorate_headers
fi
