/* Aim: the C API refuses classes and redundancy that a pool on one host can't have, and still mounts containers that have them. */
#include "../../../../libdaos/tests/c/check.h"
#include <daos_fs.h>
#include <daos_uns.h>
#include <fcntl.h>

/* Stores a default class for files unchecked, as releases up to 0.3 did. */
static void
store_file_class(daos_handle_t coh, daos_obj_id_t superblock, uint32_t class)
{
	daos_iod_t    iod = {.iod_type = DAOS_IOD_SINGLE, .iod_size = sizeof(class), .iod_nr = 1};
	d_iov_t       dkey, value;
	d_sg_list_t   sgl = {.sg_nr = 1, .sg_iovs = &value};
	daos_handle_t oh;

	d_iov_set(&dkey, "DFS_SB_METADATA", strlen("DFS_SB_METADATA"));
	d_iov_set(&iod.iod_name, "DFS_FILE_OBJ_CLASS", strlen("DFS_FILE_OBJ_CLASS"));
	d_iov_set(&value, &class, sizeof(class));
	OK(daos_obj_open(coh, superblock, DAOS_OO_RW, &oh, NULL));
	OK(daos_obj_update(oh, DAOS_TX_NONE, 0, &dkey, 1, &iod, &sgl, NULL));
	OK(daos_obj_close(oh, NULL));
}

int
main(void)
{
	dfs_attr_t         wide = {.da_file_oclass_id = OC_EC_2P1G1}, undefined = {.da_file_oclass_id = OC_TINY};
	struct duns_attr_t path = {.da_type = DAOS_PROP_CO_LAYOUT_POSIX, .da_file_oclass_id = OC_EC_2P1G1};
	daos_prop_t       *props = daos_prop_alloc(2);
	daos_handle_t      poh, coh, old, array;
	dfs_t             *dfs;
	dfs_obj_t         *root;

	check_open(&poh, &coh);
	OK(dfs_init());
	STEP("new containers");
	CHECK_RC(dfs_cont_create_with_label(poh, "new", &wide, NULL, NULL, NULL), EINVAL);
	CHECK_RC(dfs_cont_create_with_label(poh, "new", &undefined, NULL, NULL, NULL), EINVAL);
	CHECK_RC(dfs_connect("tank", NULL, "new", O_RDWR | O_CREAT, &wide, &dfs), EINVAL);
	CHECK_RC(duns_create_path(poh, "daos://tank/new", &path), EINVAL);

	STEP("directories and arrays");
	OK(dfs_cont_create_with_label(poh, "old", NULL, NULL, &old, &dfs));
	OK(dfs_lookup(dfs, "/", O_RDWR, &root, NULL, NULL));
	CHECK_RC(dfs_obj_set_oclass(dfs, root, 0, OC_RP_2G1), EINVAL);
	OK(dfs_release(root));
	OK(dfs_umount(dfs));
	CHECK_RC(daos_array_create(old, check_oid(old, DAOS_OT_ARRAY, OC_S1), DAOS_TX_NONE, 1ULL << 40, 1, &array, NULL), -DER_INVAL);

	STEP("rd_fac beside root objects of the caller's");
	props->dpp_entries[0].dpe_type = DAOS_PROP_CO_ROOTS;
	props->dpp_entries[1].dpe_type = DAOS_PROP_CO_REDUN_FAC;
	OK(daos_cont_query(old, NULL, props, NULL));
	props->dpp_entries[1].dpe_val = 1;
	CHECK_RC(daos_cont_create_with_label(poh, "new", props, NULL, NULL), -DER_INVAL);

	STEP("a container of an earlier release");
	store_file_class(old, ((struct daos_prop_co_roots *)props->dpp_entries[0].dpe_val_ptr)->cr_oids[0], OC_EC_2P1G1);
	OK(dfs_mount(poh, old, O_RDWR, &dfs));
	OK(dfs_umount(dfs));
	OK(daos_cont_close(old, NULL));
	daos_prop_free(props);
	OK(dfs_fini());
	check_close(poh, coh);
	return 0;
}
