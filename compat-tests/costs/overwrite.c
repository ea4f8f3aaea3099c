/* overwrite CLASS DEPTH: fills a file of that class in $DAOS_POOL and $DAOS_CONT. Each line of input is a number of random 4 KiB overwrites,
 * of which DEPTH are in flight; the line is echoed when they are done. */
#include <daos.h>
#include <daos_fs.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

enum { PAGE = 4096, CHUNK = 1 << 20, FILE_BYTES = 16 << 20, DEPTH_MAX = 32 };

static char data[CHUNK];
static int depth;

static void must(int rc, const char *what)
{
	if (rc != 0) {
		fprintf(stderr, "overwrite: %s: error %d\n", what, rc);
		exit(1);
	}
}

static void overwrite(dfs_t *dfs, dfs_obj_t *file, daos_handle_t queue, long count)
{
	daos_event_t events[DEPTH_MAX], *idle[DEPTH_MAX];
	d_iov_t iov = {data, PAGE, PAGE};
	d_sg_list_t sgl = {.sg_nr = 1, .sg_iovs = &iov};
	int idle_count = depth;

	for (int i = 0; i < depth; i++)
		must(daos_event_init(idle[i] = &events[i], queue, NULL), "an event");
	while (count > 0 || idle_count < depth) {
		for (; count > 0 && idle_count > 0; count--)
			must(dfs_write(dfs, file, &sgl, random() % (FILE_BYTES / PAGE) * PAGE, idle[--idle_count]), "a write");
		int done = daos_eq_poll(queue, 1, DAOS_EQ_WAIT, depth - idle_count, idle + idle_count);
		must(done < 0 ? done : 0, "polling");
		for (; done > 0; done--)
			must(idle[idle_count++]->ev_error, "a write");
	}
	for (int i = 0; i < depth; i++)
		daos_event_fini(&events[i]);
}

int main(int argc, char **argv)
{
	d_iov_t iov = {data, CHUNK, CHUNK};
	d_sg_list_t sgl = {.sg_nr = 1, .sg_iovs = &iov};
	daos_handle_t queue;
	dfs_obj_t *file;
	dfs_t *dfs;
	long count;

	depth = argc == 3 ? atoi(argv[2]) : 0;
	must(depth < 1 || depth > DEPTH_MAX, "usage: overwrite CLASS DEPTH");
	for (size_t i = 0; i < sizeof data; i++)
		data[i] = random();
	must(dfs_init(), "dfs_init");
	must(dfs_connect(getenv("DAOS_POOL"), NULL, getenv("DAOS_CONT"), O_RDWR, NULL, &dfs), "connecting");
	must(daos_eq_create(&queue), "a queue");
	must(dfs_open(dfs, NULL, argv[1], S_IFREG | 0644, O_RDWR | O_CREAT, daos_oclass_name2id(argv[1]), 0, NULL, &file), "opening");
	for (long at = 0; at < FILE_BYTES; at += CHUNK)
		must(dfs_write(dfs, file, &sgl, at, NULL), "filling");
	while (scanf("%ld", &count) == 1) {
		overwrite(dfs, file, queue, count);
		printf("%ld\n", count);
		fflush(stdout);
	}
	must(dfs_release(file), "closing");
	must(daos_eq_destroy(queue, 0), "the queue");
	must(dfs_disconnect(dfs), "disconnecting");
	return dfs_fini();
}
