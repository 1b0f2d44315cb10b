# Completes the command line of apus by its own help.
_apus() {
    local word="${COMP_WORDS[COMP_CWORD]}" command=("${COMP_WORDS[1]}") subcommands words
    subcommands="$(apus --help | awk -v first="${command[0]}" '$1 == first && $2 ~ /\|/ { printf "%s|", $2 }')"
    if ((COMP_CWORD == 1)); then
        words="$(apus --help | sed -n 's/^  \([a-z][a-z]*\) .*/\1/p')"
    elif ((COMP_CWORD == 2)) && [[ -n "$subcommands" ]]; then
        words="${subcommands//|/ }"
    elif [[ "$word" == -* ]]; then
        [[ -n "$subcommands" ]] && command+=("${COMP_WORDS[2]}")
        words="$(apus "${command[@]}" --help 2>/dev/null | grep -o -e '--[a-z][a-z-]*' | sort -u)"
    fi
    # shellcheck disable=SC2207
    COMPREPLY=($(compgen -W "$words" -- "$word"))
}
complete -o default -F _apus apus
