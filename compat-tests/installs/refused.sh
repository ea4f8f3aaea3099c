#!/usr/bin/env bash
# refused.sh PATTERN COMMAND...: the command fails, and says something that matches.
. "$(dirname "$0")/../../scripts/strict.sh"
if said=$("${@:2}" 2>&1); then
    echo "${*:2} did not fail" >&2
    exit 1
fi
grep -qE "$1" <<<"$said" || { printf '%s did not say "%s", but:\n%s\n' "${*:2}" "$1" "$said" >&2; exit 1; }
