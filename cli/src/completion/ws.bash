_hanse_with_workspaces() {
    local line=${COMP_LINE:0:COMP_POINT} name
    local word=${line##* }
    COMPREPLY=()
    if [[ $line =~ \ (ws|use|tree|-w)\ +[^\ ]*$ && $word != -* ]]; then
        while read -r name; do
            # bash replaces what follows the last colon.
            [[ $COMP_WORDBREAKS == *:* ]] && name=${name##*:}
            COMPREPLY+=("$name")
        done < <(hanse ws complete -- "$word" 2>/dev/null)
    fi
    if ((${#COMPREPLY[@]})); then compopt -o nospace 2>/dev/null || true; else _hanse "$@"; fi
}
complete -F _hanse_with_workspaces -o bashdefault -o default hanse
