/*
 * transfers POOL CONT MODE BYTES DEPTH FILE_BYTES SECONDS: reads or writes a file through libdfs, and prints operations per second.
 *
 * MODE is one of fio's: read, write, randread, randwrite. `write` goes through the file once, whatever time that takes.
 * It uses only upstream's API.
 */
#include <daos.h>
#include <daos_fs.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "measure.h"

#define DEPTH_MAX 64

struct request {
	daos_event_t event;
	d_iov_t      iov;
	d_sg_list_t  sgl;
	daos_size_t  moved;
};

static dfs_t     *dfs;
static dfs_obj_t *file;
static bool       writes, is_random;
static size_t     bytes, blocks, begun;
static double     deadline;

/* Begins the next operation, unless the run is over. Without an event it waits for it. */
static bool begin(struct request *request, daos_event_t *event)
{
	daos_off_t offset = (is_random ? (size_t)random() : begun) % blocks * bytes;

	CHECK(request->moved != bytes);
	if (writes && !is_random ? begun == blocks : now() >= deadline)
		return false;
	begun++;
	if (writes)
		CHECK(dfs_write(dfs, file, &request->sgl, offset, event));
	else
		CHECK(dfs_read(dfs, file, &request->sgl, offset, &request->moved, event));
	return true;
}

static void run(daos_handle_t queue, struct request *requests, int depth)
{
	daos_event_t *done[DEPTH_MAX];
	int           running = 0;

	while (depth == 1 && begin(requests, NULL))
		;
	for (int i = 0; i < depth; i++)
		running += begin(&requests[i], &requests[i].event);
	while (running > 0) {
		int count = daos_eq_poll(queue, 1, DAOS_EQ_WAIT, DEPTH_MAX, done);

		CHECK(count < 0 ? count : 0);
		for (int i = 0; i < count; i++) {
			CHECK(done[i]->ev_error);
			running -= !begin((struct request *)done[i], done[i]);
		}
	}
}

int main(int argc, char **argv)
{
	static struct request requests[DEPTH_MAX];
	int                   depth = argc == 8 ? atoi(argv[5]) : 0;
	daos_handle_t         queue;
	double                start;

	CHECK(depth < 1 || depth > DEPTH_MAX);
	writes    = strstr(argv[3], "write");
	is_random = strstr(argv[3], "rand");
	bytes     = atol(argv[4]);
	blocks    = atol(argv[6]) / bytes;
	CHECK(dfs_init());
	CHECK(dfs_connect(argv[1], NULL, argv[2], O_RDWR, NULL, &dfs));
	CHECK(dfs_open(dfs, NULL, "transfers", S_IFREG | 0644, O_RDWR | O_CREAT, 0, 0, NULL, &file));
	CHECK(daos_eq_create(&queue));
	for (struct request *request = requests; request < requests + depth; request++) {
		char *data = malloc(bytes);

		CHECK(data == NULL);
		for (size_t at = 0; at < bytes; at++)
			data[at] = random();
		d_iov_set(&request->iov, data, bytes);
		request->sgl   = (d_sg_list_t){.sg_nr = 1, .sg_iovs = &request->iov};
		request->moved = bytes;
		CHECK(daos_event_init(&request->event, queue, NULL));
	}

	start    = now();
	deadline = start + atof(argv[7]);
	run(queue, requests, depth);
	printf("%f\n", begun / (now() - start));

	for (int i = 0; i < depth; i++)
		CHECK(daos_event_fini(&requests[i].event));
	return daos_eq_destroy(queue, 0) || dfs_release(file) || dfs_disconnect(dfs) || dfs_fini();
}
