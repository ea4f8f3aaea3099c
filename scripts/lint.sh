#!/usr/bin/env bash
# lint.sh STAGE: the linters of the languages beside Rust, on all files that lint-exempt.txt doesn't list: ruff for Python, mypy for
# Python that is no test, gofmt and go vet (against the headers and libraries in STAGE), shellcheck. Generated files must be up to date.
. "$(dirname "$0")/strict.sh"
stage=$(realpath "$1")
cd "$(dirname "$0")/.."
python_tools=(ruff==0.17.8 mypy==2.5.0)

# Files that git tracks or would track, by pattern, without the exempt ones.
new_files() {
    git ls-files --cached --others --exclude-standard -- "$@" | { grep -vxFf scripts/lint-exempt.txt || true; } |
        while read -r file; do [ ! -f "$file" ] || echo "$file"; done
}

mapfile -t python < <(new_files '*.py')
mapfile -t python_source < <(new_files '*.py' | grep -vE '(^|/)((compat-)?tests/|test_[^/]*$|conftest\.py$)')
mapfile -t shell < <(new_files '*.sh' '.ci/*')
mapfile -t go_packages < <(new_files '*.go' | xargs -r dirname | sort -u)

if [ ${#python[@]} -gt 0 ]; then
    venv=${DAOS_CONSUMERS:-$HOME/.cache/daos-consumers}/linters
    if [ "$(cat "$venv/.packages" 2>/dev/null)" != "${python_tools[*]}" ]; then
        scripts/install.sh python3-venv
        python3 -m venv "$venv"
        "$venv/bin/pip" install --quiet --disable-pip-version-check "${python_tools[@]}"
        echo "${python_tools[*]}" >"$venv/.packages"
    fi
    "$venv/bin/ruff" check --quiet --no-cache "${python[@]}"
fi
for file in "${python_source[@]}"; do
    # One at a time: scripts in different directories may have the same name. Older files are imported, but not reported on.
    MYPYPATH=pydaos/src "$venv/bin/mypy" --no-error-summary --cache-dir target/mypy --disallow-untyped-defs \
        --follow-imports=silent --ignore-missing-imports "$file"
done
if [ ${#shell[@]} -gt 0 ]; then
    scripts/install.sh shellcheck
    shellcheck "${shell[@]}"
fi
for package in "${go_packages[@]}"; do
    scripts/install.sh golang-go
    unformatted=$(gofmt -l "$package")
    [ -z "$unformatted" ] || fail "not as gofmt writes them: $unformatted"
    # The management client has dependencies.
    [[ $package == */control/* ]] && go=$PWD/bindings/control/go.sh || go=go
    (cd "$package" && PKG_CONFIG_PATH=$stage/lib/pkgconfig LD_LIBRARY_PATH=$stage/lib "$go" vet .)
done
scripts/install.sh protobuf-compiler
bindings/control/generate.py --check
echo "lint: ${#python[@]} Python files (${#python_source[@]} typed), ${#shell[@]} shell scripts, ${#go_packages[@]} Go packages"
