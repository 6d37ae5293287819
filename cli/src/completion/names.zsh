_hanse_with_names() {
    compadd -S '' -- ${(f)"$(hanse complete -- "${(j: :)words[1,CURRENT]}" 2>/dev/null)"} || _hanse "$@"
}
compdef _hanse_with_names hanse
