
function __quoratectl_has_names
    set -l line (commandline -cp | string join ' ')
    set -g __quoratectl_names (quoratectl names -- "$line" 2>/dev/null </dev/null | string replace -r '^--\w+=' '')
    set -q __quoratectl_names[1]
end
complete -c quoratectl -n __quoratectl_has_names -f -a '$__quoratectl_names'
complete -c quoratectl -n __quoratectl_has_names -l pool -l node -l space -x -a '$__quoratectl_names'
