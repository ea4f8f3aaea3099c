/* SPDX-License-Identifier: BSD-2-Clause-Patent */
#include "flat.h"

#include <stdlib.h>
#include <string.h>

/* ---- objects ---- */

/** The arguments of a fetch or an update; all in one piece of memory. */
struct request {
	daos_iod_t  *iods;
	d_sg_list_t *sgls;
	d_iov_t     *iovs;
};

static int
request_build(struct request *request, uint32_t nr, const flat_record_t *records, char *akeys, daos_recx_t *extents,
	      char *data)
{
	uint32_t i;

	request->iods = calloc(nr, sizeof(daos_iod_t) + sizeof(d_sg_list_t) + sizeof(d_iov_t));
	if (request->iods == NULL)
		return -DER_NOMEM;
	request->sgls = (d_sg_list_t *)(request->iods + nr);
	request->iovs = (d_iov_t *)(request->sgls + nr);
	for (i = 0; i < nr; i++) {
		const flat_record_t *record = &records[i];
		daos_iod_t          *iod    = &request->iods[i];

		d_iov_set(&iod->iod_name, akeys, record->key_bytes);
		akeys += record->key_bytes;
		iod->iod_type = (daos_iod_type_t)record->type;
		iod->iod_size = record->record_bytes;
		iod->iod_nr   = (uint32_t)record->extents;
		if (record->type == DAOS_IOD_ARRAY) {
			iod->iod_recxs = extents;
			extents += record->extents;
		}
		if (record->data_bytes > 0) {
			d_iov_set(&request->iovs[i], data, record->data_bytes);
			data += record->data_bytes;
			request->sgls[i].sg_nr   = 1;
			request->sgls[i].sg_iovs = &request->iovs[i];
		}
	}
	return 0;
}

extern int daos_failure_cause(int rc);

/* The C API reports another record size as -DER_INVAL. Only the thread that made the call can ask for the cause. */
static int
precise(int rc)
{
	return rc == -DER_INVAL && daos_failure_cause(rc) == -DER_REC_SIZE ? -DER_REC_SIZE : rc;
}

int
flat_commit(daos_handle_t th)
{
	return precise(daos_tx_commit(th, NULL));
}

int
flat_update(daos_handle_t oh, daos_handle_t th, uint64_t flags, void *dkey, size_t dkey_bytes, uint32_t nr,
	    flat_record_t *records, char *akeys, daos_recx_t *extents, char *data)
{
	struct request request;
	daos_key_t     key;
	int            rc;

	rc = request_build(&request, nr, records, akeys, extents, data);
	if (rc != 0)
		return rc;
	d_iov_set(&key, dkey, dkey_bytes);
	rc = precise(daos_obj_update(oh, th, flags, &key, nr, request.iods, request.sgls, NULL));
	free(request.iods);
	return rc;
}

int
flat_fetch(daos_handle_t oh, daos_handle_t th, uint64_t flags, void *dkey, size_t dkey_bytes, uint32_t nr,
	   flat_record_t *records, char *akeys, daos_recx_t *extents, char *data)
{
	struct request request;
	daos_key_t     key;
	uint32_t       i;
	int            rc;

	rc = request_build(&request, nr, records, akeys, extents, data);
	if (rc != 0)
		return rc;
	d_iov_set(&key, dkey, dkey_bytes);
	rc = daos_obj_fetch(oh, th, flags, &key, nr, request.iods, request.sgls, NULL, NULL);
	for (i = 0; i < nr; i++)
		records[i].record_bytes = request.iods[i].iod_size;
	free(request.iods);
	return rc;
}

int
flat_punch_dkey(daos_handle_t oh, daos_handle_t th, uint64_t flags, void *dkey, size_t dkey_bytes)
{
	daos_key_t key;

	d_iov_set(&key, dkey, dkey_bytes);
	return daos_obj_punch_dkeys(oh, th, flags, 1, &key, NULL);
}

int
flat_punch_akey(daos_handle_t oh, daos_handle_t th, uint64_t flags, void *dkey, size_t dkey_bytes, void *akey,
		size_t akey_bytes)
{
	daos_key_t keys[2];

	d_iov_set(&keys[0], dkey, dkey_bytes);
	d_iov_set(&keys[1], akey, akey_bytes);
	return daos_obj_punch_akeys(oh, th, flags, &keys[0], 1, &keys[1], NULL);
}

/* ---- lists of keys ---- */

/** A list of one buffer; iov holds it. */
static d_sg_list_t
one_buffer(d_iov_t *iov, void *data, size_t data_bytes)
{
	d_sg_list_t sgl = {.sg_nr = 1, .sg_iovs = iov};

	d_iov_set(iov, data, data_bytes);
	return sgl;
}

int
flat_list_dkey(daos_handle_t oh, daos_handle_t th, uint32_t *nr, daos_key_desc_t *kds, void *keys, size_t keys_bytes,
	       daos_anchor_t *anchor)
{
	d_iov_t     iov;
	d_sg_list_t sgl = one_buffer(&iov, keys, keys_bytes);

	return daos_obj_list_dkey(oh, th, nr, kds, &sgl, anchor, NULL);
}

int
flat_list_akey(daos_handle_t oh, daos_handle_t th, void *dkey, size_t dkey_bytes, uint32_t *nr, daos_key_desc_t *kds,
	       void *keys, size_t keys_bytes, daos_anchor_t *anchor)
{
	d_iov_t     iov;
	d_sg_list_t sgl = one_buffer(&iov, keys, keys_bytes);
	daos_key_t  key;

	d_iov_set(&key, dkey, dkey_bytes);
	return daos_obj_list_akey(oh, th, &key, nr, kds, &sgl, anchor, NULL);
}

int
flat_list_kv(daos_handle_t oh, daos_handle_t th, uint32_t *nr, daos_key_desc_t *kds, void *keys, size_t keys_bytes,
	     daos_anchor_t *anchor)
{
	d_iov_t     iov;
	d_sg_list_t sgl = one_buffer(&iov, keys, keys_bytes);

	return daos_kv_list(oh, th, nr, kds, &sgl, anchor, NULL);
}

/* ---- arrays and files ---- */

int
flat_array_read(daos_handle_t oh, daos_handle_t th, uint64_t nr, daos_range_t *ranges, void *data, size_t data_bytes,
		uint64_t *cells_read)
{
	daos_array_iod_t iod = {.arr_nr = nr, .arr_rgs = ranges};
	d_iov_t          iov;
	d_sg_list_t      sgl = one_buffer(&iov, data, data_bytes);
	int              rc;

	rc          = daos_array_read(oh, th, &iod, &sgl, NULL);
	*cells_read = iod.arr_nr_read;
	return rc;
}

int
flat_array_write(daos_handle_t oh, daos_handle_t th, uint64_t nr, daos_range_t *ranges, void *data, size_t data_bytes)
{
	daos_array_iod_t iod = {.arr_nr = nr, .arr_rgs = ranges};
	d_iov_t          iov;
	d_sg_list_t      sgl = one_buffer(&iov, data, data_bytes);

	return daos_array_write(oh, th, &iod, &sgl, NULL);
}

int
flat_array_punch(daos_handle_t oh, daos_handle_t th, uint64_t nr, daos_range_t *ranges)
{
	daos_array_iod_t iod = {.arr_nr = nr, .arr_rgs = ranges};

	return daos_array_punch(oh, th, &iod, NULL);
}

int
flat_dfs_read(dfs_t *dfs, dfs_obj_t *obj, void *data, size_t data_bytes, uint64_t offset, uint64_t *bytes_read)
{
	d_iov_t     iov;
	d_sg_list_t sgl = one_buffer(&iov, data, data_bytes);

	return dfs_read(dfs, obj, &sgl, offset, bytes_read, NULL);
}

int
flat_dfs_write(dfs_t *dfs, dfs_obj_t *obj, void *data, size_t data_bytes, uint64_t offset)
{
	d_iov_t     iov;
	d_sg_list_t sgl = one_buffer(&iov, data, data_bytes);

	return dfs_write(dfs, obj, &sgl, offset, NULL);
}

/* ---- attributes and properties ---- */

/** Pointers to names that stand one behind the other; NULL: no memory. */
static const char **
names_apart(int nr, const char *names)
{
	const char **apart = malloc(nr * sizeof(*apart));
	int          i;

	for (i = 0; apart != NULL && i < nr; i++) {
		apart[i] = names;
		names += strlen(names) + 1;
	}
	return apart;
}

/** Pointers to values that stand one behind the other; NULL: no memory. */
static void **
values_apart(int nr, char *values, const size_t *sizes)
{
	void **apart = malloc(nr * sizeof(*apart));
	int    i;

	for (i = 0; apart != NULL && i < nr; i++) {
		apart[i] = values;
		values += sizes[i];
	}
	return apart;
}

int
flat_get_attr(flat_get_attr_t call, daos_handle_t handle, int nr, char *names, char *values, size_t *sizes)
{
	const char **names_at  = names_apart(nr, names);
	void       **values_at = values == NULL ? NULL : values_apart(nr, values, sizes);
	int          rc        = -DER_NOMEM;

	if (names_at != NULL && (values == NULL || values_at != NULL))
		rc = call(handle, nr, names_at, values_at, sizes, NULL);
	free(values_at);
	free(names_at);
	return rc;
}

int
flat_set_attr(flat_set_attr_t call, daos_handle_t handle, int nr, char *names, char *values, size_t *sizes)
{
	const char **names_at  = names_apart(nr, names);
	void       **values_at = values_apart(nr, values, sizes);
	int          rc        = -DER_NOMEM;

	if (names_at != NULL && values_at != NULL)
		rc = call(handle, nr, names_at, (const void *const *)values_at, sizes, NULL);
	free(values_at);
	free(names_at);
	return rc;
}

int
flat_del_attr(flat_del_attr_t call, daos_handle_t handle, int nr, char *names)
{
	const char **names_at = names_apart(nr, names);
	int          rc       = names_at == NULL ? -DER_NOMEM : call(handle, nr, names_at, NULL);

	free(names_at);
	return rc;
}

int
flat_list_attr(flat_list_attr_t call, daos_handle_t handle, char *names, size_t *names_bytes)
{
	return call(handle, names, names_bytes, NULL);
}

int
flat_cont_property(daos_handle_t coh, uint32_t type, uint64_t *value, char **text)
{
	daos_prop_t            *prop = daos_prop_alloc(1);
	struct daos_prop_entry *entry;
	int                     rc;

	if (prop == NULL)
		return -DER_NOMEM;
	entry           = &prop->dpp_entries[0];
	entry->dpe_type = type;
	rc              = daos_cont_query(coh, NULL, prop, NULL);
	if (rc != 0) {
		/* nothing was filled in */
	} else if (!daos_prop_is_set(entry)) {
		rc = -DER_NONEXIST;
	} else if (daos_prop_has_str(entry)) {
		*text = strdup(entry->dpe_str == NULL ? "" : entry->dpe_str);
		rc    = *text == NULL ? -DER_NOMEM : 0;
	} else if (daos_prop_has_ptr(entry)) {
		rc = -DER_NOTSUPPORTED;
	} else {
		*value = entry->dpe_val;
	}
	daos_prop_free(prop);
	return rc;
}
