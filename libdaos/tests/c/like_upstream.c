/* Aim: results that programs rely on and the headers leave open, as a running upstream gives them. */
#include "check.h"
#include <errno.h>

extern const char *daos_failure_reason(int rc);
extern void        daos_failure_note(int rc, const char *reason);
extern int         daos_failure_cause(int rc);
extern void        daos_failure_note_cause(int cause);

static int
transfer(bool writes, daos_handle_t oh, daos_handle_t th, daos_key_t *dkey, daos_iod_t *iod, void *bytes, size_t size)
{
	d_iov_t     iov;
	d_sg_list_t sgl = {.sg_nr = 1, .sg_iovs = &iov};

	d_iov_set(&iov, bytes, size);
	if (writes)
		return daos_obj_update(oh, th, 0, dkey, 1, iod, &sgl, NULL);
	return daos_obj_fetch(oh, th, 0, dkey, 1, iod, &sgl, NULL, NULL);
}

static void
objects(daos_handle_t coh)
{
	const size_t  key_max = 1 << 20;
	char         *key = calloc(1, key_max + 1), out[9] = "abcdefgh", in[9] = "";
	daos_recx_t   recx = {.rx_idx = (1ULL << 63) - 1, .rx_nr = 1};
	daos_iod_t    iod = {.iod_type = DAOS_IOD_SINGLE, .iod_size = 8, .iod_nr = 1, .iod_recxs = (daos_recx_t *)8};
	daos_obj_id_t oid = check_oid(coh, DAOS_OT_MULTI_HASHED, OC_S1);
	daos_key_t    dkey;
	daos_handle_t oh, th;
	daos_epoch_t  epoch;

	CHECK(key != NULL);
	OK(daos_obj_open(coh, oid, DAOS_OO_RW, &oh, NULL));

	STEP("keys of 1 MiB; the extents of a single value aren't looked at");
	d_iov_set(&dkey, key, key_max);
	d_iov_set(&iod.iod_name, key, key_max);
	OK(transfer(true, oh, DAOS_TX_NONE, &dkey, &iod, out, 8));
	OK(transfer(false, oh, DAOS_TX_NONE, &dkey, &iod, in, 8));
	CHECK(strcmp(in, out) == 0);
	OK(daos_obj_verify(coh, oid, DAOS_EPOCH_MAX));
	d_iov_set(&dkey, key, key_max + 1);
	CHECK_RC(transfer(true, oh, DAOS_TX_NONE, &dkey, &iod, out, 8), -DER_INVAL);

	STEP("an extent that ends at 2^63, and a fetch with another record size, which is told the true one");
	d_iov_set(&dkey, "d", 1);
	d_iov_set(&iod.iod_name, "a", 1);
	iod.iod_type  = DAOS_IOD_ARRAY;
	iod.iod_recxs = &recx;
	OK(transfer(true, oh, DAOS_TX_NONE, &dkey, &iod, out, 8));
	memset(in, 0, sizeof(in));
	iod.iod_size = 4;
	OK(transfer(false, oh, DAOS_TX_NONE, &dkey, &iod, in, 8));
	CHECK(iod.iod_size == 8 && strcmp(in, out) == 0);

	STEP("a snapshot handle in the far future reads the present");
	OK(daos_cont_create_snap(coh, &epoch, NULL, NULL));
	OK(daos_tx_open_snap(coh, epoch << 1, &th, NULL));
	OK(transfer(true, oh, DAOS_TX_NONE, &dkey, &iod, "12345678", 8));
	OK(transfer(false, oh, th, &dkey, &iod, in, 8));
	CHECK(strcmp(in, "12345678") == 0);
	OK(daos_tx_close(th, NULL));
	OK(daos_cont_destroy_snap(coh, (daos_epoch_range_t){epoch, epoch}, NULL));
	OK(daos_obj_close(oh, NULL));

	STEP("the class with a replica in every fault domain, where there is one");
	OK(daos_obj_open(coh, check_oid(coh, DAOS_OT_MULTI_HASHED, OC_RP_XSF), DAOS_OO_RW, &oh, NULL));
	OK(transfer(true, oh, DAOS_TX_NONE, &dkey, &iod, out, 8));
	OK(transfer(false, oh, DAOS_TX_NONE, &dkey, &iod, in, 8));
	CHECK(strcmp(in, out) == 0);
	OK(daos_obj_punch_dkeys(oh, DAOS_TX_NONE, 0, 1, &dkey, NULL));
	OK(daos_obj_punch(oh, DAOS_TX_NONE, 0, NULL));
	OK(daos_obj_close(oh, NULL));
	free(key);
}

static void
properties(daos_handle_t poh, daos_handle_t coh)
{
	daos_prop_t *prop = daos_prop_alloc(1);
	const char  *reason;

	STEP("the limit of snapshots can be changed");
	prop->dpp_entries[0].dpe_type = DAOS_PROP_CO_SNAPSHOT_MAX;
	prop->dpp_entries[0].dpe_val  = 0;
	OK(daos_cont_set_prop(coh, prop, NULL));

	STEP("a cipher without authentication is refused, and the reason is told once");
	prop->dpp_entries[0].dpe_type = DAOS_PROP_CO_ENCRYPT;
	prop->dpp_entries[0].dpe_val  = DAOS_PROP_CO_ENCRYPT_AES_XTS256;
	CHECK_RC(daos_cont_create(poh, NULL, prop, NULL), -DER_NOTSUPPORTED);
	reason = daos_failure_reason(-DER_NOTSUPPORTED);
	CHECK(reason != NULL && strstr(reason, "encryption") != NULL);
	CHECK(daos_failure_reason(-DER_NOTSUPPORTED) == NULL);
	daos_failure_note(EINVAL, "why");
	daos_failure_note_cause(-DER_NO_HDL);
	CHECK(daos_failure_cause(EINVAL) == -DER_NO_HDL);
	reason = daos_failure_reason(EINVAL);
	CHECK(reason != NULL && strcmp(reason, "why") == 0);
	daos_prop_free(prop);
}

int
main(void)
{
	daos_mgmt_pool_info_t pool;
	daos_size_t           count = 0;
	daos_handle_t         poh, coh;

	check_open(&poh, &coh);
	objects(coh);
	properties(poh, coh);

	STEP("too little room for the pools");
	CHECK_RC(daos_mgmt_list_pools(NULL, &count, &pool, NULL), -DER_OVERFLOW);
	CHECK(count >= 1);
	check_close(poh, coh);
	return 0;
}
