/*
 * Linked into libdaos_fabric.so in place of getenv. A job sets these variables for the libfabric of its MPI; in ours, which has
 * only the tcp provider, they would hide that provider or its interface, or ask for what it was built without.
 * Tuning and logging variables apply to both.
 */
#include <stddef.h>
#include <string.h>

char *__real_getenv(const char *name);

char *__wrap_getenv(const char *name)
{
	static const char *const hidden[] = {
		"FI_PROVIDER", "FI_PROVIDER_PATH", "FI_OFFLOAD_COLL_PROVIDER", "FI_HOOK",
		"FI_HMEM",     "FI_TCP_IFACE",     "FI_MR_CACHE_MONITOR",      "FI_TCP_PROV_NAME",
		"FI_TCP_IO_URING",
	};

	for (size_t i = 0; i < sizeof(hidden) / sizeof(hidden[0]); i++)
		if (strcmp(name, hidden[i]) == 0)
			return NULL;
	return __real_getenv(name);
}
