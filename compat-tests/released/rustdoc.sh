#!/bin/sh
# rustdoc with JSON output on a stable toolchain. Given to cargo itself, RUSTC_BOOTSTRAP would rebuild dependencies.
RUSTC_BOOTSTRAP=1 exec rustdoc -Z unstable-options --output-format json "$@"
