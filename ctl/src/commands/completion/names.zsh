_quoratectl() {
    local -a names
    names=(${(f)"$($words[1] names -- "${words[1,CURRENT]}" 2>/dev/null </dev/null)"})
    compadd -a names || _quoratectl_words "$@"
}
