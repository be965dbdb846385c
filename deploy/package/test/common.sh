# shellcheck shell=bash
# Helpers of the tests.
# shellcheck source=deploy/package/common.sh
. "$(dirname "${BASH_SOURCE[0]}")/../common.sh"
. deploy/package/debian-root.sh

# Every command of a test is an assertion, so name the lines that led to the one that fails.
set -E
trap 'say "failed at ${BASH_SOURCE[0]}:$LINENO${FUNCNAME:+, called from ${BASH_SOURCE[-1]}:${BASH_LINENO[-2]}}"' ERR

# Checks the output of a command: expect WHAT OUTPUT COMMAND...
expect() {
  local output
  output="$("${@:3}")"
  [ "$output" = "$2" ] || die "$1: expected '$2', but got '$output'"
}

# Repeats a command until it succeeds, for at most a minute.
eventually() {
  local deadline=$((SECONDS + 60)) output
  until output="$("$@" 2>&1)"; do
    ((SECONDS < deadline)) || die "'$*' still fails after a minute: $output"
    sleep 0.1
  done
}

# Runs a script without a network. Its processes and mounts end with it.
isolated() {
  # shellcheck disable=SC2016
  timeout --foreground --signal=KILL 600 unshare --net --pid --mount-proc --fork --kill-child \
    sh -c 'mount -t tmpfs -o mode=755 run /run && exec bash "$@"' sh "$@" </dev/null
}

# Prints the block of commands that follows the comment with this name in the manual.
manual() {
  sed -n "/^<!-- package test: $1 -->/,/^\`\`\`\$/p" docs/operate/packages.md | sed '1,2d;$d' | grep . ||
    die "docs/operate/packages.md has no block '$1'"
}
