/* messages.c: makes calls one by one and marks each in the library's log, which has the messages between the marks.
 *
 * DAOS_POOL names a pool, D_LOG_FILE the log; the argument is "balanced" or "relaxed". Exits 0 when all calls worked.
 */
#include <daos.h>
#include <daos_fs.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define ENTRIES 100

static int log_file;

static void
mark(const char *call)
{
	if (dprintf(log_file, "call %s\n", call) < 0)
		exit(3);
}

#define MARKED(name, call)                                                                                             \
	do {                                                                                                           \
		int rc_;                                                                                               \
		mark(name);                                                                                            \
		rc_ = (call);                                                                                          \
		mark("-");                                                                                             \
		if (rc_ != 0) {                                                                                        \
			printf("line %d: %s is %d\n", __LINE__, #call, rc_);                                          \
			exit(1);                                                                                       \
		}                                                                                                      \
	} while (0)

/* From nothing to the end of the first operation. */
static int
first_operation(void)
{
	daos_handle_t poh, coh, oh;
	daos_obj_id_t oid = {.lo = 1, .hi = 77};
	char          value[8] = "value";
	d_iov_t       dkey, iov;
	d_sg_list_t   sgl = {.sg_nr = 1, .sg_iovs = &iov};
	daos_iod_t    iod = {.iod_type = DAOS_IOD_SINGLE, .iod_size = sizeof(value), .iod_nr = 1};
	int           rc;

	rc = daos_init();
	rc = rc != 0 ? rc : daos_pool_connect(getenv("DAOS_POOL"), NULL, DAOS_PC_RW, &poh, NULL, NULL);
	rc = rc != 0 ? rc : daos_cont_open(poh, getenv("DAOS_CONT"), DAOS_COO_RW, &coh, NULL, NULL);
	rc = rc != 0 ? rc : daos_obj_generate_oid(coh, &oid, 0, OC_S1, 0, 0);
	rc = rc != 0 ? rc : daos_obj_open(coh, oid, DAOS_OO_RW, &oh, NULL);
	d_iov_set(&dkey, "dkey", 4);
	d_iov_set(&iod.iod_name, "akey", 4);
	d_iov_set(&iov, value, sizeof(value));
	return rc != 0 ? rc : daos_obj_update(oh, DAOS_TX_NONE, 0, &dkey, 1, &iod, &sgl, NULL);
}

static int
list(dfs_t *dfs, dfs_obj_t *dir, bool stats)
{
	static struct dirent entries[ENTRIES + 1];
	static struct stat   stbufs[ENTRIES + 1];
	daos_anchor_t        anchor = {0};
	uint32_t             nr     = ENTRIES + 1;
	int                  rc;

	rc = stats ? dfs_readdirplus(dfs, dir, &anchor, &nr, entries, stbufs) :
		     dfs_readdir(dfs, dir, &anchor, &nr, entries);
	return rc != 0 || (nr == ENTRIES && daos_anchor_is_eof(&anchor)) ? rc : -1;
}

static int
list_in_steps(dfs_t *dfs, dfs_obj_t *dir)
{
	struct dirent entries[5];
	daos_anchor_t anchor = {0};
	int           rc     = 0;

	while (rc == 0 && !daos_anchor_is_eof(&anchor))
		rc = dfs_readdir(dfs, dir, &anchor, &(uint32_t){5}, entries);
	return rc;
}

int
main(int argc, char **argv)
{
	bool        balanced = argc == 2 && strcmp(argv[1], "balanced") == 0;
	int         flags    = O_RDWR | (balanced ? DFS_BALANCED : DFS_RELAXED);
	int         create   = O_RDWR | O_CREAT | O_EXCL;
	dfs_attr_t  attr     = {.da_mode = balanced ? DFS_BALANCED : DFS_RELAXED};
	char        data[4096] = {1}, name[16];
	d_iov_t     iov;
	d_sg_list_t sgl = {.sg_nr = 1, .sg_iovs = &iov};
	daos_size_t size;
	struct stat stbuf;
	dfs_t      *dfs, *other;
	dfs_obj_t  *file, *found, *dir, *same;

	log_file = open(getenv("D_LOG_FILE"), O_WRONLY | O_CREAT | O_APPEND, 0600);
	MARKED("first operation", first_operation());
	MARKED("-", dfs_init());
	MARKED("-", dfs_connect(getenv("DAOS_POOL"), NULL, argv[1], flags | O_CREAT, &attr, &dfs));
	MARKED("-", dfs_disconnect(dfs));
	MARKED("connect", dfs_connect(getenv("DAOS_POOL"), NULL, argv[1], flags, &attr, &dfs));
	MARKED("first mkdir", dfs_mkdir(dfs, NULL, "dir", 0755, 0));
	MARKED("mkdir", dfs_mkdir(dfs, NULL, "other", 0755, 0));
	MARKED("lookup /dir", dfs_lookup(dfs, "/dir", O_RDWR, &dir, NULL, NULL));
	MARKED("create", dfs_open(dfs, dir, "file", S_IFREG | 0644, create, 0, 0, NULL, &file));
	d_iov_set(&iov, data, sizeof(data));
	MARKED("write", dfs_write(dfs, file, &sgl, 0, NULL));
	MARKED("read", dfs_read(dfs, file, &sgl, 0, &size, NULL));
	MARKED("read over the end", dfs_read(dfs, file, &sgl, 100, &size, NULL));
	MARKED("read at the end", dfs_read(dfs, file, &sgl, sizeof(data), &size, NULL));
	MARKED("-", dfs_write(dfs, file, &sgl, 3 * sizeof(data), NULL));
	MARKED("read of a hole", dfs_read(dfs, file, &sgl, sizeof(data), &size, NULL));
	MARKED("read of the next hole", dfs_read(dfs, file, &sgl, 2 * sizeof(data), &size, NULL));
	MARKED("get_size", dfs_get_size(dfs, file, &size));
	MARKED("open", dfs_open(dfs, dir, "file", S_IFREG, O_RDWR, 0, 0, NULL, &found));
	MARKED("-", dfs_release(found));
	MARKED("lookup /dir/file", dfs_lookup(dfs, "/dir/file", O_RDWR, &found, NULL, NULL));
	MARKED("-", dfs_release(found));
	MARKED("stat", dfs_stat(dfs, dir, "file", &stbuf));
	MARKED("lookup with stat", dfs_lookup(dfs, "/dir/file", O_RDWR, &found, NULL, &stbuf));
	MARKED("-", dfs_release(found));
	MARKED("lookup_rel with stat", dfs_lookup_rel(dfs, dir, "file", O_RDWR, &found, NULL, &stbuf));
	MARKED("-", dfs_release(found));
	MARKED("stat of a directory", dfs_stat(dfs, NULL, "other", &stbuf));
	MARKED("ostat of a directory", dfs_ostat(dfs, dir, &stbuf));
	MARKED("ostat", dfs_ostat(dfs, file, &stbuf));
	MARKED("osetattr", dfs_osetattr(dfs, file, &stbuf, DFS_SET_ATTR_MODE | DFS_SET_ATTR_MTIME));
	MARKED("-", dfs_release(file));
	MARKED("rename", dfs_move(dfs, dir, "file", dir, "renamed", NULL));
	MARKED("unlink", dfs_remove(dfs, dir, "renamed", false, NULL));
	MARKED("rmdir", dfs_remove(dfs, NULL, "other", false, NULL));
	for (int i = 0; i < ENTRIES; i++) {
		snprintf(name, sizeof(name), "entry%d", i);
		MARKED("-", dfs_open(dfs, dir, name, S_IFREG | 0644, create, 0, 0, NULL, &found));
		MARKED("-", dfs_release(found));
	}
	MARKED("readdir", list(dfs, dir, false));
	MARKED("readdir in steps", list_in_steps(dfs, dir));
	MARKED("readdirplus", list(dfs, dir, true));
	MARKED("replace", dfs_move(dfs, dir, "entry0", dir, "entry1", NULL));
	MARKED("-", dfs_chmod(dfs, dir, "entry1", 0600));
	MARKED("unlink after chmod", dfs_remove(dfs, dir, "entry1", false, NULL));
	MARKED("-", dfs_connect(getenv("DAOS_POOL"), NULL, argv[1], flags, &attr, &other));
	MARKED("-", dfs_lookup(other, "/dir", O_RDWR, &same, NULL, NULL));
	MARKED("stat, not seen", dfs_stat(other, same, "entry2", &stbuf));
	MARKED("rename, not seen", dfs_move(other, same, "entry6", same, "new", NULL));
	MARKED("replace, not seen", dfs_move(other, same, "new", same, "entry7", NULL));
	MARKED("replace, neither seen", dfs_move(other, same, "entry3", same, "entry4", NULL));
	MARKED("the next such", dfs_move(other, same, "entry8", same, "entry9", NULL));
	MARKED("unlink, not seen", dfs_remove(other, same, "entry5", false, NULL));
	MARKED("-", dfs_disconnect(other));
	MARKED("unlink, replaced", dfs_remove(dfs, dir, "entry4", false, NULL));
	MARKED("remove with 93 files", dfs_remove(dfs, NULL, "dir", true, NULL));
	MARKED("umount", dfs_disconnect(dfs));
	return 0;
}
