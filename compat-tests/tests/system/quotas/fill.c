/*
 * fill NAME: writes to a new file of $DAOS_CONT until its quota refuses that, and prints the bytes that it has written.
 * fill: has all targets aggregate what was removed.
 */
#include "../../../../libdaos/tests/c/check.h"
#include <daos_fs.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>

#define PIECE_BYTES (64 << 10)

static void
fill(daos_handle_t pool, daos_handle_t cont, const char *name)
{
	static char piece[PIECE_BYTES];
	d_iov_t     iov;
	d_sg_list_t sgl     = {.sg_nr = 1, .sg_iovs = &iov};
	daos_off_t  written = 0;
	dfs_t      *dfs;
	dfs_obj_t  *file;
	int         rc;

	d_iov_set(&iov, piece, sizeof(piece));
	OK(dfs_mount(pool, cont, O_RDWR, &dfs));
	OK(dfs_open(dfs, NULL, name, S_IFREG | 0600, O_RDWR | O_CREAT, 0, 0, NULL, &file));
	while ((rc = dfs_write(dfs, file, &sgl, written, NULL)) == 0)
		written += PIECE_BYTES;
	CHECK_RC(rc, EDQUOT);
	printf("written %lu\n", written);
	OK(dfs_release(file));
	OK(dfs_umount(dfs));
}

int
main(int argc, char **argv)
{
	daos_handle_t pool, cont;

	check_open(&pool, &cont);
	if (argc == 2)
		fill(pool, cont, argv[1]);
	else
		OK(daos_cont_aggregate(cont, 0, NULL));
	check_close(pool, cont);
	return 0;
}
