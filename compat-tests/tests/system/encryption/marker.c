/*
 * marker TEXT: writes TEXT-API through each API to the POSIX container $DAOS_CONT, short and long. Names don't have it.
 */
#include "../../../../libdaos/tests/c/check.h"
#include <daos_fs.h>
#include <fcntl.h>
#include <sys/stat.h>

#define LONG_BYTES 200000

static const char *marker;
static char        text[LONG_BYTES];
static d_iov_t     iov;
static d_sg_list_t sgl = {.sg_nr = 1, .sg_iovs = &iov};

/* The marker of an API, repeated. */
static char *
marked(const char *api, size_t bytes)
{
	int length = snprintf(text, sizeof(text), "%s-%s ", marker, api);

	for (size_t i = length; i < bytes; i++)
		text[i] = text[i - length];
	text[bytes - 1] = 0;
	d_iov_set(&iov, text, bytes);
	return text;
}

static void
mark_objects(daos_handle_t cont, size_t bytes)
{
	daos_handle_t    handle, tx;
	daos_key_t       dkey;
	daos_recx_t      recx  = {5, bytes};
	daos_range_t     range = {.rg_idx = 5, .rg_len = bytes};
	daos_array_iod_t cells = {.arr_nr = 1, .arr_rgs = &range};
	daos_iod_t       value = {.iod_type = DAOS_IOD_SINGLE, .iod_size = bytes, .iod_nr = 1};
	daos_iod_t       array = {.iod_type = DAOS_IOD_ARRAY, .iod_size = 1, .iod_nr = 1, .iod_recxs = &recx};

	d_iov_set(&dkey, "d", 1);
	d_iov_set(&value.iod_name, "v", 1);
	d_iov_set(&array.iod_name, "a", 1);
	OK(daos_obj_open(cont, check_oid(cont, DAOS_OT_MULTI_HASHED, 0), DAOS_OO_RW, &handle, NULL));
	marked("value", bytes);
	OK(daos_obj_update(handle, DAOS_TX_NONE, 0, &dkey, 1, &value, &sgl, NULL));
	marked("extent", bytes);
	OK(daos_obj_update(handle, DAOS_TX_NONE, 0, &dkey, 1, &array, &sgl, NULL));
	marked("transaction", bytes);
	d_iov_set(&dkey, "t", 1);
	OK(daos_tx_open(cont, &tx, DAOS_TF_ZERO_COPY, NULL));
	OK(daos_obj_update(handle, tx, 0, &dkey, 1, &array, &sgl, NULL));
	OK(daos_tx_commit(tx, NULL));
	OK(daos_tx_close(tx, NULL));
	OK(daos_obj_close(handle, NULL));

	OK(daos_kv_open(cont, check_oid(cont, DAOS_OT_KV_HASHED, 0), DAOS_OO_RW, &handle, NULL));
	OK(daos_kv_put(handle, DAOS_TX_NONE, 0, "key", bytes, marked("kv", bytes), NULL));
	OK(daos_kv_close(handle, NULL));

	OK(daos_array_create(cont, check_oid(cont, DAOS_OT_ARRAY, 0), DAOS_TX_NONE, 1, 65536, &handle, NULL));
	marked("array", bytes);
	OK(daos_array_write(handle, DAOS_TX_NONE, &cells, &sgl, NULL));
	OK(daos_array_close(handle, NULL));
}

static void
mark_files(dfs_t *dfs, const char *name, size_t bytes)
{
	dfs_obj_t *file;

	OK(dfs_open(dfs, NULL, name, S_IFREG | 0600, O_RDWR | O_CREAT, 0, 0, NULL, &file));
	marked("file", bytes);
	OK(dfs_write(dfs, file, &sgl, 3, NULL));
	OK(dfs_setxattr(dfs, file, "user.a", marked("xattr", 100), 100, 0));
	OK(dfs_release(file));
}

int
main(int argc, char **argv)
{
	daos_handle_t pool, cont;
	dfs_t        *dfs;
	dfs_obj_t    *link;

	CHECK(argc == 2);
	marker = argv[1];
	check_open(&pool, &cont);
	mark_objects(cont, 100);
	mark_objects(cont, LONG_BYTES);
	OK(daos_cont_set_attr(cont, 1, (const char *[]){"name"}, (const void *[]){marked("attribute", 100)}, (size_t[]){100}, NULL));
	OK(dfs_mount(pool, cont, O_RDWR, &dfs));
	mark_files(dfs, "short", 100);
	mark_files(dfs, "long", LONG_BYTES);
	OK(dfs_open(dfs, NULL, "link", S_IFLNK | 0777, O_RDWR | O_CREAT, 0, 0, marked("symlink", 100), &link));
	OK(dfs_release(link));
	OK(dfs_umount(dfs));
	check_close(pool, cont);
	return 0;
}
