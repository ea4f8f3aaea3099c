/*
 * training CLASS COUNT: what programs mostly do, COUNT times each, on objects of a class. The compiler lays the data path out by it:
 * see build.sh.
 */
#include <daos.h>
#include <daos_fs.h>
#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>

#define OK(call) check(call, #call)

enum { DEPTH = 32, LISTED = 64, LARGE = 1 << 20 };

/* An operation under way, and all that it points to. */
static struct slot {
	daos_event_t event;
	char key[32];
	d_iov_t dkey, iov;
	d_sg_list_t sgl;
	daos_iod_t iod;
	daos_size_t size;
	char data[LARGE];
} slots[DEPTH];

typedef int operation(struct slot *, int number, daos_event_t *);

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

static int
put(struct slot *slot, int number, daos_event_t *event)
{
	return daos_kv_put(kv, DAOS_TX_NONE, 0, slot->key, slot->size, slot->data, event);
}

static int
get(struct slot *slot, int number, daos_event_t *event)
{
	return daos_kv_get(kv, DAOS_TX_NONE, 0, slot->key, &slot->size, slot->data, event);
}

static int
update(struct slot *slot, int number, daos_event_t *event)
{
	return daos_obj_update(object, DAOS_TX_NONE, 0, &slot->dkey, 1, &slot->iod, &slot->sgl, event);
}

static int
fetch(struct slot *slot, int number, daos_event_t *event)
{
	return daos_obj_fetch(object, DAOS_TX_NONE, 0, &slot->dkey, 1, &slot->iod, &slot->sgl, NULL, event);
}

static int
write_part(struct slot *slot, int number, daos_event_t *event)
{
	return dfs_write(dfs, file, &slot->sgl, number * slot->size, event);
}

static int
read_part(struct slot *slot, int number, daos_event_t *event)
{
	return dfs_read(dfs, file, &slot->sgl, number * slot->size, &slot->size, event);
}

static void
begin(operation *what, struct slot *slot, int number, size_t bytes, daos_event_t *event)
{
	d_iov_set(&slot->dkey, slot->key, sprintf(slot->key, "name.%d", number));
	d_iov_set(&slot->iov, slot->data, bytes);
	slot->sgl = (d_sg_list_t){.sg_nr = 1, .sg_iovs = &slot->iov};
	slot->iod = (daos_iod_t){.iod_type = DAOS_IOD_SINGLE, .iod_nr = 1, .iod_size = bytes};
	d_iov_set(&slot->iod.iod_name, "value", 5);
	slot->size = bytes;
	OK(what(slot, number, event));
}

/* All with `depth` under way, then a quarter once more by calls that block. */
static void
repeat(operation *what, int count, size_t bytes, int depth)
{
	daos_event_t *idle[DEPTH];
	int begun = 0, ready = depth;

	for (int i = 0; i < depth; i++)
		idle[i] = &slots[i].event;
	for (int done = 0; done < count; done += ready) {
		for (int i = 0; i < ready && begun < count; i++)
			begin(what, (struct slot *)idle[i], begun++, bytes, idle[i]);
		ready = daos_eq_poll(queue, 1, DAOS_EQ_WAIT, DEPTH, idle);
		check(ready < 0 ? ready : 0, "daos_eq_poll");
		for (int i = 0; i < ready; i++)
			OK(idle[i]->ev_error);
	}
	for (int number = 0; number < count / 4; number++)
		begin(what, slots, number, bytes, NULL);
}

/* Files come, are looked at and renamed; every second one goes, half of them by mounts that have not seen the name. */
static void
names(const char *place, int count, daos_oclass_id_t class)
{
	static struct dirent entries[LISTED];
	static struct stat of_entries[LISTED];
	daos_anchor_t anchor = {0};

	for (int number = 0; number < count; number++) {
		char name[32], other[32];
		struct stat attributes;
		dfs_obj_t *made;

		sprintf(name, "new.%d", number);
		sprintf(other, "file.%d", number);
		OK(dfs_open(dfs, folder, name, S_IFREG | 0644, O_CREAT | O_EXCL | O_RDWR, class, 0, NULL, &made));
		OK(dfs_release(made));
		OK(dfs_open(dfs, folder, name, S_IFREG, O_RDONLY, 0, 0, NULL, &made));
		OK(dfs_release(made));
		OK(dfs_stat(dfs, folder, name, &attributes));
		if (number % 2) {
			OK(dfs_move(number % 4 == 1 ? dfs : second, folder, name, folder, other, NULL));
			OK(dfs_remove(dfs, folder, other, false, NULL));
		} else {
			snprintf(other, sizeof(other), "/%s/new.%d", place, number);
			OK(dfs_lookup(dfs, other, O_RDONLY, &made, NULL, &attributes));
			OK(dfs_release(made));
		}
	}
	for (int calls = 0; calls < count / 4; calls++) {
		OK(dfs_readdir(dfs, folder, &anchor, &(uint32_t){LISTED}, entries));
		if (daos_anchor_is_eof(&anchor) || calls % 8 == 0)
			anchor = (daos_anchor_t){0};
	}
	for (anchor = (daos_anchor_t){0}; !daos_anchor_is_eof(&anchor);)
		OK(dfs_readdirplus(dfs, folder, &anchor, &(uint32_t){LISTED}, entries, of_entries));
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
	OK(dfs_open(dfs, folder, "data", S_IFREG | 0644, O_CREAT | O_RDWR, class, 0, NULL, &file));
	OK(daos_eq_create(&queue));
	for (int i = 0; i < DEPTH; i++)
		OK(daos_event_init(&slots[i].event, queue, NULL));

	repeat(put, 4 * count, 64, DEPTH);
	repeat(get, 4 * count, 64, DEPTH);
	repeat(update, count, 2048, DEPTH);
	repeat(fetch, count, 2048, DEPTH);
	repeat(write_part, count / 2, 4096, DEPTH);
	repeat(read_part, count / 2, 4096, DEPTH);
	repeat(write_part, 64, LARGE, 4);
	repeat(read_part, 64, LARGE, 4);
	names(argv[1], count, class);
	return 0;
}
