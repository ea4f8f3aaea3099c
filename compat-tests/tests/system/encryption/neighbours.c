/* neighbours CLASS: threads write alternate bytes of one block at the same time, and none is lost. Then an update that has to be split. */
#include "../../../../libdaos/tests/c/check.h"
#include <pthread.h>

#define WRITERS 4
#define BYTES 200
#define LARGE_BYTES (26 << 20)

static daos_handle_t array;

static void
transfer(bool writes, uint64_t index, char *bytes, uint64_t count)
{
	daos_range_t     range = {.rg_idx = index, .rg_len = count};
	daos_array_iod_t iod   = {.arr_nr = 1, .arr_rgs = &range};
	d_iov_t          iov;
	d_sg_list_t      sgl = {.sg_nr = 1, .sg_iovs = &iov};

	d_iov_set(&iov, bytes, count);
	OK(writes ? daos_array_write(array, DAOS_TX_NONE, &iod, &sgl, NULL) : daos_array_read(array, DAOS_TX_NONE, &iod, &sgl, NULL));
}

static void *
write_own(void *first)
{
	for (uintptr_t index = (uintptr_t)first; index < BYTES; index += WRITERS)
		transfer(true, index, &(char){(char)(index + 1)}, 1);
	return NULL;
}

int
main(int argc, char **argv)
{
	static char   large[LARGE_BYTES], found[BYTES + LARGE_BYTES];
	daos_handle_t pool, cont;
	pthread_t     threads[WRITERS];
	daos_size_t   size;
	daos_obj_id_t oid;

	CHECK(argc == 2);
	check_open(&pool, &cont);
	oid = check_oid(cont, DAOS_OT_ARRAY_BYTE, daos_oclass_name2id(argv[1]));
	OK(daos_array_open_with_attr(cont, oid, DAOS_TX_NONE, DAOS_OO_RW, 1, 1 << 30, &array, NULL));
	for (uintptr_t i = 0; i < WRITERS; i++)
		CHECK(pthread_create(&threads[i], NULL, write_own, (void *)i) == 0);
	for (int i = 0; i < WRITERS; i++)
		CHECK(pthread_join(threads[i], NULL) == 0);
	for (int i = 0; i < LARGE_BYTES; i += 509)
		large[i] = (char)(i / 509);
	transfer(true, BYTES, large, LARGE_BYTES);
	OK(daos_array_get_size(array, DAOS_TX_NONE, &size, NULL));
	CHECK(size == sizeof(found));
	transfer(false, 0, found, size);
	for (int i = 0; i < BYTES; i++)
		CHECK(found[i] == (char)(i + 1));
	CHECK(memcmp(found + BYTES, large, LARGE_BYTES) == 0);
	OK(daos_array_destroy(array, DAOS_TX_NONE, NULL));
	OK(daos_array_close(array, NULL));
	check_close(pool, cont);
	return 0;
}
