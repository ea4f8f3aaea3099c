/* small_stacks FILE: writes and reads it in glibc's threads for AIO, and in a thread with the smallest stack that there is. */
#include <aio.h>
#include <assert.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <string.h>
#include <unistd.h>

static char data[80000] = "written", found[sizeof data];

static void *
read_back(void *path)
{
	int fd = open(path, O_RDONLY);

	assert(read(fd, found, sizeof found) == sizeof found && close(fd) == 0);
	return NULL;
}

int
main(int count, char **words)
{
	struct aiocb        request = {.aio_buf = data, .aio_nbytes = sizeof data};
	const struct aiocb *list    = &request;
	pthread_attr_t      smallest;
	pthread_t           thread;

	assert(count == 2);
	request.aio_fildes = open(words[1], O_RDWR | O_CREAT, 0644);
	assert(aio_write(&request) == 0 && aio_suspend(&list, 1, NULL) == 0 && aio_return(&request) == sizeof data);

	assert(pthread_attr_init(&smallest) == 0 && pthread_attr_setstacksize(&smallest, PTHREAD_STACK_MIN) == 0);
	assert(pthread_create(&thread, &smallest, read_back, words[1]) == 0 && pthread_join(thread, NULL) == 0);
	/* An idle thread for AIO ends after a second, and closes its connections. */
	usleep(1500000);
	return memcmp(data, found, sizeof data) != 0;
}
