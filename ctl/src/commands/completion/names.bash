# shellcheck shell=bash
_quoratectl() {
    local line="${COMP_LINE:0:COMP_POINT}" name
    local word="${line##* }"
    COMPREPLY=()
    while IFS= read -r name; do
        # bash replaces only what follows the last = or : of the word.
        COMPREPLY+=("${name#"${word%"$2"}"}")
    done < <("$1" names -- "$line" 2>/dev/null </dev/null)
    ((${#COMPREPLY[@]})) || _quoratectl_words "$@"
}
