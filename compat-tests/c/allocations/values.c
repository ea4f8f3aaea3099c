/* values.c OWN_COUNTS ENGINE_COUNTS THREAD: updates and fetches of 4 KiB, one after another, and what this thread and one of the
 * engine allocate for them.
 *
 * Prints two lines, for updates and for fetches: allocations of this thread, and of the engine's, for each thousand.
 */
#define _GNU_SOURCE
#include "../../check.h"
#include <daos.h>
#include <fcntl.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

enum { ROWS = 256, VALUES = 4000, BATCH = 50 };

static daos_handle_t oh;

static uint64_t counted(const char *path, uint64_t thread)
{
	uint64_t rows[ROWS][2] = {{0}};
	int      fd            = open(path, O_RDONLY);

	CHECK(fd >= 0 && read(fd, rows, sizeof(rows)) == sizeof(rows));
	close(fd);
	for (int i = 0; i < ROWS; i++)
		if (rows[i][0] == thread)
			return rows[i][1];
	CHECK(!"the thread has allocated something");
	return 0;
}

static int update(d_iov_t *dkey, daos_iod_t *iod, d_sg_list_t *sgl)
{
	return daos_obj_update(oh, DAOS_TX_NONE, 0, dkey, 1, iod, sgl, NULL);
}

static int fetch(d_iov_t *dkey, daos_iod_t *iod, d_sg_list_t *sgl)
{
	return daos_obj_fetch(oh, DAOS_TX_NONE, 0, dkey, 1, iod, sgl, NULL, NULL);
}

/* Calls for all values; tells of the second half, when tables and buffers have their size. The engine's figure is of its
 * quietest batch of calls: its periodic work allocates by the second, and so more for each call on a slow host. */
static void measure(char **argv, int (*call)(d_iov_t *, daos_iod_t *, d_sg_list_t *))
{
	static char value[4096];
	uint64_t    ours = 0, theirs = 0, fewest = UINT64_MAX, own = (uint64_t)gettid(), thread = strtoull(argv[3], NULL, 10);

	for (int i = 0; i < 2 * VALUES; i++) {
		char        text[16];
		d_iov_t     dkey, iov;
		d_sg_list_t sgl = {.sg_nr = 1, .sg_iovs = &iov};
		daos_iod_t  iod = {.iod_type = DAOS_IOD_SINGLE, .iod_nr = 1, .iod_size = sizeof(value)};

		if (i == VALUES) {
			ours   = counted(argv[1], own);
			theirs = counted(argv[2], thread);
		}
		d_iov_set(&dkey, text, snprintf(text, sizeof(text), "%d", i));
		d_iov_set(&iod.iod_name, "a", 1);
		d_iov_set(&iov, value, sizeof(value));
		OK(call(&dkey, &iod, &sgl));
		if (i >= VALUES && (i + 1) % BATCH == 0) {
			uint64_t in_batch = counted(argv[2], thread) - theirs;

			theirs += in_batch;
			fewest = in_batch < fewest ? in_batch : fewest;
		}
	}
	printf("%lu %lu\n", (counted(argv[1], own) - ours) * 1000 / VALUES, fewest * 1000 / BATCH);
}

int main(int argc, char **argv)
{
	daos_handle_t poh, coh;
	daos_obj_id_t oid = {.lo = 5};

	CHECK(argc == 4);
	OK(daos_init());
	OK(daos_pool_connect(getenv("DAOS_POOL"), NULL, DAOS_PC_RW, &poh, NULL, NULL));
	OK(daos_cont_open(poh, getenv("DAOS_CONT"), DAOS_COO_RW, &coh, NULL, NULL));
	OK(daos_obj_generate_oid(coh, &oid, DAOS_OT_MULTI_HASHED, OC_S1, 0, 0));
	OK(daos_obj_open(coh, oid, DAOS_OO_RW, &oh, NULL));
	measure(argv, update);
	measure(argv, fetch);
	OK(daos_obj_close(oh, NULL));
	OK(daos_cont_close(coh, NULL));
	OK(daos_pool_disconnect(poh, NULL));
	return daos_fini();
}
