#!/usr/bin/env bash
# upgrade.sh STAGE: a rolling upgrade to STAGE by the commands of the manual, from release FROM (0.3). OLD_STAGE names a build of that.
. "$(dirname "$0")/../../scripts/strict.sh"
top=$(realpath "$(dirname "$0")/../..")
OLD_STAGE=$(realpath "${OLD_STAGE:-$("$top/scripts/old-release.sh" "${FROM:-0.3}")}")
"$top/scripts/install.sh" jq
OLD_STAGE=$OLD_STAGE PAGE="$top/docs/upgrading.md" DRILLS_FILE=upgrade.py exec "$top/compat-tests/drills/run.sh" "$1"
