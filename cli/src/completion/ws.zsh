_hanse_with_workspaces() {
    if [[ ${words[CURRENT-1]} == (ws|use|tree|-w) ]]; then
        compadd -S '' -- ${(f)"$(hanse ws complete -- "${words[CURRENT]}" 2>/dev/null)"} && return
    fi
    _hanse "$@"
}
compdef _hanse_with_workspaces hanse
