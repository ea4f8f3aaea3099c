/*
 * What a program sees of redundancy, in the pool DAOS_POOL.
 *
 *	healing classes CONTAINER	with rd_fac 2: classes that survive fewer failures are refused, for objects and files
 *	healing rebuild			prints the state and the version of the rebuild, as daos_pool_query() has them
 *	healing hold CONTAINER		writes a value and says so; for each line on standard input prints what a fetch answers
 */
#include <daos.h>
#include <daos_fs.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define HOLDS(what)                                                                                                    \
	do {                                                                                                           \
		if (!(what)) {                                                                                         \
			fprintf(stderr, "line %d: %s\n", __LINE__, #what);                                             \
			exit(1);                                                                                       \
		}                                                                                                      \
	} while (0)

static daos_handle_t pool, container;

static int
open_object(daos_oclass_id_t class, daos_handle_t *object)
{
	daos_obj_id_t id = {.lo = 1ULL << 40};

	HOLDS(daos_obj_generate_oid(container, &id, DAOS_OT_KV_HASHED, class, 0, 0) == 0);
	return daos_kv_open(container, id, DAOS_OO_RW, object, NULL);
}

static void
refuse_classes(void)
{
	const daos_oclass_id_t below[] = {OC_S1, OC_RP_2G1, OC_EC_2P1G1};
	const int flags = O_CREAT | O_RDWR;
	daos_handle_t object;
	dfs_obj_t *file, *root;
	dfs_t *dfs;

	HOLDS(dfs_mount(pool, container, O_RDWR, &dfs) == 0 && dfs_lookup(dfs, "/", O_RDWR, &root, NULL, NULL) == 0);
	for (size_t i = 0; i < sizeof(below) / sizeof(below[0]); i++) {
		HOLDS(open_object(below[i], &object) == -DER_INVAL);
		HOLDS(dfs_open(dfs, NULL, "weak", S_IFREG | 0644, flags, below[i], 0, NULL, &file) == EINVAL);
		HOLDS(dfs_mkdir(dfs, NULL, "weak", 0755, below[i]) == EINVAL);
		HOLDS(dfs_obj_set_oclass(dfs, root, 0, below[i]) == EINVAL);
		HOLDS(dfs_access(dfs, NULL, "weak", F_OK) == ENOENT);
	}
	HOLDS(open_object(OC_EC_2P2G1, &object) == 0);
	HOLDS(dfs_open(dfs, NULL, "strong", S_IFREG | 0644, flags, OC_RP_3G1, 0, NULL, &file) == 0);
}

static void
hold(void)
{
	daos_handle_t object;
	char value = 'x';

	/* A replica on every rank: some are always there. */
	HOLDS(open_object(OC_RP_XSF, &object) == 0);
	HOLDS(daos_kv_put(object, DAOS_TX_NONE, 0, "key", 1, &value, NULL) == 0);
	do {
		printf("%d\n", daos_kv_get(object, DAOS_TX_NONE, 0, "key", &(daos_size_t){1}, &value, NULL));
		HOLDS(fflush(stdout) == 0);
	} while (getchar() == '\n');
}

int
main(int argc, char **argv)
{
	daos_pool_info_t info = {.pi_bits = DPI_REBUILD_STATUS};

	HOLDS(argc > 1 && daos_init() == 0);
	HOLDS(daos_pool_connect(getenv("DAOS_POOL"), NULL, DAOS_PC_RW, &pool, NULL, NULL) == 0);
	if (strcmp(argv[1], "rebuild") == 0) {
		HOLDS(daos_pool_query(pool, NULL, &info, NULL, NULL) == 0);
		printf("%d %u\n", info.pi_rebuild_st.rs_state, info.pi_rebuild_st.rs_version);
		return 0;
	}
	HOLDS(argc > 2 && daos_cont_open(pool, argv[2], DAOS_COO_RW, &container, NULL, NULL) == 0);
	if (strcmp(argv[1], "classes") == 0)
		refuse_classes();
	else
		hold();
	return 0;
}
