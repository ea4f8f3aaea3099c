/* small_files.c: the extensions of libdaos that libdfs has for small files, and a rollback of a file that has left its head.
 *
 * DAOS_POOL names a pool. Exits 0 when all held; says what didn't.
 */
#include <daos.h>
#include <daos_fs.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>

#include "../../bindings/daos-sys/extensions.h"
#include "../check.h"

enum { BYTES = 100, CHUNK = 1 << 20, FAR = 9 * CHUNK, INODE_START = 20 };

static char          data[BYTES], zeros[INODE_START];
static d_iov_t       iov = {data, BYTES, BYTES}, akey = {"DFS_INODE", 9, 9}, any = {zeros, INODE_START, INODE_START};
static d_sg_list_t   sgl = {.sg_nr = 1, .sg_iovs = &iov};
static daos_handle_t cont, directory;
static dfs_t        *dfs;
static dfs_obj_t    *dir;

struct file {
	d_iov_t       name;
	dfs_obj_t    *node;
	daos_obj_id_t oid;
	daos_handle_t array;
};

static struct file
make(char *name, daos_off_t offset)
{
	struct file file = {{name, strlen(name), strlen(name)}};

	OK(dfs_open(dfs, dir, name, S_IFREG | 0644, O_CREAT | O_RDWR, 0, CHUNK, NULL, &file.node));
	OK(dfs_write(dfs, file.node, &sgl, offset, NULL));
	OK(dfs_obj2id(file.node, &file.oid));
	OK(daos_array_open_with_attr(cont, file.oid, DAOS_TX_NONE, DAOS_OO_RW | DAOS_OO_NEVER_PUNCHED, 1, CHUNK, &file.array, NULL));
	return file;
}

static void
release(struct file *file)
{
	OK(daos_array_close(file->array, NULL));
	OK(dfs_release(file->node));
}

/* The size that comes with a file's entry; -1 if none does; or an error. */
static long
size_with_entry(struct file *file)
{
	char               inode[INODE_START];
	d_sg_list_t        memory = {.sg_nr = 1, .sg_iovs = &(d_iov_t){inode, INODE_START, INODE_START}};
	daos_array_stbuf_t stat;
	daos_size_t        stored;
	bool               has_stat;
	int                rc = daos_obj_fetch_entry(directory, &file->name, &akey, &memory, &has_stat, &stat, &stored);

	return rc != 0 ? rc : has_stat ? (long)stat.st_size : -1;
}

static int
unlink_unseen(struct file *file, bool is_spared)
{
	daos_handle_t tx;
	int           rc;

	OK(daos_tx_open(cont, &tx, 0, NULL));
	OK(daos_tx_presume(tx, directory, &file->name, &akey, &any, false));
	OK(daos_obj_punch_dkeys(directory, tx, 0, 1, &file->name, NULL));
	OK(daos_tx_unlink(tx, &any, is_spared, &file->oid));
	rc = daos_tx_commit(tx, NULL);
	OK(daos_tx_close(tx, NULL));
	return rc;
}

static void
shortcuts(void)
{
	struct file        small = make("small", 0), large = make("large", FAR);
	daos_handle_t      arrays[] = {small.array, large.array};
	daos_array_stbuf_t stats[2];
	daos_size_t        offset, stored[2];

	OK(daos_array_try_append(small.array, &sgl, &offset));
	CHECK_RC(offset, BYTES);
	CHECK_RC(daos_array_try_append(large.array, &sgl, &offset), -DER_NEED_TX);
	CHECK_RC(size_with_entry(&small), 2 * BYTES);
	CHECK_RC(size_with_entry(&large), -1);
	CHECK_RC(unlink_unseen(&large, false), -DER_TX_RESTART);
	CHECK_RC(unlink_unseen(&small, true), -DER_TX_RESTART);
	OK(unlink_unseen(&small, false));
	CHECK_RC(size_with_entry(&small), -DER_NONEXIST);
	OK(daos_array_stat_each(DAOS_TX_NONE, 2, arrays, stats, stored));
	CHECK_RC(stats[0].st_size + stored[0], 0);
	CHECK_RC(stats[1].st_size, FAR + BYTES);
	CHECK_RC(stored[1], BYTES);
	release(&small);
	release(&large);
}

/* A transaction that nothing conflicts with isn't restarted by the move that it causes. */
static void
outgrow(char *name, bool reads)
{
	struct file        file     = make(name, 0);
	daos_range_t       ranges[] = {{.rg_idx = BYTES, .rg_len = BYTES / 2}, {.rg_idx = FAR, .rg_len = BYTES / 2}};
	daos_array_iod_t   iod      = {.arr_nr = 2, .arr_rgs = ranges};
	daos_array_stbuf_t stat;
	daos_handle_t      tx;
	daos_size_t        bytes;

	OK(daos_tx_open(cont, &tx, DAOS_TF_ZERO_COPY, NULL));
	if (reads)
		OK(daos_array_get_size(file.array, tx, &bytes, NULL));
	OK(daos_array_write(file.array, tx, &iod, &sgl, NULL));
	OK(daos_tx_commit(tx, NULL));
	OK(daos_tx_close(tx, NULL));
	OK(daos_array_stat_stored(file.array, DAOS_TX_NONE, &stat, &bytes, NULL));
	CHECK(stat.st_size == FAR + BYTES / 2 && bytes == 2 * BYTES);
	release(&file);
}

/* A transaction that has read the size from a file's home alone still conflicts with a write to any chunk. */
static void
write_beyond_reach(int chunk)
{
	char             name[] = {'a' + chunk, 0};
	struct file      file   = make(name, CHUNK / 2);
	daos_array_iod_t iod    = {.arr_nr = 1, .arr_rgs = &(daos_range_t){.rg_len = BYTES}};
	daos_handle_t    tx;
	daos_size_t      size;

	OK(daos_tx_open(cont, &tx, 0, NULL));
	OK(daos_array_get_size(file.array, tx, &size, NULL));
	OK(daos_array_write(file.array, tx, &iod, &sgl, NULL));
	OK(dfs_write(dfs, file.node, &sgl, chunk * CHUNK, NULL));
	CHECK_RC(daos_tx_commit(tx, NULL), -DER_TX_RESTART);
	OK(daos_tx_close(tx, NULL));
	release(&file);
}

/* An open file that knows of its move must not go on in the body. */
static void
rollback(void)
{
	struct file  file = make("rolled back", 0);
	daos_epoch_t epoch;
	daos_size_t  size;

	OK(daos_cont_create_snap(cont, &epoch, NULL, NULL));
	for (int round = 0; round < 5; round++) {
		OK(dfs_write(dfs, file.node, &sgl, FAR, NULL));
		OK(dfs_get_size(dfs, file.node, &size));
		CHECK_RC(size, FAR + BYTES);
		OK(daos_cont_rollback(cont, epoch, NULL));
		OK(dfs_write(dfs, file.node, &sgl, 7, NULL));
		CHECK_RC(size_with_entry(&file), 7 + BYTES);
	}
	release(&file);
}

int
main(void)
{
	daos_handle_t pool;
	daos_obj_id_t oid;
	bool          has_heads;

	OK(daos_init());
	OK(daos_pool_connect(getenv("DAOS_POOL"), NULL, DAOS_PC_RW, &pool, NULL, NULL));
	OK(dfs_cont_create_with_label(pool, "small-files", NULL, NULL, &cont, &dfs));
	OK(daos_cont_has_heads(cont, &has_heads));
	CHECK_RC(has_heads, true);
	OK(dfs_open(dfs, NULL, "dir", S_IFDIR | 0755, O_CREAT | O_RDWR, 0, 0, NULL, &dir));
	OK(dfs_obj2id(dir, &oid));
	OK(daos_obj_open(cont, oid, DAOS_OO_RW, &directory, NULL));
	shortcuts();
	outgrow("read first", true);
	outgrow("written blindly", false);
	for (int chunk = 1; chunk < 10; chunk++)
		write_beyond_reach(chunk);
	rollback();
	OK(dfs_release(dir));
	OK(dfs_umount(dfs));
	return daos_cont_destroy(pool, "small-files", 1, NULL) != 0;
}
