
# Prints the names that a command takes, given the program and the words before the name; fails where none are taken.
# For bash and zsh alike.
_shoal_names() {
    local program=$1 word option
    local -a list cluster
    shift
    [[ " $* " != *" image build "* && " $* " != *" image import "* ]] || return 1
    for word in "$@"; do
        # Options that stand before a command say which cluster is meant.
        if [[ $word == -* || $option == -[Hc] || $option == --host || $option == --context ]]; then
            cluster+=("$word")
            option=$word
            continue
        fi
        case "$word" in
            service|logs|exec|attach|top|stats|port-forward|events) list=(service ls --format '{{.Name}}') ;;
            job|stack|network|secret|config|user) list=("$word" ls --format '{{.Name}}') ;;
            node) list=(node ls --format '{{.Hostname}}') ;;
            volume|context|cert) list=("$word" ls --quiet) ;;
            image|rmi|save|push|tag|history) list=(image ls --format '{{.Repository}}:{{.Tag}}') ;;
            start|stop|rm|wait|rename|update) list=(ps --all --filter is-task=false --format '{{.Names}}') ;;
            inspect|restart|kill|pause|unpause|port|diff|export|commit) list=(ps --all --format '{{.Names}}') ;;
            container) continue ;;
            # As `run`, which would run what comes after it.
            *) return 1 ;;
        esac
        # Nodes name themselves, and a shell might take such a name for more than one, or for an option.
        "$program" "${cluster[@]}" "${list[@]}" 2>/dev/null | while read -r word; do
            [[ $word == -* || $word == *[^[:alnum:]_.:/@-]* ]] || printf '%s\n' "$word"
        done
        return 0
    done
    return 1
}
