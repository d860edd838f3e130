
# Finds the names that there are where a command takes some; fails if there are none.
function __shoal_has_names
    set -l words (commandline -opc)
    set -l cluster $words[1]
    set -e words[1]
    set -l option
    set -g __shoal_names
    while set -q words[1]
        set -l word $words[1]
        set -e words[1]
        # Options that stand before a command say which cluster is meant.
        if string match -q -- '-*' $word; or contains -- "$option" -H --host -c --context
            set cluster $cluster $word
            set option $word
            continue
        end
        set -l list
        switch $word
            case service job stack network secret config user cert node volume context image
                # The verb comes first.
                set -q words[1]; and not contains -- "$word $words[1]" 'image build' 'image import'
                or return 1
        end
        switch $word
            case service logs exec attach top stats port-forward events
                set list service ls --format '{{.Name}}'
            case job stack network secret config user
                set list $word ls --format '{{.Name}}'
            case node
                set list node ls --format '{{.Hostname}}'
            case volume context cert
                set list $word ls --quiet
            case image rmi save push tag history
                set list image ls --format '{{.Repository}}:{{.Tag}}'
            case start stop rm wait rename update
                set list ps --all --filter is-task=false --format '{{.Names}}'
            case inspect restart kill pause unpause port diff export commit
                set list ps --all --format '{{.Names}}'
            case container
                continue
            case '*'
                # As `run`, which would run what comes after it.
                return 1
        end
        set -g __shoal_names (command $cluster $list 2>/dev/null | string match -r '^[[:alnum:]_.][[:alnum:]_.:/@-]*$')
        break
    end
    set -q __shoal_names[1]
end
complete -c shoal -n __shoal_has_names -f -a '$__shoal_names'
