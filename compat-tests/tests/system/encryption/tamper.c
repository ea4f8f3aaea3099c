/*
 * Changes the stored form of values in the encrypted container $DAOS_CONT, as one with access to the engines could: with valid
 * checksums. Reads then fail, and leave the buffer as it was.
 */
#include "../../../../libdaos/tests/c/check.h"

/* Opens a container for its values as they are stored. */
#define OPEN_STORED (1U << 16)
#define BYTES 300

static daos_handle_t clear, stored;

static int
transfer(daos_handle_t object, bool writes, char *dkey_name, daos_iod_type_t type, char *bytes, daos_size_t *count)
{
	daos_recx_t recx = {0, *count};
	daos_iod_t  iod  = {.iod_type = type, .iod_size = type == DAOS_IOD_ARRAY ? 1 : *count, .iod_nr = 1};
	daos_key_t  dkey;
	d_iov_t     iov;
	d_sg_list_t sgl = {.sg_nr = 1, .sg_iovs = &iov};
	int         rc;

	iod.iod_recxs = type == DAOS_IOD_ARRAY ? &recx : NULL;
	d_iov_set(&dkey, dkey_name, 1);
	d_iov_set(&iod.iod_name, type == DAOS_IOD_ARRAY ? "a" : "s", 1);
	d_iov_set(&iov, bytes, *count);
	if (writes)
		return daos_obj_update(object, DAOS_TX_NONE, 0, &dkey, 1, &iod, &sgl, NULL);
	rc     = daos_obj_fetch(object, DAOS_TX_NONE, 0, &dkey, 1, &iod, &sgl, NULL, NULL);
	*count = iov.iov_len;
	return rc;
}

static void
check_refused(char *dkey, daos_iod_type_t type)
{
	char found[BYTES] = {0}, untouched[BYTES] = {0};

	CHECK_RC(transfer(clear, false, dkey, type, found, &(daos_size_t){BYTES}), -DER_CSUM);
	CHECK(memcmp(found, untouched, BYTES) == 0);
}

static void
tamper(daos_iod_type_t type)
{
	char        value[BYTES], found[BYTES], frame[2 * BYTES], again[2 * BYTES];
	daos_size_t count = sizeof(frame);

	memset(value, 'v', BYTES);
	OK(transfer(clear, true, "d", type, value, &(daos_size_t){BYTES}));
	OK(transfer(stored, false, "d", type, frame, &count));
	STEP("an overwrite with the same value is stored differently");
	OK(transfer(clear, true, "d", type, value, &(daos_size_t){BYTES}));
	OK(transfer(stored, false, "d", type, again, &(daos_size_t){sizeof(again)}));
	CHECK(count > 29 && memcmp(frame + 29, again + 29, count - 29) != 0);
	STEP("a flipped bit in any byte");
	for (daos_size_t at = 0; at < count; at++) {
		frame[at] ^= (char)(1 << at % 8);
		OK(transfer(stored, true, "d", type, frame, &count));
		check_refused("d", type);
		frame[at] ^= (char)(1 << at % 8);
	}
	STEP("a frame under another dkey, and back in its place");
	OK(transfer(stored, true, "e", type, frame, &count));
	check_refused("e", type);
	OK(transfer(stored, true, "d", type, frame, &count));
	OK(transfer(clear, false, "d", type, found, &(daos_size_t){BYTES}));
	CHECK(memcmp(found, value, BYTES) == 0);
}

int
main(void)
{
	daos_handle_t pool, cont, raw;
	daos_obj_id_t oid;

	check_open(&pool, &cont);
	OK(daos_cont_open(pool, getenv("DAOS_CONT"), DAOS_COO_RW | OPEN_STORED, &raw, NULL, NULL));
	oid = check_oid(cont, DAOS_OT_MULTI_HASHED, 0);
	OK(daos_obj_open(cont, oid, DAOS_OO_RW, &clear, NULL));
	OK(daos_obj_open(raw, oid, DAOS_OO_RW, &stored, NULL));
	tamper(DAOS_IOD_SINGLE);
	tamper(DAOS_IOD_ARRAY);
	OK(daos_obj_close(clear, NULL));
	OK(daos_obj_close(stored, NULL));
	OK(daos_cont_close(raw, NULL));
	check_close(pool, cont);
	return 0;
}
