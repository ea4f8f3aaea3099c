/*
 * Files whose every byte says which file, version and offset it is.
 *
 *   load put POOL CONT PREFIX COUNT     writes files, until one fails
 *   load check POOL CONT PREFIX COUNT   reads them
 *   load run POOL CONT PREFIX COUNT     reads and overwrites them in turn, until it is killed
 *   load fill POOL CONT PREFIX COUNT    writes large files of zeros, until one fails
 *
 * One line for each operation: "ok", "error" or "wrong"; the file; the errno; the seconds that it took.
 */
#include <daos.h>
#include <daos_fs.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define RECORD 32
#define BYTES_MAX (256 << 10)

enum operation { READ, WRITE };

static dfs_t *dfs;
static char   expected[BYTES_MAX + 1], found[BYTES_MAX + 1];

static double now(void)
{
	struct timespec time;

	clock_gettime(CLOCK_MONOTONIC, &time);
	return time.tv_sec + time.tv_nsec / 1e9;
}

/* Of three files, one stays in the metadata and two go to the data tier. */
static int operate(enum operation operation, const char *prefix, unsigned number, unsigned version)
{
	daos_size_t bytes = (daos_size_t[]){1 << 10, 24 << 10, BYTES_MAX}[number % 3], got = 0;
	d_iov_t     iov;
	d_sg_list_t sgl   = {.sg_nr = 1, .sg_iovs = &iov};
	double      began = now();
	dfs_obj_t  *file;
	char        name[64];
	int         rc, wrong;

	snprintf(name, sizeof(name), "%s%u", prefix, number);
	for (unsigned at = 0; at < bytes; at += RECORD)
		snprintf(expected + at, RECORD + 1, "<%-12.12s %08x %08x>", name, version, at);
	rc = dfs_open(dfs, NULL, name, S_IFREG | 0644, operation == WRITE ? O_RDWR | O_CREAT : O_RDONLY, 0, 0, NULL, &file);
	if (rc == 0) {
		d_iov_set(&iov, operation == WRITE ? expected : found, bytes + (operation == READ));
		rc = operation == WRITE ? dfs_write(dfs, file, &sgl, 0, NULL) : dfs_read(dfs, file, &sgl, 0, &got, NULL);
		dfs_release(file);
	}
	wrong = operation == READ && (rc == ENOENT || (rc == 0 && (got != bytes || memcmp(expected, found, bytes))));
	printf("%s %s %d %.3f\n", wrong ? "wrong" : rc ? "error" : "ok", name, rc, now() - began);
	return rc;
}

static void run(const char *prefix, unsigned count)
{
	/* After a failed write a file may have either version. */
	bool *is_known = calloc(count, sizeof(*is_known));

	for (unsigned version = 1;; version++) {
		for (unsigned number = 0; number < count; number++) {
			if (is_known[number])
				operate(READ, prefix, number, version - 1);
			is_known[number] = operate(WRITE, prefix, number, version) == 0;
			usleep(40000);
		}
	}
}

static int fill(const char *prefix, unsigned number)
{
	static char zeros[32 << 20];
	d_iov_t     iov;
	d_sg_list_t sgl = {.sg_nr = 1, .sg_iovs = &iov};
	dfs_obj_t  *file;
	char        name[64];
	int         rc;

	snprintf(name, sizeof(name), "%s%u", prefix, number);
	d_iov_set(&iov, zeros, sizeof(zeros));
	rc = dfs_open(dfs, NULL, name, S_IFREG | 0644, O_RDWR | O_CREAT, 0, 0, NULL, &file);
	if (rc == 0) {
		rc = dfs_write(dfs, file, &sgl, 0, NULL);
		dfs_release(file);
	}
	printf("%s %s %d 0\n", rc ? "error" : "ok", name, rc);
	return rc;
}

int main(int argc, char **argv)
{
	int rc = argc == 6 ? dfs_init() : EINVAL;

	setvbuf(stdout, NULL, _IOLBF, 0);
	if (rc || (rc = dfs_connect(argv[2], NULL, argv[3], O_RDWR, NULL, &dfs))) {
		printf("error connect %d 0\n", rc);
		return 1;
	}
	if (!strcmp(argv[1], "run"))
		run(argv[4], atoi(argv[5]));
	for (int number = 0; number < atoi(argv[5]); number++) {
		if (!strcmp(argv[1], "check"))
			operate(READ, argv[4], number, 1);
		else if (strcmp(argv[1], "fill") ? operate(WRITE, argv[4], number, 1) : fill(argv[4], number))
			break;
	}
	return dfs_disconnect(dfs) || dfs_fini();
}
