# shellcheck shell=bash
# Makes the Debian packages from the files in deploy/package/debian/PACKAGE.

# add_completions ROOT PROGRAM
add_completions() {
  local share="$1/usr/share"
  mkdir -p "$share"/{bash-completion/completions,zsh/vendor-completions,fish/vendor_completions.d}
  "$BIN/$2" completion bash >"$share/bash-completion/completions/$2"
  "$BIN/$2" completion zsh >"$share/zsh/vendor-completions/_$2"
  "$BIN/$2" completion fish >"$share/fish/vendor_completions.d/$2.fish"
}

# Adds the unit, its settings, a folder for its certificates, and the maintainer scripts: add_service ROOT PACKAGE
add_service() {
  local source="deploy/package/debian/$2"
  install -D -m 644 "$source/service" "$1/lib/systemd/system/$2.service"
  install -D -m 644 "$source/default" "$1/etc/default/$2"
  echo "/etc/default/$2" >"$1/DEBIAN/conffiles"
  mkdir -p "$1/etc/quorate/${2#quorate-}"
  install -t "$1/DEBIAN" "$source"/{postinst,prerm,postrm}
}

# Prints the packages with the libraries that a program needs.
library_depends() (
  # dpkg-shlibdeps only runs in a folder that looks like a source package.
  install -D /dev/null "$WORK/debian/control"
  cd "$WORK" || exit
  dpkg-shlibdeps --warnings=0 -O "$1" | sed -n 's/^shlibs:Depends=//p'
)

# add_control ROOT PACKAGE
add_control() {
  local libraries
  libraries="$(library_depends "$1/usr/bin/$2")"
  cat >"$1/DEBIAN/control" <<CONTROL
Package: $2
Version: $DEB_VERSION
Architecture: $ARCH
Maintainer: The Quorate authors
Section: net
Priority: optional
Installed-Size: $(du -sk --apparent-size "$1" | cut -f 1)
$(sed "s/@LIBRARIES@/$libraries/" "deploy/package/debian/$2/control")
CONTROL
  (cd "$1" && find . -type f ! -path './DEBIAN/*' ! -path './etc/*' -printf '%P\n' | sort | xargs md5sum >DEBIAN/md5sums)
}

build_debs() {
  local package root
  for package in "${DEBS[@]}"; do
    root="$WORK/deb-$package"
    mkdir -p "$root/DEBIAN"
    install -D -t "$root/usr/bin" "$BIN/$package"
    install -D -m 644 LICENSE "$root/usr/share/doc/$package/copyright"
    case "$package" in
      quorate-server)
        add_service "$root" "$package" ;;
      quorate-agent)
        add_service "$root" "$package"
        add_completions "$root" "$package"
        # The agent finds the plugin beside itself, and copies it to the container runtime's folder.
        install -t "$root/usr/bin" "$BIN/quorate" ;;
      quoratectl)
        add_completions "$root" "$package"
        ln -sf quoratectl "$root/usr/bin/kubectl-quorate" ;;
    esac
    add_control "$root" "$package"
    # The default, xz, takes ten times as long.
    quietly dpkg-deb --root-owner-group -Zzstd -z9 --build "$root" "$OUT/$(deb_file "$package")"
  done
}
