/*
 * SPDX-License-Identifier: BSD-2-Clause-Patent
 *
 * The calls whose arguments are structures with pointers. Memory that Go hands to C may hold no pointers to other
 * memory of Go: so keys, values and names come here one behind the other, with their lengths beside them, and the
 * structures are built on this side. All of them wait until the operation is done.
 */
#ifndef DAOS_GO_FLAT_H
#define DAOS_GO_FLAT_H

#include <daos.h>
#include <daos_fs.h>
#include <gurt/common.h>

/** An akey with its values; the bytes of key, extents and data are in memory that all records share. */
typedef struct {
	uint64_t key_bytes;
	uint64_t type;		/**< DAOS_IOD_SINGLE or DAOS_IOD_ARRAY */
	uint64_t extents;	/**< how many of them; 1 for a single value */
	uint64_t record_bytes;	/**< iod_size: after a fetch what is there */
	uint64_t data_bytes;	/**< room for data; 0 in a fetch: only record_bytes is wanted */
} flat_record_t;

int flat_commit(daos_handle_t th);
int flat_update(daos_handle_t oh, daos_handle_t th, uint64_t flags, void *dkey, size_t dkey_bytes, uint32_t nr,
		flat_record_t *records, char *akeys, daos_recx_t *extents, char *data);
int flat_fetch(daos_handle_t oh, daos_handle_t th, uint64_t flags, void *dkey, size_t dkey_bytes, uint32_t nr,
	       flat_record_t *records, char *akeys, daos_recx_t *extents, char *data);

int flat_punch_dkey(daos_handle_t oh, daos_handle_t th, uint64_t flags, void *dkey, size_t dkey_bytes);
int flat_punch_akey(daos_handle_t oh, daos_handle_t th, uint64_t flags, void *dkey, size_t dkey_bytes, void *akey,
		    size_t akey_bytes);

int flat_list_dkey(daos_handle_t oh, daos_handle_t th, uint32_t *nr, daos_key_desc_t *kds, void *keys,
		   size_t keys_bytes, daos_anchor_t *anchor);
int flat_list_akey(daos_handle_t oh, daos_handle_t th, void *dkey, size_t dkey_bytes, uint32_t *nr,
		   daos_key_desc_t *kds, void *keys, size_t keys_bytes, daos_anchor_t *anchor);
int flat_list_kv(daos_handle_t oh, daos_handle_t th, uint32_t *nr, daos_key_desc_t *kds, void *keys, size_t keys_bytes,
		 daos_anchor_t *anchor);

int flat_array_read(daos_handle_t oh, daos_handle_t th, uint64_t nr, daos_range_t *ranges, void *data,
		    size_t data_bytes, uint64_t *cells_read);
int flat_array_write(daos_handle_t oh, daos_handle_t th, uint64_t nr, daos_range_t *ranges, void *data,
		     size_t data_bytes);
int flat_array_punch(daos_handle_t oh, daos_handle_t th, uint64_t nr, daos_range_t *ranges);

int flat_dfs_read(dfs_t *dfs, dfs_obj_t *obj, void *data, size_t data_bytes, uint64_t offset, uint64_t *bytes_read);
int flat_dfs_write(dfs_t *dfs, dfs_obj_t *obj, void *data, size_t data_bytes, uint64_t offset);

/* What pools and containers have alike: user attributes. Names are NUL-terminated. */
typedef int (*flat_get_attr_t)(daos_handle_t, int, const char *const *, void *const *, size_t *, daos_event_t *);
typedef int (*flat_set_attr_t)(daos_handle_t, int, const char *const *, const void *const *, const size_t *,
			       daos_event_t *);
typedef int (*flat_del_attr_t)(daos_handle_t, int, const char *const *, daos_event_t *);
typedef int (*flat_list_attr_t)(daos_handle_t, char *, size_t *, daos_event_t *);

/** values NULL: only sizes are wanted. */
int flat_get_attr(flat_get_attr_t call, daos_handle_t handle, int nr, char *names, char *values, size_t *sizes);
int flat_set_attr(flat_set_attr_t call, daos_handle_t handle, int nr, char *names, char *values, size_t *sizes);
int flat_del_attr(flat_del_attr_t call, daos_handle_t handle, int nr, char *names);
int flat_list_attr(flat_list_attr_t call, daos_handle_t handle, char *names, size_t *names_bytes);

/** One property of a container: a number, or a text that the caller frees. */
int flat_cont_property(daos_handle_t coh, uint32_t type, uint64_t *value, char **text);

#endif /* DAOS_GO_FLAT_H */
