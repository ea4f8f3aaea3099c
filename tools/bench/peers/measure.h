/* What the C programs of the comparisons share. */
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#define CHECK(call) check(call, #call)

static void check(int rc, const char *call)
{
	if (rc != 0) {
		fprintf(stderr, "%s: %d\n", call, rc);
		exit(1);
	}
}

static double now(void)
{
	struct timespec time;

	clock_gettime(CLOCK_MONOTONIC, &time);
	return time.tv_sec + time.tv_nsec / 1e9;
}
