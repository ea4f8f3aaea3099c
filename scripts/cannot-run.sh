#!/bin/sh
# cannot-run.sh TEST REASON: says that a test can't run on this machine. Under CI=true that is a failure.
echo "NOT RUN: $1: $2" >&2
[ "${CI:-}" != true ] || { echo "Under CI=true every test has to run." >&2; exit 1; }
