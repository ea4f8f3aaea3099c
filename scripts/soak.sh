#!/usr/bin/env bash
# soak.sh COMMAND...: runs the tests of `make test` so that the randomised ones have fresh seeds, and many times their length.
# About three hours, if they are optimised. SOAK_DIVISOR=100 makes each a hundredth as long. docs/contributing.md says what the variables mean.
. "$(dirname "$0")/strict.sh"
unset PROPTEST_RNG_SEED
export FRESH_SEEDS=1

for setting in VOS_STEPS=10000000 VOS_HISTORY_STEPS=300000 VOS_CRASH_POINTS=12000 VOS_SOAK_STEPS=50000000 VOS_FLIPS=50000 TSE_ROUNDS=1000000 \
    JOURNAL_CRASHES=100000 BLOB_STEPS=40000 DAOS_ENGINE_KILLS=500 DAOS_KILLS=5000 DAOS_THREAD_SECONDS=100 DAOS_TX_SECONDS=600 \
    DAOS_DEATHS=1000 DAOS_LEADER_KILLS=50 STEPS=20000 MOUNT_SECONDS=120; do
    length=$((${setting#*=} / ${SOAK_DIVISOR:-1}))
    export "${setting%=*}=$((length > 1 ? length : 2))"
done
exec "$@"
