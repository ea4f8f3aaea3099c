#!/usr/bin/env bash
# repository.sh: checks the hosted workflow, the licences, bans and sources of dependencies, and the book, which it builds in target/book.
. "$(dirname "$0")/strict.sh"
cd "$(dirname "$0")/.."
command -v micromamba >/dev/null || exec scripts/cannot-run.sh "actionlint, cargo-deny and mdbook" "they are installed by micromamba"
tools=${DAOS_CONSUMERS:-$HOME/.cache/daos-consumers}/repository-tools
scripts/conda.sh "$tools" actionlint=1.7.12 cargo-deny=0.19.0 mdbook=0.5.2

"$tools/bin/actionlint" .github/workflows/*.yml
"$tools/bin/cargo-deny" --locked check --hide-inclusion-graph licenses bans sources
scripts/plot.py --check
# A missing include or an unclosed tag is only logged.
if ! said=$(MDBOOK_LOG=warn "$tools/bin/mdbook" build docs 2>&1) || [ -n "$said" ]; then
    echo "$said" >&2
    exit 1
fi
python3 scripts/links.py target/book
