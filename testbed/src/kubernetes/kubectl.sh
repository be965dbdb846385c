#!/bin/bash
# Passes arguments and input to the test (kubectl.rs). The answer is a line with the error, if any, and the output.
set -eu
PATH=/usr/bin:/bin
exec 3<>/dev/tcp/127.0.0.1/@PORT@
{
  printf '%s\0' "$#" "$@"
  # Any other input belongs to the caller, such as the rest of a script.
  [[ " $* " != *" -f - "* ]] || cat
  printf '\0'
} >&3
read -r error <&3
[ -z "$error" ] || { echo "$error" >&2; exit 1; }
exec cat <&3
