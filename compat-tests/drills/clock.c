/* Preloaded: the time of day is a year ahead while the file CLOCK_STEP exists. The machine's clock stays. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *time)
{
	static int (*next)(clockid_t, struct timespec *);

	if (!next)
		next = dlsym(RTLD_NEXT, "clock_gettime");
	int rc = next(clock, time), error = errno;

	if ((clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE) && access(getenv("CLOCK_STEP"), F_OK) == 0)
		time->tv_sec += 365 * 86400;
	errno = error;
	return rc;
}
