/* The functions that upstream lacks and the tools use: quotas, keys, losses, send and receive. */
#include "check.h"
#include "../../../bindings/daos-sys/extensions.h"
#include <unistd.h>

static daos_prop_t *
one_prop(uint32_t type, uint64_t value)
{
	daos_prop_t *prop = daos_prop_alloc(1);

	prop->dpp_entries[0].dpe_type = type;
	prop->dpp_entries[0].dpe_val  = value;
	return prop;
}

static void
quotas(daos_handle_t coh)
{
	static char   value[2 << 20];
	daos_prop_t  *quota = one_prop(DAOS_PROP_CO_QUOTA_BYTES, 1 << 20), *all = daos_prop_alloc(0);
	uint64_t      used[2], limit[2];
	daos_handle_t kv;

	STEP("a quota refuses what is too large, and counts what isn't");
	OK(daos_cont_usage(coh, used, limit, NULL));
	CHECK(limit[0] == 0 && limit[1] == 0);
	OK(daos_cont_set_prop(coh, quota, NULL));
	OK(daos_kv_open(coh, check_oid(coh, DAOS_OT_KV_HASHED, OC_S1), DAOS_OO_RW, &kv, NULL));
	CHECK_RC(daos_kv_put(kv, DAOS_TX_NONE, 0, "key", sizeof(value), value, NULL), -DER_NOSPACE);
	CHECK(daos_failure_cause(-DER_IO) == 0 && daos_failure_cause(-DER_NOSPACE) == 1);
	CHECK(strstr(daos_failure_reason(-DER_NOSPACE), "quota_bytes") != NULL);
	OK(daos_kv_put(kv, DAOS_TX_NONE, 0, "key", 1000, value, NULL));
	OK(daos_kv_close(kv, NULL));
	OK(daos_cont_usage(coh, used, limit, NULL));
	CHECK(limit[0] == 1 << 20 && used[0] > 1000 && used[0] < 1400 && used[1] == 1);

	STEP("a query for all properties has upstream's only");
	OK(daos_cont_query(coh, NULL, all, NULL));
	for (uint32_t i = 0; i < all->dpp_nr; i++)
		CHECK(all->dpp_entries[i].dpe_type < DAOS_PROP_CO_MAX);
	daos_prop_free(all);
	daos_prop_free(quota);
}

static void
backups(daos_handle_t poh, daos_handle_t coh)
{
	static char              token[DAOS_STREAM_TOKEN_LEN];
	int                      fd      = fileno(tmpfile());
	struct daos_send_args    send    = {.io.fd = fd, .name = "one"};
	struct daos_receive_args receive = {.io.fd = fd, .resumable = true, .checkpoint_bytes = 1 << 30};
	struct daos_stream_info  sent, received;
	daos_epoch_t             epoch;

	STEP("a stream arrives; one that is cut can be resumed or given up");
	OK(daos_cont_create_snap(coh, &epoch, "one", NULL));
	OK(daos_cont_send(poh, "extensions", &send, &sent));
	CHECK(sent.epoch == epoch && sent.objects == 1 && lseek(fd, 0, SEEK_SET) == 0);
	OK(daos_cont_receive(poh, "extensions-copy", &receive, &received));
	CHECK(received.bytes == sent.bytes && strcmp(received.name, "one") == 0);
	OK(daos_cont_destroy(poh, "extensions-copy", 0, NULL));

	CHECK(ftruncate(fd, (off_t)sent.bytes - 1) == 0 && lseek(fd, 0, SEEK_SET) == 0);
	CHECK_RC(daos_cont_receive(poh, "extensions-copy", &receive, &received), -DER_TRUNC);
	OK(daos_cont_receive_token(poh, "extensions-copy", token, sizeof(token)));
	CHECK(token[0] != 0);
	OK(daos_cont_receive_abort(poh, "extensions-copy"));
	CHECK_RC(daos_cont_receive_token(poh, "extensions-copy", token, sizeof(token)), -DER_NONEXIST);
}

static void
losses(daos_handle_t coh)
{
	daos_obj_id_t oid     = check_oid(coh, DAOS_OT_KV_HASHED, OC_S1);
	daos_epoch_t  epoch   = 1;
	bool          pending = true;
	uint32_t      version = 0;

	STEP("a container that has lost nothing has nothing to forget");
	OK(daos_cont_forget_losses(coh, NULL));
	OK(daos_cont_forget_losses(coh, &oid));
	OK(daos_cont_losses(coh, &epoch, &pending));
	OK(daos_cont_rebuild_version(coh, &version));
	CHECK(epoch == 0 && !pending && version > 0);
	pending = true;
	OK(daos_file_is_split(coh, oid, &pending));
	CHECK(!pending);
	CHECK_RC(daos_file_mend_split(coh, oid), -DER_NO_PERM);
	CHECK_RC(daos_cont_scan_objects(coh, 1, NULL, NULL), -DER_INVAL);
	CHECK_RC(daos_cont_scan_files(coh, 1, NULL, NULL), -DER_INVAL);
	CHECK_RC(daos_cont_losses(coh, NULL, &pending), -DER_INVAL);
	CHECK_RC(daos_cont_forget_losses(DAOS_HDL_INVAL, NULL), -DER_NO_HDL);
}

static void
refusals(daos_handle_t poh)
{
	daos_prop_t  *prop = one_prop(DAOS_PROP_CO_REDUN_FAC, 0);
	daos_handle_t coh;
	bool          has_md_on_ssd;
	uint32_t      retired = 1;

	STEP("a missing container and a redundancy that can't be had have reasons");
	daos_failure_set_reported(true);
	CHECK_RC(daos_cont_open(poh, "hmoe", DAOS_COO_RO, &coh, NULL, NULL), -DER_NONEXIST);
	CHECK(strstr(daos_failure_reason(-DER_NONEXIST), "no such container") != NULL);
	OK(daos_cont_check_props(poh, prop));
	prop->dpp_entries[0].dpe_val = 4;
	CHECK_RC(daos_cont_check_props(poh, prop), -DER_INVAL);
	CHECK(strstr(daos_failure_reason(-DER_INVAL), "fault domains") != NULL);
	CHECK_RC(daos_pool_has_md_on_ssd(DAOS_HDL_INVAL, &has_md_on_ssd), -DER_NO_HDL);
	OK(daos_pool_retired_targets(poh, &retired));
	CHECK(retired == 0);
	daos_failure_set_reported(false);
	daos_prop_free(prop);
}

static void
lock_requests(daos_handle_t coh, bool is_encrypted)
{
	/* Version 1, and a change of nothing. */
	uint8_t       nothing[8] = {1}, reply[4096];
	size_t        size       = sizeof(reply) - 1;
	daos_obj_id_t oid        = {.lo = 7000};
	daos_handle_t oh;
	d_iov_t       request;

	STEP("a request about locks is checked, and answered if the engines can read the container");
	OK(daos_obj_generate_oid(coh, &oid, DAOS_OT_MULTI_LEXICAL, OC_S1, 0, 0));
	OK(daos_obj_open(coh, oid, DAOS_OO_RW, &oh, NULL));
	d_iov_set(&request, nothing, sizeof(nothing));
	CHECK_RC(daos_obj_change_locks(oh, &request, reply, &size), -DER_INVAL);
	size = sizeof(reply);
	OK(daos_obj_change_locks(oh, &request, reply, &size));
	CHECK((size == 0) == is_encrypted);
	size       = sizeof(reply);
	nothing[0] = 2;
	CHECK_RC(daos_obj_change_locks(oh, &request, reply, &size), -DER_INVAL);
	OK(daos_obj_close(oh, NULL));
}

static void
claims(daos_handle_t coh)
{
	static daos_obj_id_t files[3000];

	STEP("more files than fit into one request are claimed, and given up");
	for (int i = 0; i < 3000; i++)
		files[i].lo = i;
	CHECK_RC(daos_cont_claim_files(coh, 1, NULL), -DER_INVAL);
	OK(daos_cont_claim_files(coh, 3000, files));
	OK(daos_cont_claim_files(coh, 0, NULL));
}

static bool
waits_for(uint64_t limit_ms, uint64_t waited_ms, bool is_evicted)
{
	return is_evicted || waited_ms < limit_ms;
}

static void
evictions(daos_handle_t poh, daos_handle_t coh)
{
	daos_cont_info_t info;
	daos_handle_t    other;

	OK(daos_outlast_agent());

	STEP("endpoints are shared once");
	CHECK_RC(daos_share_endpoints(0), -DER_INVAL);
	OK(daos_share_endpoints(1));
	CHECK_RC(daos_share_endpoints(2), -DER_ALREADY);

	STEP("an evicted handle comes back only for a waiter, and not beside an exclusive one");
	OK(daos_cont_open(poh, "extensions", DAOS_COO_EX | DAOS_COO_EVICT_ALL | DAOS_COO_RO_MDSTATS, &other, NULL, NULL));
	OK(daos_set_waiter(waits_for, 4000));
	CHECK_RC(daos_cont_query(coh, &info, NULL, NULL), -DER_TIMEDOUT);
	OK(daos_set_waiter(NULL, 0));
	OK(daos_cont_close(other, NULL));
	CHECK_RC(daos_cont_query(coh, &info, NULL, NULL), -DER_NO_HDL);
	OK(daos_set_waiter(waits_for, 150000));
	OK(daos_cont_query(coh, &info, NULL, NULL));
	CHECK(info.ci_nhandles == 1);
}

int
main(void)
{
	daos_prop_t  *encrypted = one_prop(DAOS_PROP_CO_ENCRYPT, DAOS_PROP_CO_ENCRYPT_AES_GCM256);
	daos_handle_t poh, plain, coh;

	check_open(&poh, &plain);
	OK(daos_cont_create_with_label(poh, "extensions", encrypted, NULL, NULL));
	OK(daos_cont_open(poh, "extensions", DAOS_COO_RW, &coh, NULL, NULL));
	STEP("only an encrypted container has a key to wrap anew");
	OK(daos_cont_rekey(coh, NULL));
	CHECK_RC(daos_cont_rekey(plain, NULL), -DER_INVAL);
	quotas(coh);
	backups(poh, coh);
	losses(coh);
	refusals(poh);
	lock_requests(plain, false);
	lock_requests(coh, true);
	claims(coh);
	evictions(poh, coh);
	OK(daos_cont_close(coh, NULL));
	OK(daos_cont_destroy(poh, "extensions", 0, NULL));
	daos_prop_free(encrypted);
	check_close(poh, plain);
	return 0;
}
