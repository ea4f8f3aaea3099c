#!/usr/bin/env bash
# mirrors.sh: prints the places to try for files of Debian's archive, one on a line. They are DEBIAN_MIRROR if that is set; otherwise those
# that this host's apt uses for a Debian release, and then Debian's own.
. "$(dirname "$0")/strict.sh"

# apt itself reads its sources, in whatever files and format they are.
of_apt() {
    # shellcheck disable=SC2016 # apt expands them
    apt-get indextargets --no-release-info --format '$(RELEASE) $(COMPONENT) $(REPO_URI)' 2>/dev/null |
        sed -nE '/ cdrom:/d; s,^(bookworm|trixie|forky|sid|testing|(old)*stable|unstable) main (.*[^/])/*$,\3,p' || true
}

if [ -n "${DEBIAN_MIRROR:-}" ]; then
    tr -s ' ' '\n' <<<"$DEBIAN_MIRROR"
    exit
fi
# A release moves to the last when its Debian is no longer supported.
{ of_apt && printf '%s\n' http://deb.debian.org/debian http://archive.debian.org/debian; } | awk '!seen[$0]++'
