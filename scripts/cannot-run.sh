#!/bin/sh
# cannot-run.sh TEST REASON: says that a test can't run on this machine. Under CI=true that is a failure.
# Also to a file, which steps.py shows and counts, or to NOT_RUN_FILE: nextest hides the output of a test that passes.
target=$(dirname "$0")/../target
mkdir -p "$target"
echo "NOT RUN: $1: $2" | tee -a "${NOT_RUN_FILE:-$target/not-run.txt}" >&2
[ "${CI:-}" != true ] || { echo "Under CI=true every test has to run." >&2; exit 1; }
