# shellcheck shell=bash
# Compares an image with its target in deploy/Dockerfile. Both are turned into lines such as `EXPOSE 7600`.

# Prints the Dockerfile with one instruction on each line.
instructions() { sed '/^#/d; /^$/d' deploy/Dockerfile | sed -z 's/\\\n//g' | tr -s ' '; }

# Other instructions than the known ones are printed as they are, so they show up as a difference: target_facts TARGET
target_facts() {
  local word rest
  local apt='^apt-get update && apt-get install -y --no-install-recommends ([^&;]+) && rm -rf /var/lib/apt/lists/\*$'
  # Inherited from Debian's image.
  echo "ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
  instructions | awk -v target="$1" '$1 == "FROM" { stage = $4 } stage == target' | while read -r word rest; do
    if [ "$word" = FROM ]; then
      echo "FROM ${rest%% *}"
    elif [[ "$word" =~ ^(LABEL|EXPOSE|ENV)$ ]]; then
      xargs -n 1 echo "$word" <<<"$rest"
    elif [[ "$word" = RUN && "$rest" =~ $apt ]]; then
      xargs -n 1 echo PACKAGE <<<"${BASH_REMATCH[1]}"
    elif [ "$word $rest" = "COPY --from=build /out/$1/ /usr/local/bin/" ]; then
      instructions | grep -o "install [^;]*/out/$1[^;]*" | grep -o "/target/[^ \"']*" | sed 's|.*/|FILE /usr/local/bin/|'
    else
      echo "$word $rest"
    fi
  done
}

# image_facts CONFIG ROOT
image_facts() {
  echo "FROM debian:$(os_release "$2" VERSION_ID)-slim"
  find "$2/usr/local" -type f -printf 'FILE /usr/local/%P\n'
  # Packages that are not part of every Debian system, and that no other package needs.
  dpkg-query --admindir="$2/var/lib/dpkg" -W -f '${Package} ${Priority} ${Depends} ${Pre-Depends}\n' | awk -F '[ ,:]+' '
    $2 != "required" && $1 != "apt" && $1 != "usr-is-merged" { added[$1] }
    { for (i = 3; i <= NF; i++) needed[$i] }
    END { for (name in added) if (!(name in needed)) print "PACKAGE", name }'
  jq -r '.config | to_entries[] | .key as $key | .value |
    if $key == "Labels" then to_entries[] | "LABEL \(.key)=\(.value)"
    elif $key == "ExposedPorts" then keys[] | "EXPOSE \(rtrimstr("/tcp"))"
    elif $key == "Env" then "ENV \(.[])"
    else "\($key | ascii_upcase) \(.)" end' "$1"
}

# compare_with_dockerfile TARGET CONFIG ROOT
compare_with_dockerfile() {
  local ignore=''
  if ! grep -q "^FROM rust:.*-$(os_release "$3" VERSION_CODENAME) " deploy/Dockerfile; then
    say "note: the image was built on another Debian release than the Dockerfile's. Not comparing Debian and RocksDB versions"
    ignore='s/(debian:|librocksdb)[0-9.]*/\1/'
  fi
  target_facts "$1" | sed -E "$ignore" | sort >"$WORK/Dockerfile"
  image_facts "$2" "$3" | sed -E "$ignore" | sort >"$WORK/archive"
  env -C "$WORK" diff -u Dockerfile archive >&2 ||
    die "the $1 image differs from deploy/Dockerfile. Change that file and deploy/package/build/images.sh together"
}
