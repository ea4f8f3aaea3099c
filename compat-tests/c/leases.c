/* leases.c: the extensions of libdaos by which dfuse caches under leases, beside a second handle of the container.
 *
 * DAOS_POOL names a pool. Exits 0 when all held; says what didn't.
 */
#include <daos.h>
#include <daos_fs.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "../../bindings/daos-sys/extensions.h"
#include "../check.h"

/* On a busy machine a lease may expire before it is looked at, so each check that needs one has several tries. */
enum { CHUNK = 1 << 20, INODE_BYTES = 88, TRIES = 100, PAUSE_US = 100000 };

static daos_handle_t cont, directory, queue;
static daos_obj_id_t directory_id, file_id;
static d_iov_t       names[] = {{"file", 4, 4}, {"missing", 7, 7}};

/* The length of a promised inode, or -1. */
static int
promised(d_iov_t *name)
{
	char        inode[INODE_BYTES];
	d_iov_t     iov = {inode, INODE_BYTES, INODE_BYTES};
	d_sg_list_t sgl = {.sg_nr = 1, .sg_iovs = &iov};
	int         bytes;

	OK(daos_cont_promise_inode(cont, directory_id, name, &sgl, &bytes));
	return bytes;
}

/* The promised size of a file, or -1. */
static long
promised_size(daos_obj_id_t oid)
{
	daos_array_stbuf_t stbuf;
	daos_size_t        stored;
	uint64_t           generation;

	OK(daos_cont_promise_stat(cont, oid, CHUNK, &stbuf, &stored, &generation));
	return generation == 0 ? -1 : (long)stbuf.st_size;
}

/* The generation of the file's lease, or 0. */
static uint64_t
generation_of_file(void)
{
	daos_handle_t array;
	uint64_t      generation;

	OK(daos_array_open_with_attr(cont, file_id, DAOS_TX_NONE, DAOS_OO_RO, 1, CHUNK, &array, NULL));
	OK(daos_array_generation(array, &generation));
	OK(daos_array_close(array, NULL));
	return generation;
}

/* Whether both names and the file's size get into the cache, and so does a new file beside them. */
static bool
is_cached(long size)
{
	daos_obj_id_t unused = {file_id.lo + 1000, file_id.hi};

	for (int try = 0; try < TRIES; try++, usleep(PAUSE_US)) {
		OK(daos_obj_prefetch_entries(directory, 2, names));
		OK(daos_cont_note_new_file(cont, unused));
		if (promised(&names[0]) == INODE_BYTES && promised(&names[1]) == 0 && promised_size(file_id) == size &&
		    promised_size(unused) == 0 && generation_of_file() != 0)
			return true;
	}
	return false;
}

static void
wait_for(daos_event_t *event)
{
	bool is_done;

	OK(daos_event_test(event, DAOS_EQ_WAIT, &is_done));
	OK(event->ev_error);
}

/* An exclusive lease becomes due by itself. */
static void
hold_and_return(void)
{
	uint64_t      first_chunk = 1;
	d_iov_t       dkey        = {&first_chunk, 8, 8};
	daos_obj_id_t due;
	bool          is_held = false;

	for (int try = 0; try < TRIES && !is_held; try++, usleep(PAUSE_US))
		OK(daos_cont_hold_exclusively(cont, file_id, &dkey, &is_held));
	CHECK_RC(is_held, true);
	OK(daos_cont_next_due(cont, &due, NULL));
	CHECK_RC(due.lo == file_id.lo && due.hi == file_id.hi, true);
	OK(daos_cont_return_due(cont, due));
}

int
main(void)
{
	daos_handle_t pool, other;
	daos_event_t  serving;
	dfs_t        *dfs;
	dfs_obj_t    *dir, *file;

	OK(daos_init());
	OK(daos_pool_connect(getenv("DAOS_POOL"), NULL, DAOS_PC_RW, &pool, NULL, NULL));
	OK(dfs_cont_create_with_label(pool, "leases", NULL, NULL, &other, &dfs));
	OK(dfs_open(dfs, NULL, "dir", S_IFDIR | 0755, O_CREAT | O_RDWR, 0, 0, NULL, &dir));
	OK(dfs_open(dfs, dir, "file", S_IFREG | 0644, O_CREAT | O_RDWR, 0, CHUNK, NULL, &file));
	OK(dfs_obj2id(dir, &directory_id));
	OK(dfs_obj2id(file, &file_id));

	OK(daos_cont_open(pool, "leases", DAOS_COO_RW, &cont, NULL, NULL));
	OK(daos_obj_open(cont, directory_id, DAOS_OO_RW, &directory, NULL));
	CHECK_RC(daos_cont_return_due(cont, file_id), -DER_NOTSUPPORTED);
	OK(daos_cont_begin_cache(cont));
	CHECK_RC(promised(&names[0]), -1);
	hold_and_return();
	CHECK_RC(is_cached(0), true);

	/* Nobody answers recalls yet, so the write waits until the lease has expired. */
	OK(dfs_punch(dfs, file, 7, DFS_MAX_FSIZE));
	CHECK_RC(promised_size(file_id), -1);
	CHECK_RC(generation_of_file(), 0);

	OK(daos_eq_create(&queue));
	OK(daos_event_init(&serving, queue, NULL));
	OK(daos_cont_serve_recalls(cont, &serving));
	OK(daos_cont_end_cache(cont));
	wait_for(&serving);
	CHECK_RC(promised(&names[0]), -1);
	OK(dfs_release(file));
	OK(dfs_release(dir));
	OK(dfs_umount(dfs));
	return daos_cont_destroy(pool, "leases", 1, NULL) != 0;
}
