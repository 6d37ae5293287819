_hanse_with_names() {
    local name
    COMPREPLY=()
    while read -r name; do
        # bash replaces what follows the last colon.
        [[ $COMP_WORDBREAKS == *:* ]] && name=${name##*:}
        COMPREPLY+=("$name")
    done < <(hanse complete -- "${COMP_LINE:0:COMP_POINT}" 2>/dev/null)
    if ((${#COMPREPLY[@]})); then compopt -o nospace 2>/dev/null || true; else _hanse "$@"; fi
}
complete -F _hanse_with_names -o bashdefault -o default hanse
