/* dfs_at_exit.c: libdfs works in an atexit handler, when the thread's own variables have been destroyed.
 *
 * DAOS_POOL and DAOS_CONT name a POSIX container. Exits 0 when all held.
 */
#include <daos.h>
#include <daos_fs.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static dfs_t     *dfs;
static dfs_obj_t *file;

static void
clean_up(void)
{
	struct stat found;

	/* Each of the first two has several messages under way at the same time. */
	if (dfs_ostat(dfs, file, &found) != 0 || dfs_remove(dfs, NULL, "at exit", false, NULL) != 0 || dfs_release(file) != 0 ||
	    dfs_disconnect(dfs) != 0 || dfs_fini() != 0) {
		fputs("a call failed in the handler\n", stderr);
		_exit(1);
	}
}

int
main(void)
{
	if (dfs_init() != 0 || dfs_connect(getenv("DAOS_POOL"), NULL, getenv("DAOS_CONT"), O_RDWR, NULL, &dfs) != 0 ||
	    dfs_open(dfs, NULL, "at exit", S_IFREG | 0644, O_RDWR | O_CREAT, 0, 0, NULL, &file) != 0)
		return 1;
	return atexit(clean_up);
}
