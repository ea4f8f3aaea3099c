/* Aim: corner cases that programs written for upstream rely on, for plain, replicated and erasure-coded objects. Needs three engines. */
#include "../../../libdaos/tests/c/check.h"

#define NO_TX DAOS_TX_NONE

static daos_handle_t pool, cont;
static daos_key_t    dkey = {"d", 1, 1}, akey = {"a", 1, 1};
static char          memory[1 << 17];
static d_iov_t       iov;
static d_sg_list_t   sgl;

static d_sg_list_t *
buffer(size_t bytes)
{
	d_iov_set(&iov, memory, bytes);
	sgl = (d_sg_list_t){1, 1, &iov};
	return &sgl;
}

static void
empty_results(daos_handle_t object)
{
	daos_anchor_t   anchors[3] = {0};
	uint32_t        counts[3]  = {1, 1, 1};
	daos_size_t     size       = 99;
	daos_recx_t     recx       = {0, 1};
	daos_key_desc_t key;

	STEP("empty results");
	OK(daos_obj_list_recx(object, NO_TX, &dkey, &akey, &size, &counts[0], &recx, NULL, &anchors[0], true, NULL));
	CHECK(size == 0);
	OK(daos_obj_list_dkey(object, NO_TX, &counts[1], &key, buffer(8), &anchors[1], NULL));
	CHECK(sgl.sg_nr_out == 0);
	OK(daos_obj_list_akey(object, NO_TX, &dkey, &counts[2], &key, buffer(8), &anchors[2], NULL));
	CHECK(sgl.sg_nr_out == 0);
	for (int i = 0; i < 3; i++)
		CHECK(counts[i] == 0 && daos_anchor_is_eof(&anchors[i]));
	for (int type = DAOS_IOD_SINGLE; type <= DAOS_IOD_ARRAY; type++) {
		daos_iod_t iod = {.iod_name = akey, .iod_type = type, .iod_size = 8, .iod_nr = 1, .iod_recxs = &recx};
		daos_iom_t map = {.iom_nr_out = 99, .iom_size = 99};

		OK(daos_obj_fetch(object, NO_TX, 0, &dkey, 1, &iod, buffer(8), &map, NULL));
		CHECK(iod.iod_size == 0 && sgl.sg_nr_out == 0 && map.iom_nr_out == 0 && map.iom_size == 0);
	}
}

static void
other_record_size(daos_handle_t object)
{
	daos_recx_t   recx = {0, 1};
	daos_iod_t    iod  = {.iod_name = akey, .iod_type = DAOS_IOD_ARRAY, .iod_size = 10, .iod_nr = 1, .iod_recxs = &recx};
	daos_handle_t tx;
	daos_event_t  event;
	bool          done;

	STEP("another record size");
	OK(daos_obj_update(object, NO_TX, 0, &dkey, 1, &iod, buffer(10), NULL));
	iod.iod_size = 20;
	CHECK_RC(daos_obj_update(object, NO_TX, 0, &dkey, 1, &iod, buffer(20), NULL), -DER_INVAL);
	OK(daos_event_init(&event, DAOS_HDL_INVAL, NULL));
	OK(daos_obj_update(object, NO_TX, 0, &dkey, 1, &iod, buffer(20), &event));
	OK(daos_event_test(&event, DAOS_EQ_WAIT, &done));
	CHECK_RC(event.ev_error, -DER_INVAL);
	OK(daos_event_fini(&event));
	OK(daos_tx_open(cont, &tx, 0, NULL));
	OK(daos_obj_update(object, tx, 0, &dkey, 1, &iod, buffer(20), NULL));
	CHECK_RC(daos_tx_commit(tx, NULL), -DER_INVAL);
	OK(daos_tx_close(tx, NULL));
}

static void
small_iod_size(daos_handle_t object, daos_size_t bytes, int wanted)
{
	daos_iod_t iod = {.iod_name = {"s", 1, 1}, .iod_type = DAOS_IOD_SINGLE, .iod_size = bytes, .iod_nr = 1};

	STEP("iod_size below the value's");
	OK(daos_obj_update(object, NO_TX, 0, &dkey, 1, &iod, buffer(bytes), NULL));
	iod.iod_size = 10;
	CHECK_RC(daos_obj_fetch(object, NO_TX, 0, &dkey, 1, &iod, buffer(sizeof(memory)), NULL, NULL), wanted);
	CHECK(iod.iod_size == bytes);
	iod.iod_size = DAOS_REC_ANY;
	OK(daos_obj_fetch(object, NO_TX, 0, &dkey, 1, &iod, buffer(sizeof(memory)), NULL, NULL));
	CHECK(iod.iod_size == bytes && iov.iov_len == bytes);
}

static void
missing_attributes(void)
{
	const char *names[] = {"one", "two"};
	size_t      sizes[] = {8, 8, 8};

	STEP("missing attributes");
	CHECK_RC(daos_cont_get_attr(cont, 2, names, NULL, sizes, NULL), -DER_NONEXIST);
	CHECK_RC(daos_pool_get_attr(pool, 1, names, (void *[]){memory}, &sizes[2], NULL), -DER_NONEXIST);
	CHECK(sizes[0] == 0 && sizes[1] == 0 && sizes[2] == 0);
}

static daos_handle_t
open_array(void)
{
	daos_handle_t array;

	OK(daos_array_open_with_attr(cont, check_oid(cont, DAOS_OT_ARRAY_BYTE, OC_S1), NO_TX, DAOS_OO_RW, 1, 1 << 20, &array, NULL));
	return array;
}

static void
closes_every_kind(int (*close_handle)(daos_handle_t, daos_event_t *))
{
	daos_handle_t handles[3] = {open_array()};

	STEP("handles of another kind");
	OK(daos_obj_open(cont, check_oid(cont, DAOS_OT_MULTI_HASHED, OC_S1), DAOS_OO_RW, &handles[1], NULL));
	OK(daos_kv_open(cont, check_oid(cont, DAOS_OT_KV_HASHED, OC_S1), DAOS_OO_RW, &handles[2], NULL));
	for (int i = 0; i < 3; i++) {
		OK(close_handle(handles[i], NULL));
		CHECK_RC(close_handle(handles[i], NULL), -DER_NO_HDL);
	}
	CHECK_RC(close_handle(cont, NULL), -DER_NO_HDL);
}

/* Writes, reads and punches `count` ranges of one byte, but for the first. */
static void
list_io(const char *limit, int count, int first_bytes, int wanted)
{
	static daos_range_t ranges[DAOS_ARRAY_LIST_IO_LIMIT + 1];
	daos_array_iod_t    iod = {.arr_nr = count, .arr_rgs = ranges};
	daos_handle_t       array;

	OK(setenv("DAOS_ARRAY_LIST_IO_LIMIT", limit, 1));
	check_open(&pool, &cont);
	STEP(limit);
	array = open_array();
	for (int i = 0; i < count; i++)
		ranges[i] = (daos_range_t){.rg_idx = 32 * i, .rg_len = i == 0 ? first_bytes : 1};
	CHECK_RC(daos_array_write(array, NO_TX, &iod, buffer(count - 1 + first_bytes), NULL), wanted);
	CHECK_RC(daos_array_read(array, NO_TX, &iod, &sgl, NULL), wanted);
	CHECK(wanted != 0 || iod.arr_nr_read == count - 1 + first_bytes);
	CHECK_RC(daos_array_punch(array, NO_TX, &iod, NULL), wanted);
	OK(daos_array_close(array, NULL));
	check_close(pool, cont);
}

int
main(void)
{
	const daos_oclass_id_t classes[] = {OC_S1, OC_RP_2G1, OC_EC_2P1G1};

	check_open(&pool, &cont);
	for (int i = 0; i < 3; i++) {
		int           too_small = classes[i] == OC_EC_2P1G1 ? -DER_REC2BIG : 0;
		daos_handle_t object;

		OK(daos_obj_open(cont, check_oid(cont, DAOS_OT_MULTI_HASHED, classes[i]), DAOS_OO_RW, &object, NULL));
		empty_results(object);
		other_record_size(object);
		small_iod_size(object, 600, too_small);
		small_iod_size(object, 100000, too_small);
		OK(daos_obj_punch(object, NO_TX, 0, NULL));
		empty_results(object);
		OK(daos_obj_close(object, NULL));
	}
	missing_attributes();
	closes_every_kind(daos_obj_close);
	closes_every_kind(daos_kv_close);
	closes_every_kind(daos_array_close);
	check_close(pool, cont);

	list_io("0", DAOS_ARRAY_LIST_IO_LIMIT + 1, 1, 0);
	list_io("many", DAOS_ARRAY_LIST_IO_LIMIT + 1, 1, 0);
	list_io("16384", DAOS_ARRAY_LIST_IO_LIMIT + 1, 1, -DER_NOTSUPPORTED);
	list_io("10", 10, 1, 0);
	list_io("10", 11, 1, -DER_NOTSUPPORTED);
	list_io("10", 20, DAOS_ARRAY_RG_LEN_THD + 1, 0);
	return 0;
}
