/*
 * Clients that must not hold up each other, on the container DAOS_CONT.
 *
 *	fairness sleep NUMBER	begins a large asynchronous write, says so, and polls only after a line on standard input
 *	fairness ordinary	writes and reads a small and a large value
 *	fairness strided	writes 1 MiB and says so; after a line on standard input fetches every 16th record of it
 */
#include <daos.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define HOLDS(what)                                                                                                    \
	do {                                                                                                           \
		if (!(what)) {                                                                                         \
			fprintf(stderr, "line %d: %s\n", __LINE__, #what);                                             \
			exit(1);                                                                                       \
		}                                                                                                      \
	} while (0)

enum { LARGE = 48 << 20, RECORDS = 131072, STRIDE = 16 };

static daos_handle_t container;

static void
wait_for_word(void)
{
	HOLDS(puts("waiting") >= 0 && fflush(stdout) == 0 && getchar() == '\n');
}

static daos_handle_t
new_array(uint64_t number, daos_size_t record_bytes, daos_size_t chunk_records)
{
	daos_obj_id_t id = {.lo = 1000 + number};
	daos_handle_t array;

	HOLDS(daos_array_generate_oid(container, &id, true, OC_S1, 0, 0) == 0);
	HOLDS(daos_array_create(container, id, DAOS_TX_NONE, record_bytes, chunk_records, &array, NULL) == 0);
	return array;
}

/* Writes so many bytes and reads them back; if `sleeps`, it doesn't poll for a time while the write is under way. */
static void
write_and_check(uint64_t number, size_t bytes, bool sleeps)
{
	daos_handle_t array = new_array(number, 1, bytes), queue;
	char *data = malloc(bytes), *found = calloc(bytes, 1);
	daos_array_iod_t iod = {.arr_nr = 1, .arr_rgs = &(daos_range_t){0, bytes}};
	d_sg_list_t sgl = {.sg_nr = 1, .sg_iovs = &(d_iov_t){data, bytes, bytes}};
	daos_event_t event, *done;
	int ended;

	HOLDS(data != NULL && found != NULL);
	for (size_t at = 0; at < bytes; at += 512)
		data[at] = (char)(at / 512 + number);
	HOLDS(daos_eq_create(&queue) == 0 && daos_event_init(&event, queue, NULL) == 0);
	/* The queue has its connection afterwards, so that the next request leaves at once. */
	HOLDS(daos_array_get_size(array, DAOS_TX_NONE, &(daos_size_t){0}, &event) == 0);
	HOLDS(daos_eq_poll(queue, 1, DAOS_EQ_WAIT, 1, &done) == 1);
	HOLDS(daos_array_write(array, DAOS_TX_NONE, &iod, &sgl, &event) == 0);
	ended = daos_eq_poll(queue, 1, DAOS_EQ_NOWAIT, 1, &done);
	if (sleeps)
		wait_for_word();
	HOLDS(ended == 1 || daos_eq_poll(queue, 1, DAOS_EQ_WAIT, 1, &done) == 1);
	HOLDS(event.ev_error == 0);
	sgl.sg_iovs->iov_buf = found;
	HOLDS(daos_array_read(array, DAOS_TX_NONE, &iod, &sgl, NULL) == 0 && memcmp(data, found, bytes) == 0);
}

static void
fetch_strided(void)
{
	static uint64_t records[RECORDS];
	static daos_range_t ranges[RECORDS / STRIDE] = {{0, RECORDS}};
	daos_handle_t array = new_array(0, sizeof(uint64_t), RECORDS);
	daos_array_iod_t iod = {.arr_nr = 1, .arr_rgs = ranges};
	d_iov_t iov = {records, sizeof(records), sizeof(records)};
	d_sg_list_t sgl = {.sg_nr = 1, .sg_iovs = &iov};

	for (int i = 0; i < RECORDS; i++)
		records[i] = i;
	HOLDS(daos_array_write(array, DAOS_TX_NONE, &iod, &sgl, NULL) == 0);
	wait_for_word();
	iod.arr_nr = RECORDS / STRIDE;
	for (int i = 0; i < RECORDS / STRIDE; i++)
		ranges[i] = (daos_range_t){i * STRIDE + 3, 1};
	d_iov_set(&iov, records, sizeof(records) / STRIDE);
	HOLDS(daos_array_read(array, DAOS_TX_NONE, &iod, &sgl, NULL) == 0);
	for (int i = 0; i < RECORDS / STRIDE; i++)
		HOLDS(records[i] == (uint64_t)i * STRIDE + 3);
}

int
main(int argc, char **argv)
{
	daos_handle_t pool;

	HOLDS(argc > 1 && daos_init() == 0);
	HOLDS(daos_pool_connect(getenv("DAOS_POOL"), NULL, DAOS_PC_RW, &pool, NULL, NULL) == 0);
	HOLDS(daos_cont_open(pool, getenv("DAOS_CONT"), DAOS_COO_RW, &container, NULL, NULL) == 0);
	if (strcmp(argv[1], "sleep") == 0) {
		HOLDS(argc > 2);
		write_and_check(10 + strtoul(argv[2], NULL, 10), LARGE, true);
	} else if (strcmp(argv[1], "ordinary") == 0) {
		write_and_check(1, 1, false);
		write_and_check(2, LARGE, false);
	} else {
		fetch_strided();
	}
	return 0;
}
