# shellcheck shell=bash
# Provides the binaries to pack.

# Puts stripped copies of the four programs into $BIN.
collect_binaries() {
  need strip readelf
  local folder plugin file name
  if [ -n "${QUORATE_BIN_DIR:-}" ]; then
    folder="$QUORATE_BIN_DIR"
    plugin="$folder/quorate"
  else
    make --no-print-directory plugin
    # The Makefile's list of packages decides the features of dependencies, so this build is shared with its targets.
    # shellcheck disable=SC2016
    make --no-print-directory --eval='to-pack: ; @$(ENV) cargo build --release --locked $(BINARIES)' to-pack
    # `make plugin` may have installed Rust.
    . scripts/env.sh
    folder="${CARGO_TARGET_DIR:-target}/release"
    plugin="${CARGO_TARGET_DIR:-target}/$(rustc -vV | sed -n 's/^host: //p')/plugin/quorate"
  fi
  for file in "$folder"/{quorate-server,quorate-agent,quoratectl} "$plugin"; do
    name="${file##*/}"
    [ -f "$file" ] || die "$file does not exist. Set QUORATE_BIN_DIR to a folder with all four programs"
    has_version "$name" "$file" || die "$file does not run here, or is not version $VERSION. Build it again on this machine"
    strip -o "$BIN/$name" "$file"
    chmod 755 "$BIN/$name"
  done
  if [[ "$(readelf -d "$plugin")" == *NEEDED* ]]; then
    [ -n "${QUORATE_BIN_DIR:-}" ] || die "$plugin is not static, so it would not run on every node. Check 'make plugin'"
    say "warning: $plugin is not static, so it does not run on every node. Use these packages for tests only"
  fi
}
