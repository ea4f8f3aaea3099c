/*
 * What libdaos exports beside upstream's API, for libdfs and the tools. This header isn't installed, and programs must not rely on it.
 */
#ifndef DAOS_EXTENSIONS_H
#define DAOS_EXTENSIONS_H

#include <daos.h>

/** Mode of daos_obj_open(): dkeys are listed ahead of the calls that ask for them. */
#define DAOS_OO_LIST_AHEAD 0x80000000U
/** Mode of daos_obj_open(): daos_obj_query_max_epoch() also tells when a dkey last came or went. */
#define DAOS_OO_KEYS_EPOCH 0x40000000U
/** Mode of daos_array_open_with_attr(): once the array is punched, nothing more is written to it. */
#define DAOS_OO_NEVER_PUNCHED 0x20000000U
/** Flag of daos_tx_open(): at the first try, reads don't wait for each other's epoch; the commit checks them. */
#define DAOS_TF_READS_APART 0x100000000ULL

/** Has ev_error of an event become a positive errno value. */
void
daos_event_errno_rc(daos_event_t *ev);

/** Makes an event for one call on the calling thread's own context. */
int
daos_beside_begin(daos_event_t *ev);

/** Waits for that call, if it was launched, and returns its result. */
int
daos_beside_end(daos_event_t *ev);

/** daos_array_stat() that also counts the cells that hold data. */
int
daos_array_stat_stored(daos_handle_t oh, daos_handle_t th, daos_array_stbuf_t *stbuf, daos_size_t *stored, daos_event_t *ev);

/** Finds the first cell at or after an index that holds data, or that doesn't. */
int
daos_array_seek(daos_handle_t oh, daos_handle_t th, daos_size_t index, bool hole, daos_size_t *found, daos_event_t *ev);

/** Has the commit check a precondition on what a dkey holds, in the place of a read. */
int
daos_tx_presume(daos_handle_t th, daos_handle_t oh, const daos_key_t *dkey, const daos_key_t *akey, const d_iov_t *bytes, bool alone);

/** Copies what a refused commit has found in the place of such a precondition. */
int
daos_tx_found(daos_handle_t th, daos_handle_t oh, const daos_key_t *dkey, uint8_t *bytes, size_t len);

/** Wraps the data key of an encrypted container with the agent's newest master key. */
int
daos_cont_rekey(daos_handle_t coh, daos_event_t *ev);

/** Sends nr messages to a context of a rank, and measures each. */
int
daos_mgmt_ping(d_rank_t rank, uint32_t context, daos_size_t size, uint32_t nr, uint32_t in_flight, uint64_t *nanoseconds);

/**
 * The reason for the last failure of this thread, if that was answered with rc (-DER_xxx, or an errno value of libdfs); else NULL. It
 * is told once, and the text lasts until the next call of this function.
 */
const char *
daos_failure_reason(int rc);

/** Notes and logs why a function of libdfs fails with an errno value. */
void
daos_failure_note(int rc, const char *reason);

#endif
