#!/usr/bin/env bash
# make-install.sh STAGE: what `make install` keeps and refuses, its units, and the licences of crates. life.sh has systemd start such units.
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1")
cd "$(dirname "$0")/../.."
# shellcheck source=/dev/null
. compat-tests/installs/tree.sh
refused=compat-tests/installs/refused.sh
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Each crate stands above the terms of a licence, also one that is published without them.
packaging/licences.sh "$work/licences"
python3 - "$work/licences/COPYING.crates" <<'END'
import re, sys

named, licensed = set(), set()
for section in open(sys.argv[1], encoding="utf-8").read().split("=" * 80 + "\n")[1:]:
    crates, _, text = section.partition("\n\n")
    named.update(crates.splitlines())
    if re.search("warrant", text, re.IGNORECASE):
        licensed.update(crates.splitlines())
assert any(crate.startswith("openraft ") for crate in named)
assert named == licensed, f"without the text of a licence: {named - licensed}"
END
for licence in $(grep -E '^allow = |"foca"' deny.toml | sed 's/.*allow = //' | tr -d '][",}'); do
    grep -qE "^License:.* $licence( |$)" packaging/daos.spec || fail "the License of packaging/daos.spec lacks $licence"
done

copy_packaging "$work/tree"
add_build "$work/tree" "$stage" "$work/licences"
unset CARGO_TARGET_DIR LD_LIBRARY_PATH PREFIX LIBDIR SYSCONFDIR
install=("$work/tree/packaging/install.sh" debug)

# A strict umask, and libraries elsewhere than in lib.
export DESTDIR=$work/site
(umask 077 && PREFIX=/opt/daos/ LIBDIR=lib64 "${install[@]}")
[ -z "$(find "$DESTDIR" ! -perm -o+r)" ]
for daemon in daos_server daos_agent daos_s3; do
    grep -qx "ExecStart=/opt/daos/bin/$daemon start" "$DESTDIR/opt/daos/lib/systemd/system/$daemon.service"
    "$DESTDIR/opt/daos/bin/$daemon" --help >/dev/null
done
if grep -r /usr/bin "$DESTDIR/opt/daos/lib/systemd"; then fail "a unit starts a program of another installation"; fi

# A second installation keeps contents, modes and links of the configuration, and replaces programs.
configuration() { find "$DESTDIR/etc" -printf '%p %m %s %l\n' | sort; }
echo "# ours" | tee -a "$DESTDIR"/etc/{daos/*.yml,logrotate.d/*} >"$DESTDIR/opt/daos/bin/dmg"
ln -sf "$work/not-mounted" "$DESTDIR/etc/daos/daos_agent.yml"
chmod 750 "$DESTDIR/etc/daos/certs"
before=$(configuration)
PREFIX=/opt/daos LIBDIR=lib64 "${install[@]}" >"$work/said"
diff <(echo "$before") <(configuration)
grep -q "^kept .*/daos_server.yml" "$work/said"
cmp "$DESTDIR/opt/daos/bin/dmg" "$work/tree/target/debug/dmg"

export DESTDIR=$work/upstream
for file in bin/daos_server lib64/libdaos.so.2; do
    install -D /dev/null "$DESTDIR/usr/$file"
    PREFIX=/usr $refused "upstream's DAOS .* would be replaced" "${install[@]}"
    $refused "upstream's DAOS .* would take its place" "${install[@]}"
    PREFIX=/opt/daos packaging/destination.sh
    [ "$(find "$DESTDIR" -type f)" = "$DESTDIR/usr/$file" ]
    rm -r "$DESTDIR"
done
PREFIX=/opt/a:b $refused "colon" "${install[@]}"
DESTDIR=$work/said $refused "choose another PREFIX" "${install[@]}"
echo "make install: passed"
