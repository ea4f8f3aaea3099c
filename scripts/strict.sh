# shellcheck shell=bash
# Sourced by scripts in place of `set -euo pipefail`, which alone ends a script without a word when the failing command prints nothing.
set -Eeuo pipefail

fail() { # fail MESSAGE...
    echo "${0##*/}: $*" >&2
    exit 1
}

report_failure() { # report_failure STATUS FILE LINE COMMAND
    # A subshell's failure is reported where it ends the script.
    if [ "$BASH_SUBSHELL" = 0 ] && [[ $- == *e* ]]; then
        echo "$2, line $3: status $1 from: ${4%%$'\n'*}" >&2
    fi
}
trap 'report_failure $? "${BASH_SOURCE[0]:-$0}" $LINENO "$BASH_COMMAND"' ERR
