/* libfabric.c: a program with a signal handler of its own, which writes a file and reads it back. It prints the files of the libfabrics
 * that it has loaded then. With the argument "mpi" it has the system's before all others, as an MPI would, and uses it afterwards.
 *
 * DAOS_POOL and DAOS_CONT name a POSIX container. Exits 0 when all holds.
 */
#define _GNU_SOURCE
#include <daos.h>
#include <daos_fs.h>
#include <dlfcn.h>
#include <fcntl.h>
#include <link.h>
#include <rdma/fabric.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#define CHECK(condition)                                                                                               \
	do {                                                                                                           \
		if (!(condition)) {                                                                                    \
			fprintf(stderr, "line %d: %s\n", __LINE__, #condition);                                        \
			return 1;                                                                                      \
		}                                                                                                      \
	} while (0)

static void
handler(int number)
{
	(void)number;
}

static int
print_if_fabric(struct dl_phdr_info *library, size_t size, void *unused)
{
	(void)size, (void)unused;
	if (strstr(basename(library->dlpi_name), "fabric") != NULL)
		puts(basename(library->dlpi_name));
	return 0;
}

/* Large enough for RMA in both directions. */
static int
write_and_read(void)
{
	static char written[1 << 20], read[sizeof(written)];
	d_iov_t     iov;
	d_sg_list_t sgl = {.sg_nr = 1, .sg_iovs = &iov};
	daos_size_t size;
	dfs_t      *dfs;
	dfs_obj_t  *file;

	memset(written, 7, sizeof(written));
	CHECK(dfs_init() == 0);
	CHECK(dfs_connect(getenv("DAOS_POOL"), NULL, getenv("DAOS_CONT"), O_RDWR, NULL, &dfs) == 0);
	CHECK(dfs_open(dfs, NULL, "file", S_IFREG | 0600, O_RDWR | O_CREAT | O_TRUNC, 0, 0, NULL, &file) == 0);
	d_iov_set(&iov, written, sizeof(written));
	CHECK(dfs_write(dfs, file, &sgl, 0, NULL) == 0);
	d_iov_set(&iov, read, sizeof(read));
	CHECK(dfs_read(dfs, file, &sgl, 0, &size, NULL) == 0 && memcmp(read, written, sizeof(read)) == 0);
	CHECK(dfs_release(file) == 0 && dfs_disconnect(dfs) == 0 && dfs_fini() == 0);
	return 0;
}

/* The system's libfabric has the providers that ours lacks. */
static int
use_other_provider(void)
{
	__typeof__(fi_getinfo) *getinfo = dlsym(RTLD_DEFAULT, "fi_getinfo");
	struct fi_info         *list;

	CHECK(getinfo != NULL && getinfo(FI_VERSION(1, 17), NULL, NULL, 0, NULL, &list) == 0);
	while (list != NULL && strcmp(list->fabric_attr->prov_name, "shm") != 0)
		list = list->next;
	CHECK(list != NULL);
	return 0;
}

int
main(int argc, char **argv)
{
	bool has_mpi = argc == 2 && strcmp(argv[1], "mpi") == 0;

	CHECK(!has_mpi || dlopen("libfabric.so.1", RTLD_NOW | RTLD_GLOBAL) != NULL);
	signal(SIGTERM, handler);
	signal(SIGSEGV, SIG_DFL);
	CHECK(write_and_read() == 0);
	CHECK(signal(SIGTERM, SIG_DFL) == handler && signal(SIGSEGV, SIG_DFL) == SIG_DFL);
	CHECK(has_mpi ? use_other_provider() == 0 : dlsym(RTLD_DEFAULT, "fi_getinfo") == NULL);
	return dl_iterate_phdr(print_if_fabric, NULL);
}
