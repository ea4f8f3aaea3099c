/*
 * training CLASS COUNT: a mixed load of COUNT steps on objects of a class. The compiler lays the data path out by it: see build.sh.
 *
 * It is unlike the benchmarks, which repeat one operation of one size: here kind, size, offset and queue depth are drawn at random, so
 * that the profile favours no row of theirs.
 */
#include <daos.h>
#include <daos_fs.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>

#define OK(call) check(call, #call)

enum { DEPTH = 48, LISTED = 40, LARGE = 3 << 19, KEYS = 5000, FILE_BYTES = 96 << 20, NAMES = 700 };

/* An operation under way, and all that it points to. */
static struct slot {
	daos_event_t event;
	char key[32];
	d_iov_t dkey, iov;
	d_sg_list_t sgl;
	daos_iod_t iod;
	daos_size_t size;
	daos_off_t offset;
	char data[LARGE];
} slots[DEPTH];

typedef int operation(struct slot *, daos_event_t *);

static daos_handle_t queue, kv, object;
static dfs_t *dfs, *second;
static dfs_obj_t *folder, *file;

static void
check(int rc, const char *call)
{
	if (rc != 0) {
		fprintf(stderr, "training: %s: %d\n", call, rc);
		exit(1);
	}
}

/* Below `limit`; the same numbers in every run. */
static size_t
uniform(size_t limit)
{
	return (size_t)lrand48() % limit;
}

/* From 1 to `limit`, each power of two as likely as any other. */
static size_t
log_uniform(size_t limit)
{
	size_t bits = 64 - __builtin_clzl(limit), low = (size_t)1 << uniform(bits), size = low + uniform(low);

	return size < limit ? size : limit;
}

static int
put(struct slot *slot, daos_event_t *event)
{
	return daos_kv_put(kv, DAOS_TX_NONE, 0, slot->key, slot->size, slot->data, event);
}

static int
get(struct slot *slot, daos_event_t *event)
{
	return daos_kv_get(kv, DAOS_TX_NONE, 0, slot->key, &slot->size, slot->data, event);
}

static int
update(struct slot *slot, daos_event_t *event)
{
	return daos_obj_update(object, DAOS_TX_NONE, 0, &slot->dkey, 1, &slot->iod, &slot->sgl, event);
}

static int
fetch(struct slot *slot, daos_event_t *event)
{
	return daos_obj_fetch(object, DAOS_TX_NONE, 0, &slot->dkey, 1, &slot->iod, &slot->sgl, NULL, event);
}

static int
write_part(struct slot *slot, daos_event_t *event)
{
	return dfs_write(dfs, file, &slot->sgl, slot->offset, event);
}

static int
read_part(struct slot *slot, daos_event_t *event)
{
	return dfs_read(dfs, file, &slot->sgl, slot->offset, &slot->size, event);
}

/* Starts any data operation; without an event it blocks. */
static void
begin(struct slot *slot, daos_event_t *event)
{
	static operation *const kinds[] = {put, get, get, update, fetch, write_part, read_part, read_part};
	operation *what = kinds[uniform(sizeof(kinds) / sizeof(*kinds))];
	bool is_file = what == write_part || what == read_part;
	/* A value is read into room for the largest. */
	size_t bytes = is_file ? log_uniform(uniform(8) ? 100000 : LARGE) : what == get || what == fetch ? 12000 : log_uniform(12000);
	int number = uniform(KEYS);

	d_iov_set(&slot->dkey, slot->key, sprintf(slot->key, "%0*d", 4 + number % 24, number));
	d_iov_set(&slot->iov, slot->data, bytes);
	slot->sgl = (d_sg_list_t){.sg_nr = 1, .sg_iovs = &slot->iov};
	slot->iod = (daos_iod_t){.iod_type = DAOS_IOD_SINGLE, .iod_nr = 1, .iod_size = what == fetch ? DAOS_REC_ANY : bytes};
	d_iov_set(&slot->iod.iod_name, "value", 5);
	slot->size = bytes;
	slot->offset = uniform(FILE_BYTES);
	OK(what(slot, event));
}

/* So many data operations, with `depth` under way. */
static void
burst(int count, int depth)
{
	daos_event_t *idle[DEPTH];
	int begun = 0, ready = depth;

	for (int i = 0; i < depth; i++)
		idle[i] = &slots[i].event;
	for (int done = 0; done < count; done += ready) {
		for (int i = 0; i < ready && begun < count; i++, begun++)
			begin((struct slot *)idle[i], idle[i]);
		ready = daos_eq_poll(queue, 1, DAOS_EQ_WAIT, DEPTH, idle);
		check(ready < 0 ? ready : 0, "daos_eq_poll");
		for (int i = 0; i < ready; i++)
			OK(idle[i]->ev_error);
	}
}

static void
list(dfs_t *mount)
{
	static struct dirent entries[LISTED];
	static struct stat of_entries[LISTED];
	daos_anchor_t anchor = {0};

	if (uniform(2))
		OK(dfs_readdir(mount, folder, &anchor, &(uint32_t){LISTED}, entries));
	else
		OK(dfs_readdirplus(mount, folder, &anchor, &(uint32_t){LISTED}, entries, of_entries));
}

/* Does something to any name, by either mount: makes a file there, or else looks at it, reads, changes, renames or removes it. */
static void
use_name(daos_oclass_id_t class)
{
	dfs_t *mount = uniform(4) ? dfs : second;
	d_sg_list_t sgl = {.sg_nr = 1, .sg_iovs = &slots->iov};
	char name[32], other[32];
	struct stat attributes;
	dfs_obj_t *opened;
	int rc;

	sprintf(name, "file-%zu.dat", uniform(NAMES));
	sprintf(other, "file-%zu.dat", uniform(NAMES));
	d_iov_set(&slots->iov, slots->data, log_uniform(60000));
	rc = dfs_stat(mount, folder, name, &attributes);
	if (rc == ENOENT) {
		OK(dfs_open(mount, folder, name, S_IFREG | 0644, O_CREAT | O_EXCL | O_RDWR, class, 0, NULL, &opened));
		OK(dfs_write(mount, opened, &sgl, 0, NULL));
		OK(dfs_release(opened));
		return;
	}
	OK(rc);
	switch (uniform(8)) {
	case 0:
		OK(dfs_chmod(mount, folder, name, S_IFREG | 0600));
		break;
	case 1:
		OK(dfs_move(mount, folder, name, folder, other, NULL));
		break;
	case 2:
	case 3:
		OK(dfs_remove(mount, folder, name, false, NULL));
		break;
	case 4:
		list(mount);
		break;
	default:
		OK(dfs_lookup_rel(mount, folder, name, O_RDONLY, &opened, NULL, NULL));
		OK(dfs_read(mount, opened, &sgl, 0, &slots->size, NULL));
		OK(dfs_release(opened));
	}
}

int
main(int argc, char **argv)
{
	daos_obj_id_t of_kv = {.lo = 1ull << 40}, of_object = of_kv;
	daos_handle_t pool, cont;

	check(argc != 3, "usage: training CLASS COUNT");
	OK(daos_init());
	daos_oclass_id_t class = daos_oclass_name2id(argv[1]);
	int count = atoi(argv[2]);

	OK(daos_pool_connect(getenv("DAOS_POOL"), NULL, DAOS_PC_RW, &pool, NULL, NULL));
	OK(daos_cont_open(pool, getenv("DAOS_CONT"), DAOS_COO_RW, &cont, NULL, NULL));
	OK(daos_obj_generate_oid(cont, &of_kv, DAOS_OT_KV_HASHED, class, 0, 0));
	OK(daos_obj_generate_oid(cont, &of_object, DAOS_OT_MULTI_HASHED, class, 0, 0));
	OK(daos_kv_open(cont, of_kv, DAOS_OO_RW, &kv, NULL));
	OK(daos_obj_open(cont, of_object, DAOS_OO_RW, &object, NULL));
	OK(dfs_mount(pool, cont, O_RDWR, &dfs));
	OK(dfs_mount(pool, cont, O_RDWR, &second));
	OK(dfs_open(dfs, NULL, argv[1], S_IFDIR | 0755, O_CREAT | O_RDWR, 0, 0, NULL, &folder));
	OK(dfs_open(dfs, NULL, "data", S_IFREG | 0644, O_CREAT | O_RDWR, class, 0, NULL, &file));
	OK(daos_eq_create(&queue));
	for (int i = 0; i < DEPTH; i++)
		OK(daos_event_init(&slots[i].event, queue, NULL));

	srand48(1);
	for (int step = 0; step < count; step++) {
		use_name(class);
		begin(slots, NULL);
		if (uniform(40) == 0)
			burst(log_uniform(400), log_uniform(DEPTH));
	}
	return 0;
}
