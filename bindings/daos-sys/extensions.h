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
/** Mode of both: reads give what is left of lost data, in the place of -DER_DATA_LOSS. */
#define DAOS_OO_SALVAGE 0x10000000U
/** Flag of daos_tx_open(): at the first try, reads don't wait for each other's epoch; the commit checks them. */
#define DAOS_TF_READS_APART 0x100000000ULL
/** Flag of daos_tx_open(): the files that it writes have never been written. The commit may answer -DER_UPDATE_AGAIN. */
#define DAOS_TF_NEW_FILES 0x200000000ULL
/** Flag of daos_tx_open(): it is no removal, even if it punches something, so quotas apply. */
#define DAOS_TF_ADDS 0x400000000ULL

/** Has ev_error of an event become a positive errno value. */
void
daos_event_errno_rc(daos_event_t *ev);

/**
 * Sets the last step of the event's next operation, or clears it with NULL. It runs before all completion callbacks, and
 * returns 0 or an errno value. Fails if the event cannot be launched.
 */
int
daos_event_set_finisher(daos_event_t *ev, daos_event_comp_cb_t cb, void *arg);

/** Launches and completes an event for work that is done already. */
int
daos_event_succeed(daos_event_t *ev);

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

/** Has the blocking calls of all threads share so many endpoints, instead of having one each. Once, after daos_init(). */
int
daos_share_endpoints(uint32_t count);

/** Has this process's pool connections stay open when the agent stops. Before the first connect. */
int
daos_outlast_agent(void);

/**
 * Has a function decide how long this thread's further calls wait through an outage; they also open evicted handles again. It is called
 * on any thread, and must not call the library. With is_evicted, the time is that since the eviction. NULL restores the timeouts.
 */
int
daos_set_waiter(bool (*keeps_waiting)(uint64_t argument, uint64_t waited_ms, bool is_evicted), uint64_t argument);

/** Has a handle cache directory entries, sizes and times under leases. */
int
daos_cont_begin_cache(daos_handle_t coh);

/** Ends daos_cont_serve_recalls() and daos_cont_next_due(). */
int
daos_cont_end_cache(daos_handle_t coh);

/** Answers recalls until the cache ends, and then releases all leases. */
int
daos_cont_serve_recalls(daos_handle_t coh, daos_event_t *ev);

/** Reads a cached entry, which no other client changes for a moment. `bytes` is 0 if there is none, and -1 if it isn't cached. */
int
daos_cont_promise_inode(daos_handle_t coh, daos_obj_id_t directory, const daos_key_t *name, d_sg_list_t *inode, int *bytes);

/** The same of a size and time, until this handle changes the file. `generation` is 0 if they aren't cached. */
int
daos_cont_promise_stat(daos_handle_t coh, daos_obj_id_t oid, daos_size_t chunk_size, daos_array_stbuf_t *stbuf,
		       daos_size_t *stored, uint64_t *generation);

/** The generation alone, of a file whose size was just asked for. It is also known while the handle writes. 0: no lease. */
int
daos_array_generation(daos_handle_t oh, uint64_t *generation);

/**
 * Has the leader of the lock table in an object apply a request. Both encodings are private to libdfs. size tells the room at reply, and
 * then its length: 0 if the leader can't, and nothing has happened.
 */
int
daos_obj_change_locks(daos_handle_t oh, const d_iov_t *request, uint8_t *reply, size_t *size);

/**
 * Has files stay readable at the epoch before their punch, and no longer the others of the last call. It holds for a minute, and should be
 * repeated every 4 seconds. Calls on one handle must not overlap.
 */
int
daos_cont_claim_files(daos_handle_t coh, size_t nr, const daos_obj_id_t *files);

/** Has the cache hold entries of a directory. */
int
daos_obj_prefetch_entries(daos_handle_t oh, uint32_t nr, const daos_key_t *names);

/** Whether writes to a dkey may be held back until daos_cont_next_due() names the object. */
int
daos_cont_hold_exclusively(daos_handle_t coh, daos_obj_id_t oid, const daos_key_t *dkey, bool *is_held);

/** Waits until the writes that are held back of an object have to be sent. */
int
daos_cont_next_due(daos_handle_t coh, daos_obj_id_t *oid, daos_event_t *ev);

/** Says that they have been sent. */
int
daos_cont_return_due(daos_handle_t coh, daos_obj_id_t oid);

/** Tells the cache that a file is empty: its ID is new. */
int
daos_cont_note_new_file(daos_handle_t coh, daos_obj_id_t oid);

/** Whether the files of a container can have heads. */
int
daos_cont_has_heads(daos_handle_t coh, bool *has_heads);

/** Reads the inode of a directory entry, and the stat of its file if the same RPC tells that. */
int
daos_obj_fetch_entry(daos_handle_t oh, const daos_key_t *dkey, const daos_key_t *akey, d_sg_list_t *inode, bool *has_stat,
		     daos_array_stbuf_t *stbuf, daos_size_t *stored);

/** daos_array_stat_stored() of several arrays, in few RPCs. */
int
daos_array_stat_each(daos_handle_t th, uint32_t nr, const daos_handle_t *ohs, daos_array_stbuf_t *stbufs, daos_size_t *stored);

/** Appends to a file by one update, or fails with -DER_NEED_TX. */
int
daos_array_try_append(daos_handle_t oh, d_sg_list_t *sgl, daos_size_t *offset);

/** Has a transaction that presumes and punches a directory entry also punch the head of its file. */
int
daos_tx_unlink(daos_handle_t th, const d_iov_t *mask, uint32_t nr, const daos_obj_id_t *except);

/** A container's quota (0: none) and, if it has one, its usage. Each is two numbers: bytes and objects.
 *  Where `limit` is NULL, the usage is counted in any case. */
int
daos_cont_usage(daos_handle_t coh, uint64_t *used, uint64_t *limit, daos_event_t *ev);

/** Calls visit for each object of a snapshot, at least once. Unlike an object ID table, this stores nothing. */
int
daos_cont_scan_objects(daos_handle_t coh, daos_epoch_t epoch, void (*visit)(daos_obj_id_t oid, void *arg), void *arg);

/** Wraps the data key of an encrypted container with the agent's newest master key. */
int
daos_cont_rekey(daos_handle_t coh, daos_event_t *ev);

/** The epoch of a container's newest loss record (0: none), and whether a recovery is about to add one. */
int
daos_cont_losses(daos_handle_t coh, daos_epoch_t *epoch, bool *pending);

/** Has what is left of lost data be read from now on: of one object, or for NULL of the whole container. */
int
daos_cont_forget_losses(daos_handle_t coh, const daos_obj_id_t *oid);

/** Whether a file is in its head while its body has data too, which only a handle with DAOS_OO_SALVAGE reads. */
int
daos_file_is_split(daos_handle_t coh, daos_obj_id_t oid, bool *is_split);

/**
 * As daos_cont_scan_objects(), page by page. A page also has files for which daos_file_is_split() gives true or fails, among those
 * that have data outside of their heads. If visit returns false, the scan ends with -DER_CANCELED.
 */
int
daos_cont_scan_files(daos_handle_t coh, daos_epoch_t epoch,
		     bool (*visit)(const daos_obj_id_t *objects, size_t objects_nr, const daos_obj_id_t *split, size_t split_nr,
				   void *arg),
		     void *arg);

/** Drops that data, and keeps what others read of the file. It needs a handle that is open exclusively. */
int
daos_file_mend_split(daos_handle_t coh, daos_obj_id_t oid);

/** The version of the pool map with which a rebuild last began or ended, as far as this process knows; sends nothing. */
int
daos_cont_rebuild_version(daos_handle_t coh, uint32_t *version);

/** Sends nr messages to a context of a rank, and measures each. */
int
daos_mgmt_ping(d_rank_t rank, uint32_t context, daos_size_t size, uint32_t nr, uint32_t in_flight, uint64_t *nanoseconds);

/** Room for any resume token, with its NUL. */
#define DAOS_STREAM_TOKEN_LEN 32768

/** Where a backup stream goes or comes from. */
struct daos_stream_io {
	/** A blocking file descriptor; it stays open. */
	int fd;
	/** Called after each frame, unless it is NULL. */
	void (*progress)(uint64_t objects, uint64_t objects_total, uint64_t bytes, void *arg);
	void *arg;
};

/** What daos_cont_send() sends. A snapshot is given by its name, or by its epoch if that is NULL. */
struct daos_send_args {
	struct daos_stream_io io;
	const char           *name;
	daos_epoch_t          epoch;
	/** NULL and 0 for a whole stream. */
	const char           *base_name;
	daos_epoch_t          base_epoch;
	/** Unless it is NULL, it says what to send, in the place of all other fields but io. */
	const char           *token;
	/** The file, open for reading too, has the beginning of this stream. */
	bool                  append;
};

/** How daos_cont_receive() receives. */
struct daos_receive_args {
	struct daos_stream_io io;
	/** Properties in the place of the stream's, or NULL. */
	daos_prop_t          *props;
	/** Bytes of the stream between the checkpoints of a resumable receive. */
	uint64_t              checkpoint_bytes;
	/** Discards what the container has after the stream's base. */
	bool                  rollback;
	/** Keeps what has arrived after a failure. */
	bool                  resumable;
};

/** A complete stream: the container of this side, the snapshot in it, and the stream's size. */
struct daos_stream_info {
	uuid_t       cont;
	daos_epoch_t epoch;
	uint64_t     objects;
	uint64_t     bytes;
	char         name[DAOS_SNAPSHOT_MAX_LEN];
};

/** Writes the backup stream of a snapshot of a container. This and the next three leave a reason for every failure. */
int
daos_cont_send(daos_handle_t poh, const char *cont, const struct daos_send_args *args, struct daos_stream_info *info);

/** Reads a backup stream into a new container, or into the one that has its base. */
int
daos_cont_receive(daos_handle_t poh, const char *cont, const struct daos_receive_args *args, struct daos_stream_info *info);

/** Tells the token by which a sender resumes an unfinished receive. */
int
daos_cont_receive_token(daos_handle_t poh, const char *cont, char *token, size_t size);

/** Takes back an unfinished receive. */
int
daos_cont_receive_abort(daos_handle_t poh, const char *cont);

/**
 * The reason for the last failure of this thread, if that was answered with rc (-DER_xxx, or an errno value of libdfs); else NULL. It
 * is told once, and the text lasts until the next call of this function.
 */
const char *
daos_failure_reason(int rc);

/** Notes and logs why a function of libdfs fails with an errno value. */
void
daos_failure_note(int rc, const char *reason);

/**
 * The cause of the failure that daos_failure_reason(rc) would tell of, so ask for it first. 1: a container's quota; -DER_xxx: the error
 * that led to it; 0: none. Later versions may have more.
 */
int
daos_failure_cause(int rc);

/** Adds the cause to what daos_failure_note() has noted. */
void
daos_failure_note_cause(int cause);

/**
 * Says whether this thread shows daos_failure_reason() to the user. While it does, its failures are logged only if D_LOG_MASK or
 * D_LOG_FILE is set.
 */
void
daos_failure_set_reported(bool is_reported);

/** Asks whether a pool has its metadata on SSD. Servers up to release 0.3 say that it hasn't. */
int
daos_pool_has_md_on_ssd(daos_handle_t poh, bool *has_md_on_ssd);

/** Asks how many of a pool's disabled targets are on retired ranks. Servers up to release 0.3 know of none. */
int
daos_pool_retired_targets(daos_handle_t poh, uint32_t *count);

/** Checks the values, redundancy and cipher of these properties as daos_cont_create() would, and creates nothing. */
int
daos_cont_check_props(daos_handle_t poh, daos_prop_t *cont_prop);

#endif
