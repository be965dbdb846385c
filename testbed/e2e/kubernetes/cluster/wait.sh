# Waiting and failing, for the cluster and its tests.

fail() {
  echo "$*" >&2
  exit 1
}

# within SECONDS COMMAND...: repeats the command until it succeeds. Fails with its last output.
# `set -e` has no effect inside the command, so a function must join its steps with `&&`.
within() {
  local deadline=$((SECONDS + $1)) output
  until output=$("${@:2}" 2>&1); do
    ((SECONDS < deadline)) || fail "Did not succeed within $1 s: ${*:2}"$'\n'"$output"
    sleep 1
  done
}

# prints TEXT COMMAND...: fails unless the command succeeds and prints exactly this text.
prints() {
  local output
  output=$("${@:2}") || fail "Failed: ${*:2}"
  [[ $output == "$1" ]] || fail "Expected '$1' but got '$output' from: ${*:2}"
}
