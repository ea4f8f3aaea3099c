/*
 * Aim: a completion callback finds every output of its call set, and none changes afterwards.
 *
 * All outputs are members of `out`. Each callback copies it, and the copies must equal what it holds after the wait. Every call runs
 * with an event on a queue, without a queue, and as the child of a barrier. Its name is printed, for the check that none is missing.
 * A task calls the same functions with an event, so one task of each family stands for the others.
 */
#include "../../../libdaos/tests/c/check.h"
#include "../../../bindings/daos-sys/extensions.h"
#include <daos_s3.h>
#include <daos_fs_sys.h>
#include <daos_task.h>
#include <fcntl.h>
#include <gurt/common.h>

#define NO_TX DAOS_TX_NONE
#define ROOM  8

static struct outputs {
	daos_handle_t               handle;
	uint64_t                    size, number, numbers[ROOM];
	uint32_t                    count, iods;
	int                         integer;
	bool                        truncated;
	char                        data[256], marker[DS3_MAX_BUCKET_NAME];
	uuid_t                      uuid;
	d_iov_t                     iov;
	d_sg_list_t                 sgl;
	daos_iod_t                  iod;
	daos_iom_t                  map;
	daos_anchor_t               anchor;
	daos_key_desc_t             keys[ROOM];
	daos_recx_t                 recxs[ROOM];
	daos_epoch_range_t          epochs[ROOM];
	daos_obj_id_t               oids[ROOM];
	daos_array_iod_t            ranges;
	daos_array_stbuf_t          stat;
	daos_pool_info_t            pool;
	daos_target_info_t          target;
	daos_cont_info_t            cont;
	struct daos_pool_cont_info  conts[ROOM];
	struct daos_pool_cont_info2 filtered[ROOM];
	struct daos_oclass_attr     class;
	struct daos_oclass_list     classes;
	daos_oclass_id_t            class_ids[ROOM];
	struct daos_obj_attr        object;
	daos_pipeline_stats_t       statistics;
	d_rank_list_t              *ranks;
	daos_prop_t                *prop;
	ds3_t                      *store;
	ds3_bucket_t               *bucket;
	struct ds3_user_info        user;
	struct ds3_bucket_info      bucket_info;
} out, before, seen[2];

static enum { ON_QUEUE, WITHOUT_QUEUE, AS_CHILD, MODES } mode;
static int           callbacks, failures;
static daos_event_t  event, parent;
static daos_handle_t queue, pool, cont;
static const char   *pool_label;

static daos_key_t   dkey = {"d", 1, 1}, akey = {"a", 1, 1};
static d_iov_t      hello_iov = {"hello", 5, 5};
static d_sg_list_t  hello     = {1, 0, &hello_iov};
static daos_recx_t  extent    = {0, 5};
static daos_range_t whole     = {.rg_len = sizeof(out.data)}, five = {.rg_len = 5};
static const char  *names[]   = {"name"};
static const void  *values[]  = {"hello"};
static const size_t sizes[]   = {5};
static void        *buffers[] = {out.data};

static void
reset(const char *name)
{
	check_step = name;
	callbacks  = 0;
	memset(&out, 0, sizeof(out));
	d_iov_set(&out.iov, out.data, sizeof(out.data));
	out.sgl     = (d_sg_list_t){1, 0, &out.iov};
	out.iod     = (daos_iod_t){.iod_name = akey, .iod_type = DAOS_IOD_ARRAY, .iod_nr = 1, .iod_recxs = &extent};
	out.ranges  = (daos_array_iod_t){.arr_nr = 1, .arr_rgs = &whole};
	out.classes = (struct daos_oclass_list){.cl_nr = ROOM, .cl_cids = out.class_ids};
	out.number = out.count = out.integer = ROOM;
	out.numbers[0] = out.iods = 1;
	out.object.oa_oa          = &out.class;
	out.user.encoded = out.bucket_info.encoded = out.data;
	out.user.encoded_length = out.bucket_info.encoded_length = out.size = sizeof(out.data);
	memcpy(&before, &out, sizeof(out));
}

static int
observe(void *arg, daos_event_t *ev, int rc)
{
	CHECK(callbacks < 2);
	memcpy(&seen[callbacks++], &out, sizeof(out));
	return 0;
}

static void
compare(bool has_outputs)
{
	CHECK(callbacks == 2);
	CHECK(has_outputs == (memcmp(&before, &out, sizeof(out)) != 0));
	if (memcmp(&seen[0], &out, sizeof(out)) != 0 || memcmp(&seen[1], &out, sizeof(out)) != 0) {
		fprintf(stderr, "%s, mode %d: an output was set after a callback\n", check_step, mode);
		failures++;
	}
}

static void
begin(const char *name)
{
	reset(name);
	puts(name);
	OK(daos_event_init(&parent, queue, NULL));
	OK(daos_event_init(&event, mode == WITHOUT_QUEUE ? DAOS_HDL_INVAL : queue, mode == AS_CHILD ? &parent : NULL));
	OK(daos_event_register_comp_cb(&event, observe, NULL));
	OK(daos_event_register_comp_cb(mode == AS_CHILD ? &parent : &event, observe, NULL));
}

static void
end(int wanted, bool has_outputs)
{
	daos_event_t *polled;
	bool          done;

	if (mode == AS_CHILD)
		OK(daos_event_parent_barrier(&parent));
	if (mode == WITHOUT_QUEUE)
		OK(daos_event_test(&event, DAOS_EQ_WAIT, &done));
	else
		CHECK_RC(daos_eq_poll(queue, 1, DAOS_EQ_WAIT, 1, &polled), 1);
	CHECK_RC(event.ev_error, wanted);
	compare(has_outputs);
	OK(daos_event_fini(&event));
	OK(daos_event_fini(&parent));
}

#define CALL(wanted, has_outputs, function, ...)                                                                       \
	do {                                                                                                           \
		begin(#function);                                                                                      \
		OK(function(__VA_ARGS__, &event));                                                                     \
		end(wanted, has_outputs);                                                                              \
	} while (0)
#define SETS(...) CALL(0, true, __VA_ARGS__)
#define RUNS(...) CALL(0, false, __VA_ARGS__)

static int
task_completed(tse_task_t *task, void *arg)
{
	OK(task->dt_result);
	return observe(NULL, NULL, 0);
}

static int
dependent_body(tse_task_t *task)
{
	tse_task_complete(task, observe(NULL, NULL, 0));
	return 0;
}

/* The observers are the task's completion callback and a task that depends on it. */
static void
run_task(daos_opc_t opcode, const void *arguments, size_t size)
{
	tse_sched_t sched;
	tse_task_t *task, *dependent;
	bool        empty;

	OK(tse_sched_init(&sched, NULL, NULL));
	OK(daos_task_create(opcode, &sched, 0, NULL, &task));
	memcpy(daos_task_get_args(task), arguments, size);
	OK(tse_task_register_comp_cb(task, task_completed, NULL, 0));
	OK(tse_task_create(dependent_body, &sched, NULL, &dependent));
	OK(tse_task_register_deps(dependent, 1, &task));
	OK(tse_task_schedule(dependent, false));
	OK(tse_task_schedule(task, mode == ON_QUEUE));
	OK(daos_progress(&sched, DAOS_EQ_WAIT, &empty));
	tse_sched_fini(&sched);
	compare(true);
}

#define TASK(opcode, type, ...) (reset(#opcode), run_task(opcode, &(type){__VA_ARGS__}, sizeof(type)))

static void
pools(void)
{
	SETS(daos_mgmt_list_pools, NULL, &out.number, NULL);
	CALL(-DER_NONEXIST, false, daos_mgmt_get_bs_state, NULL, out.uuid, &out.integer);
	CALL(-DER_NO_PERM, false, daos_debug_set_params, NULL, -1, 0, 0, 0);
	SETS(daos_pool_connect2, pool_label, NULL, DAOS_PC_RW, &out.handle, &out.pool);
	pool = out.handle;
	SETS(daos_pool_query, pool, &out.ranks, &out.pool, NULL);
	d_rank_list_free(out.ranks);
	TASK(DAOS_OPC_POOL_QUERY, daos_pool_query_t, .poh = pool, .info = &out.pool);
	SETS(daos_pool_query_target, pool, 0, 0, &out.target);
	RUNS(daos_pool_set_attr, pool, 1, names, values, sizes);
	SETS(daos_pool_get_attr, pool, 1, names, buffers, &out.size);
	SETS(daos_pool_list_attr, pool, out.data, &out.size);
	RUNS(daos_pool_del_attr, pool, 1, names);
	SETS(daos_pool_list_cont, pool, &out.number, out.conts);
	SETS(daos_pool_filter_cont, pool, NULL, &out.number, out.filtered);
	RUNS(daos_pool_stop_svc, pool);
}

static void
containers(void)
{
	daos_prop_t *acl;

	SETS(daos_cont_create2, pool, &out.uuid, NULL);
	SETS(daos_cont_create_with_label, pool, "outputs", NULL, &out.uuid);
	SETS(daos_cont_open2, pool, "outputs", DAOS_COO_RW, &out.handle, &out.cont);
	cont = out.handle;
	SETS(daos_cont_query, cont, &out.cont, NULL);
	TASK(DAOS_OPC_CONT_QUERY, daos_cont_query_t, .coh = cont, .info = &out.cont);
	SETS(daos_cont_usage, cont, &out.size, &out.number);
	SETS(daos_cont_alloc_oids, cont, 1, &out.size);
	RUNS(daos_cont_set_attr, cont, 1, names, values, sizes);
	SETS(daos_cont_get_attr, cont, 1, names, buffers, &out.size);
	SETS(daos_cont_list_attr, cont, out.data, &out.size);
	RUNS(daos_cont_del_attr, cont, 1, names);
	SETS(daos_cont_get_acl, cont, &out.prop);
	acl = out.prop;
	RUNS(daos_cont_set_prop, cont, acl);
	RUNS(daos_cont_overwrite_acl, cont, daos_prop_entry_get(acl, DAOS_PROP_CO_ACL)->dpe_val_ptr);
	RUNS(daos_cont_update_acl, cont, daos_prop_entry_get(acl, DAOS_PROP_CO_ACL)->dpe_val_ptr);
	daos_prop_free(acl);
	RUNS(daos_cont_delete_acl, cont, DAOS_ACL_OWNER_GROUP, NULL);
	RUNS(daos_cont_set_owner, cont, NULL, "root@");
	RUNS(daos_cont_set_owner_no_check, cont, NULL, "root@");
	RUNS(daos_cont_status_clear, cont);
	CALL(-DER_INVAL, false, daos_cont_rekey, cont);
}

static void
objects(void)
{
	daos_iod_t      iod = {.iod_name = akey, .iod_type = DAOS_IOD_ARRAY, .iod_size = 1, .iod_nr = 1, .iod_recxs = &extent};
	daos_handle_t   object;
	daos_pipeline_t pipeline;

	SETS(daos_obj_query_class, cont, OC_S1, &out.class);
	struct daos_oclass_attr class = out.class;
	CALL(-DER_EXIST, false, daos_obj_register_class, cont, OC_S1, &class);
	SETS(daos_obj_list_class, cont, &out.classes, &out.anchor);
	SETS(daos_obj_open, cont, check_oid(cont, DAOS_OT_MULTI_HASHED, OC_S1), DAOS_OO_RW, &out.handle);
	object = out.handle;
	RUNS(daos_obj_update, object, NO_TX, 0, &dkey, 1, &iod, &hello);
	SETS(daos_obj_fetch, object, NO_TX, 0, &dkey, 1, &out.iod, &out.sgl, &out.map);
	TASK(DAOS_OPC_OBJ_FETCH, daos_obj_fetch_t, .oh = object, .dkey = &dkey, .nr = 1, .iods = &out.iod, .sgls = &out.sgl);
	SETS(daos_obj_list_dkey, object, NO_TX, &out.count, out.keys, &out.sgl, &out.anchor);
	SETS(daos_obj_list_akey, object, NO_TX, &dkey, &out.count, out.keys, &out.sgl, &out.anchor);
	SETS(daos_obj_list_recx, object, NO_TX, &dkey, &akey, &out.size, &out.count, out.recxs, out.epochs, &out.anchor, true);
	SETS(daos_obj_key2anchor, object, NO_TX, &dkey, NULL, &out.anchor);
	SETS(daos_obj_query, object, &out.object, NULL);
	SETS(daos_obj_query_key, object, NO_TX, DAOS_GET_MAX | DAOS_GET_RECX, &dkey, &akey, out.recxs);
	SETS(daos_obj_query_max_epoch, object, NO_TX, &out.number);
	daos_pipeline_init(&pipeline);
	SETS(daos_pipeline_run, cont, object, &pipeline, NO_TX, 0, NULL, &out.iods, &out.iod, &out.anchor, &out.count, out.keys,
	     &out.sgl, &out.sgl, out.numbers, NULL, &out.statistics);
	RUNS(daos_obj_punch_akeys, object, NO_TX, 0, &dkey, 1, &akey);
	RUNS(daos_obj_punch_dkeys, object, NO_TX, 0, 1, &dkey);
	RUNS(daos_obj_punch, object, NO_TX, 0);
	/* For the object table to list. */
	RUNS(daos_obj_update, object, NO_TX, 0, &dkey, 1, &iod, &hello);
	RUNS(daos_obj_close, object);
}

static void
arrays(void)
{
	daos_obj_id_t    oid = check_oid(cont, DAOS_OT_ARRAY, OC_S1);
	daos_array_iod_t iod = {.arr_nr = 1, .arr_rgs = &five};
	daos_handle_t    array;

	SETS(daos_array_open_with_attr, cont, check_oid(cont, DAOS_OT_ARRAY_BYTE, OC_S1), NO_TX, DAOS_OO_RW, 1, 64, &out.handle);
	OK(daos_array_close(out.handle, NULL));
	SETS(daos_array_create, cont, oid, NO_TX, 1, 64, &out.handle);
	OK(daos_array_close(out.handle, NULL));
	SETS(daos_array_open, cont, oid, NO_TX, DAOS_OO_RW, &out.size, &out.number, &out.handle);
	array = out.handle;
	RUNS(daos_array_write, array, NO_TX, &iod, &hello);
	SETS(daos_array_read, array, NO_TX, &out.ranges, &out.sgl);
	TASK(DAOS_OPC_ARRAY_READ, daos_array_io_t, .oh = array, .iod = &out.ranges, .sgl = &out.sgl);
	SETS(daos_array_get_size, array, NO_TX, &out.size);
	SETS(daos_array_stat, array, NO_TX, &out.stat);
	SETS(daos_array_stat_stored, array, NO_TX, &out.stat, &out.size);
	SETS(daos_array_seek, array, NO_TX, 0, true, &out.size);
	RUNS(daos_array_punch, array, NO_TX, &iod);
	RUNS(daos_array_set_size, array, NO_TX, 2);
	RUNS(daos_array_destroy, array, NO_TX);
	RUNS(daos_array_close, array);
}

static void
key_values(void)
{
	daos_handle_t kv, tx;

	SETS(daos_kv_open, cont, check_oid(cont, DAOS_OT_KV_HASHED, OC_S1), DAOS_OO_RW, &out.handle);
	kv = out.handle;
	SETS(daos_tx_open, cont, &out.handle, 0);
	tx = out.handle;
	RUNS(daos_kv_put, kv, tx, 0, "key", 5, "hello");
	RUNS(daos_tx_commit, tx);
	CALL(-DER_NO_PERM, false, daos_tx_restart, tx);
	RUNS(daos_tx_close, tx);
	TASK(DAOS_OPC_TX_OPEN, daos_tx_open_t, .coh = cont, .th = &out.handle);
	tx = out.handle;
	RUNS(daos_tx_abort, tx);
	RUNS(daos_tx_close, tx);
	SETS(daos_kv_get, kv, NO_TX, 0, "key", &out.size, out.data);
	CALL(-DER_REC2BIG, true, daos_kv_get, kv, NO_TX, 0, "key", &out.numbers[0], out.data);
	TASK(DAOS_OPC_KV_GET, daos_kv_get_t, .oh = kv, .key = "key", .buf_size = &out.size, .buf = out.data);
	SETS(daos_kv_list, kv, NO_TX, &out.count, out.keys, &out.sgl, &out.anchor);
	RUNS(daos_kv_remove, kv, NO_TX, 0, "key");
	RUNS(daos_kv_destroy, kv, NO_TX);
	RUNS(daos_kv_close, kv);
}

static int
any_object(daos_obj_id_t oid, d_iov_t *marker)
{
	return 1;
}

static void
snapshots(void)
{
	daos_epoch_t  epoch;
	daos_handle_t table;
	daos_obj_id_t oid;

	SETS(daos_cont_create_snap, cont, &out.number, NULL);
	SETS(daos_cont_create_snap_opt, cont, &out.number, NULL, DAOS_SNAP_OPT_CR);
	epoch = out.number;
	SETS(daos_cont_list_snap, cont, &out.integer, out.numbers, NULL, &out.anchor);
	SETS(daos_cont_subscribe, cont, &out.number);
	SETS(daos_tx_open_snap, cont, epoch, &out.handle);
	OK(daos_tx_close(out.handle, NULL));
	RUNS(daos_cont_snap_oit_create, cont, epoch, NULL);
	SETS(daos_oit_open, cont, epoch, &out.handle);
	table = out.handle;
	SETS(daos_oit_list, table, out.oids, &out.count, &out.anchor);
	oid = out.oids[0];
	SETS(daos_oit_list_unmarked, table, out.oids, &out.count, &out.anchor);
	SETS(daos_oit_list_filter, table, out.oids, &out.count, &out.anchor, any_object);
	RUNS(daos_oit_mark, table, oid, &hello_iov);
	RUNS(daos_cont_snap_oit_destroy, cont, table);
	RUNS(daos_oit_close, table);
	RUNS(daos_cont_aggregate, cont, epoch);
	RUNS(daos_cont_rollback, cont, epoch);
	RUNS(daos_cont_destroy_snap, cont, (daos_epoch_range_t){epoch, epoch});
}

static void
files(void)
{
	dfs_sys_t *mount;
	dfs_t     *dfs;
	dfs_obj_t *file;

	OK(dfs_sys_connect(pool_label, NULL, "files", O_RDWR | O_CREAT, 0, NULL, &mount));
	OK(dfs_sys2base(mount, &dfs));
	OK(dfs_sys_open(mount, "/file", S_IFREG | 0600, O_RDWR | O_CREAT, 0, 0, NULL, &file));
	SETS(dfs_read, dfs, file, &out.sgl, 0, &out.size);
	CHECK(out.size == 0);
	RUNS(dfs_write, dfs, file, &hello, 0);
	RUNS(dfs_writex, dfs, file, &(dfs_iod_t){1, &five}, &hello);
	RUNS(dfs_sys_write, mount, file, "hello", 0, &out.numbers[0]);
	SETS(dfs_read, dfs, file, &out.sgl, 0, &out.size);
	CHECK(out.size == 5);
	SETS(dfs_readx, dfs, file, &(dfs_iod_t){1, &whole}, &out.sgl, &out.size);
	SETS(dfs_sys_read, mount, file, out.data, 0, &out.size);

	/* Calls with an event that is in use are refused, and neither act nor set anything. */
	begin("dfs_write");
	OK(dfs_write(dfs, file, &hello, 0, &event));
	CHECK_RC(dfs_read(dfs, file, &out.sgl, 0, &out.size, &event), EPERM);
	CHECK_RC(dfs_write(dfs, file, &hello, 5, &event), EPERM);
	CHECK_RC(dfs_destroy(pool_label, NULL, "files", 1, &event), EPERM);
	end(0, false);
	OK(dfs_sys_close(file));
	OK(dfs_sys_disconnect(mount));
	RUNS(dfs_destroy, pool_label, NULL, "files", 0);
}

static void
buckets(void)
{
	struct ds3_user_info             user   = {"user", "user@here", names, 1, "hello", 5};
	struct ds3_bucket_info           info   = {"bucket", "hello", 5};
	struct ds3_multipart_upload_info upload = {"upload", "key", "hello", 5};
	ds3_t                           *store;
	ds3_bucket_t                    *bucket;
	ds3_obj_t                       *object;
	ds3_part_t                      *part;

	SETS(ds3_connect, pool_label, NULL, &out.store);
	store = out.store;
	RUNS(ds3_user_set, "user", &user, NULL, store);
	SETS(ds3_user_get, "user", &out.user, store);
	SETS(ds3_user_get_by_email, "user@here", &out.user, store);
	SETS(ds3_user_get_by_key, "name", &out.user, store);
	RUNS(ds3_user_remove, "user", &user, store);
	RUNS(ds3_bucket_create, "bucket", &info, NULL, store);
	SETS(ds3_bucket_list, &out.numbers[0], &out.bucket_info, out.marker, &out.truncated, store);
	SETS(ds3_bucket_open, "bucket", &out.bucket, store);
	bucket = out.bucket;
	RUNS(ds3_bucket_set_info, &info, bucket);
	SETS(ds3_bucket_get_info, &out.bucket_info, bucket);
	OK(ds3_obj_create("key", &object, bucket));
	RUNS(ds3_obj_write, "h", 0, &out.numbers[0], bucket, object);
	SETS(ds3_obj_read, out.data, 0, &out.size, bucket, object);
	OK(ds3_obj_close(object));
	OK(ds3_upload_init(&upload, "bucket", store));
	OK(ds3_part_open("bucket", "upload", 1, true, &part, store));
	RUNS(ds3_part_write, "h", 0, &out.numbers[0], part, store);
	SETS(ds3_part_read, out.data, 0, &out.size, part, store);
	RUNS(ds3_part_set_info, &(struct ds3_multipart_part_info){1, "hello", 5}, part, store);
	OK(ds3_part_close(part));
	RUNS(ds3_bucket_close, bucket);
	RUNS(ds3_bucket_destroy, "bucket", true, store);
	RUNS(ds3_disconnect, store);
}

static int
fail_as_stale(void *arg, daos_event_t *ev, int rc)
{
	return ESTALE;
}

static int
keep_result(void *arg, daos_event_t *ev, int rc)
{
	*(int *)arg = rc;
	return 0;
}

/* A call that fails in its last step has set no output, so its callbacks must not see a success. */
static void
late_failure(void)
{
	int result = 0;

	begin("daos_event_succeed");
	OK(daos_event_register_comp_cb(&event, keep_result, &result));
	OK(daos_event_set_finisher(&event, fail_as_stale, NULL));
	OK(daos_event_succeed(&event));
	end(ESTALE, false);
	CHECK_RC(result, -DER_STALE);
}

static void
leases(void)
{
	daos_handle_t holder;
	daos_obj_id_t oid     = {.lo = 1000};
	bool          is_held = false;

	OK(dfs_cont_create_with_label(pool, "leases", NULL, NULL, &holder, NULL));
	OK(daos_obj_generate_oid(holder, &oid, DAOS_OT_MULTI_HASHED, OC_S1, 0, 0));
	OK(daos_cont_begin_cache(holder));
	while (!is_held)
		OK(daos_cont_hold_exclusively(holder, oid, &dkey, &is_held));
	SETS(daos_cont_next_due, holder, &out.oids[0]);
	OK(daos_cont_return_due(holder, oid));
	OK(daos_cont_end_cache(holder));
	RUNS(daos_cont_serve_recalls, holder);
	OK(daos_cont_close(holder, NULL));
	OK(daos_cont_destroy(pool, "leases", 0, NULL));
}

int
main(void)
{
	pool_label = getenv("DAOS_POOL");
	OK(ds3_init());
	OK(daos_eq_create(&queue));
	for (mode = 0; mode < MODES; mode++) {
		pools();
		containers();
		objects();
		arrays();
		key_values();
		snapshots();
		buckets();
		files();
		leases();
		late_failure();
		RUNS(daos_cont_close, cont);
		RUNS(daos_cont_destroy2, pool, "outputs", 0);
		RUNS(daos_pool_disconnect, pool);
	}
	OK(daos_eq_destroy(queue, 0));
	OK(ds3_fini());
	return failures != 0;
}
