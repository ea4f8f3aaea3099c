/*
 * compare PLAIN CLASS SEED STEPS: does the same random writes and punches, alone and in transactions, to an array in $DAOS_CONT and
 * in the container PLAIN. Fetches, listings and key queries have to agree. The extents cross the borders of blocks.
 */
#include "../../../../libdaos/tests/c/check.h"

#define SPAN_BYTES (5 * 32768 + 1000)
#define EXTENTS 3

static uint64_t      state, record_bytes, records;
static daos_handle_t conts[2], objects[2];
static uint64_t      dkey_number = 1;
static daos_key_t    dkey;
static char          data[2][SPAN_BYTES * 2], listed[2][SPAN_BYTES];

static uint64_t
below(uint64_t limit)
{
	state = state * 6364136223846793005ULL + 1442695040888963407ULL;
	return (state >> 33) % limit;
}

/* Often at or beside the border of a block. */
static uint64_t
random_index(void)
{
	uint64_t block = record_bytes > 32768 ? 1 : 32768 / record_bytes;

	return (below(2) ? below(records + 1) : below(6) * block + below(3) + records) % (records + 1);
}

static int
by_value(const void *a, const void *b)
{
	return (*(const uint64_t *)a > *(const uint64_t *)b) - (*(const uint64_t *)a < *(const uint64_t *)b);
}

/* A descriptor of extents that don't overlap, in either order; its bytes. */
static uint64_t
random_iod(daos_iod_t *iod, daos_recx_t *recxs)
{
	uint64_t cuts[2 * EXTENTS], total = 0;
	int      count = 1 + below(EXTENTS), reversed = below(2);

	for (int i = 0; i < 2 * count; i++)
		cuts[i] = random_index();
	qsort(cuts, 2 * count, sizeof(*cuts), by_value);
	*iod = (daos_iod_t){.iod_type = DAOS_IOD_ARRAY, .iod_size = record_bytes, .iod_recxs = recxs};
	d_iov_set(&iod->iod_name, "a", 1);
	for (int i = 0; i < count; i++) {
		uint64_t *pair = cuts + 2 * (reversed ? count - 1 - i : i), nr = pair[1] - pair[0];

		if (nr > 0)
			recxs[iod->iod_nr++] = (daos_recx_t){pair[0], below(3) ? nr : 1};
	}
	for (uint32_t i = 0; i < iod->iod_nr; i++)
		total += recxs[i].rx_nr * record_bytes;
	return total > 0 ? total : random_iod(iod, recxs);
}

static void
change(daos_handle_t *transactions)
{
	daos_iod_t  iod;
	daos_recx_t recxs[EXTENTS];
	d_iov_t     iov;
	d_sg_list_t sgl   = {.sg_nr = 1, .sg_iovs = &iov};
	uint64_t    bytes = random_iod(&iod, recxs), kind = below(20), values = below(2) ? 256 : 2;

	for (uint64_t i = 0; i < bytes; i++)
		data[0][i] = below(values);
	d_iov_set(&iov, data[0], bytes);
	iod.iod_size = kind < 7 ? 0 : record_bytes;
	for (int side = 0; side < 2; side++)
		if (kind == 0)
			OK(daos_obj_punch_dkeys(objects[side], transactions[side], 0, 1, &dkey, NULL));
		else
			OK(daos_obj_update(objects[side], transactions[side], 0, &dkey, 1, &iod, &sgl, NULL));
}

static void
compare_fetches(void)
{
	daos_iod_t  asked, iods[2];
	daos_recx_t recxs[EXTENTS];
	daos_iom_t  maps[2];
	d_iov_t     iovs[2];
	uint64_t    bytes = random_iod(&asked, recxs), sizes_only = below(4) == 0;

	asked.iod_size = below(3) && !sizes_only ? record_bytes : DAOS_REC_ANY;
	for (int side = 0; side < 2; side++) {
		d_sg_list_t sgl = {.sg_nr = 1, .sg_iovs = &iovs[side]};

		iods[side] = asked;
		maps[side] = (daos_iom_t){.iom_flags = DAOS_IOMF_DETAIL};
		memset(data[side], '?', bytes);
		d_iov_set(&iovs[side], data[side], bytes);
		OK(daos_obj_fetch(objects[side], DAOS_TX_NONE, 0, &dkey, 1, &iods[side], sizes_only ? NULL : &sgl, &maps[side], NULL));
	}
	CHECK(iods[0].iod_size == iods[1].iod_size && iovs[0].iov_len == iovs[1].iov_len);
	CHECK(memcmp(data[0], data[1], bytes) == 0 && maps[0].iom_nr_out == maps[1].iom_nr_out);
	for (uint32_t i = 0; i < maps[0].iom_nr_out; i++)
		CHECK(memcmp(&maps[0].iom_recxs[i], &maps[1].iom_recxs[i], sizeof(daos_recx_t)) == 0);
	free(maps[0].iom_recxs);
	free(maps[1].iom_recxs);
}

static void
compare_extents(void)
{
	daos_key_t akey;
	uint64_t   first[2], end[2], ascending = below(2), limit = 1 + below(4);

	d_iov_set(&akey, "a", 1);
	for (int side = 0; side < 2; side++) {
		daos_anchor_t anchor = {0};
		daos_recx_t   found[4], least = {0}, most = {0};
		uint64_t      last = ascending ? 0 : records;

		memset(listed[side], 0, records);
		while (!daos_anchor_is_eof(&anchor)) {
			daos_epoch_range_t epochs[4];
			daos_size_t        size = 0;
			uint32_t           nr   = limit;

			OK(daos_obj_list_recx(objects[side], DAOS_TX_NONE, &dkey, &akey, &size, &nr, found, epochs, &anchor, ascending, NULL));
			for (uint32_t i = 0; i < nr; i++) {
				uint64_t behind = found[i].rx_idx + found[i].rx_nr;

				CHECK(size == record_bytes && behind <= records && (ascending ? found[i].rx_idx >= last : behind <= last));
				last = ascending ? behind : found[i].rx_idx;
				memset(listed[side] + found[i].rx_idx, 1, found[i].rx_nr);
			}
		}
		if (memchr(listed[side], 1, records) != NULL) {
			OK(daos_obj_query_key(objects[side], DAOS_TX_NONE, DAOS_GET_RECX | DAOS_GET_MIN, &dkey, &akey, &least, NULL));
			OK(daos_obj_query_key(objects[side], DAOS_TX_NONE, DAOS_GET_RECX | DAOS_GET_MAX, &dkey, &akey, &most, NULL));
		}
		first[side] = least.rx_idx;
		end[side]   = most.rx_idx + most.rx_nr;
	}
	CHECK(memcmp(listed[0], listed[1], records) == 0 && first[0] == first[1] && end[0] == end[1]);
}

static void
step(void)
{
	daos_handle_t transactions[2] = {DAOS_TX_NONE, DAOS_TX_NONE};
	uint64_t      together        = below(3) == 0 ? 1 + below(4) : 0;

	for (int side = 0; side < 2 && together; side++)
		OK(daos_tx_open(conts[side], &transactions[side], 0, NULL));
	for (uint64_t i = 0; i == 0 || i < together; i++)
		change(transactions);
	for (int side = 0; side < 2 && together; side++) {
		OK(daos_tx_commit(transactions[side], NULL));
		OK(daos_tx_close(transactions[side], NULL));
	}
	compare_fetches();
	compare_extents();
}

int
main(int argc, char **argv)
{
	static const uint64_t sizes[] = {1, 8, 255, 300, 40000};
	daos_handle_t         pool;

	CHECK(argc == 5);
	check_open(&pool, &conts[0]);
	OK(daos_cont_open(pool, argv[1], DAOS_COO_RW, &conts[1], NULL, NULL));
	state = strtoull(argv[3], NULL, 10);
	d_iov_set(&dkey, &dkey_number, sizeof(dkey_number));
	for (size_t kind = 0; kind < sizeof(sizes) / sizeof(*sizes); kind++) {
		record_bytes = sizes[kind];
		records      = SPAN_BYTES / record_bytes;
		printf("seed %s, records of %lu bytes\n", argv[3], record_bytes);
		for (int side = 0; side < 2; side++) {
			daos_obj_id_t oid = check_oid(conts[side], DAOS_OT_DKEY_UINT64, daos_oclass_name2id(argv[2]));

			OK(daos_obj_open(conts[side], oid, DAOS_OO_RW, &objects[side], NULL));
		}
		for (long left = strtol(argv[4], NULL, 10); left > 0; left--)
			step();
		for (int side = 0; side < 2; side++)
			OK(daos_obj_close(objects[side], NULL));
	}
	OK(daos_cont_close(conts[1], NULL));
	check_close(pool, conts[0]);
	return 0;
}
