/*
 * Preloaded in upstream's engines by upstream.py, so that they can share a core and keep durable data in a file without huge pages.
 *
 * SHIM_DISK is that file, and SHIM_SPDK_CONFIG describes it to SPDK. An engine in memory has neither.
 */
#define _GNU_SOURCE
#include <abt.h>
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <spdk/env.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define SPDK_MEMORY_MIB 2048
#define SYSTEM_THREAD_SLEEP_US 1000
#define BUSY_CYCLES_MAX 8
#define NEXT(function) ((__typeof__(&function))dlsym(RTLD_NEXT, #function))

static __thread bool is_system_thread;

/* Without huge pages, daos_server names a configuration for SPDK but doesn't write it. */
__attribute__((constructor)) static void replace_spdk_config(int argc, char **argv)
{
	for (int i = 1; i + 1 < argc; i++)
		if (strcmp(argv[i], "-n") == 0)
			argv[i + 1] = getenv("SHIM_SPDK_CONFIG");
}

int spdk_env_init(const struct spdk_env_opts *given)
{
	struct spdk_env_opts options = *given;

	options.no_pci    = true;
	options.no_huge   = true;
	options.iova_mode = "va";
	options.mem_size  = SPDK_MEMORY_MIB;
	return NEXT(spdk_env_init)(&options);
}

/* Upstream never flushes: it expects drives with power-loss protection. */
static int durable_flags(const char *path, int flags)
{
	const char *disk = getenv("SHIM_DISK");

	return disk != NULL && strcmp(path, disk) == 0 ? flags | O_DSYNC : flags;
}

int open(const char *path, int flags, ...)
{
	mode_t  mode = 0;
	va_list rest;

	va_start(rest, flags);
	if ((flags & O_CREAT) || (flags & O_TMPFILE) == O_TMPFILE)
		mode = va_arg(rest, mode_t);
	va_end(rest);
	return openat(AT_FDCWD, path, durable_flags(path, flags), mode);
}

/* What `open` becomes under _FORTIFY_SOURCE. */
int __open_2(const char *path, int flags)
{
	return openat(AT_FDCWD, path, durable_flags(path, flags));
}

/* hwloc, DPDK and SPDK would each move threads off the inherited CPUs. */
int sched_setaffinity(pid_t thread, size_t bytes, const cpu_set_t *cpus)
{
	return 0;
}

int pthread_setaffinity_np(pthread_t thread, size_t bytes, const cpu_set_t *cpus)
{
	return 0;
}

/* Each execution stream names itself as it starts. */
int pthread_setname_np(pthread_t thread, const char *name)
{
	if (pthread_equal(thread, pthread_self()))
		is_system_thread = strstr(name, "daos_sys") == name;
	return NEXT(pthread_setname_np)(thread, name);
}

/*
 * The engine's scheduler asks once a cycle how much is ready to run. With nothing, it would poll for the rest of its time slice:
 * here a target yields instead, and a system thread sleeps. Argobots counts a timed wait as ready, so some busy cycles do that too.
 */
int ABT_pool_get_size(ABT_pool pool, size_t *ready)
{
	static __thread __typeof__(&ABT_pool_get_size) next;
	static __thread unsigned                       busy_cycles;
	int                                            rc;

	if (next == NULL)
		next = NEXT(ABT_pool_get_size);
	rc = next(pool, ready);
	if (rc != ABT_SUCCESS || (*ready > 0 && ++busy_cycles < BUSY_CYCLES_MAX))
		return rc;
	busy_cycles = 0;
	if (is_system_thread)
		usleep(SYSTEM_THREAD_SLEEP_US);
	else
		sched_yield();
	return rc;
}
