/*
 * SPDX-License-Identifier: BSD-2-Clause-Patent
 *
 * Buckets and objects in the manner of S3, over DFS: libds3.
 *
 * Functions return 0 or a negative errno value. Each answers -EINVAL for a NULL that it does not allow and for too
 * long a key, and passes on errors of libdfs. A malformed name or key gives -EINVAL where something is made, and
 * -ENOENT where it is looked for.
 *
 * A key is a path in its bucket: shorter than DS3_MAX_KEY, of names with at most 255 bytes, none of them "." or "..",
 * and without a slash at its end. Leading and repeated slashes count for nothing.
 *
 * A record ("encoded") is the caller's own bytes. To get one, encoded_length is the size of the buffer, and becomes
 * that of the record; 0 asks for the size alone. -E2BIG says that the buffer is too small.
 *
 * Listings write a marker of text only when they are truncated; the next call goes on from there.
 *
 * Reads and writes with an event return at once. Other calls with an event do their work before they return: if it
 * succeeds they complete the event, and if it fails they leave the event as it was.
 */
#ifndef DAOS_INC_DAOS_S3_H
#define DAOS_INC_DAOS_S3_H

#include <daos_event.h>
#include <daos_fs.h>

#if defined(__cplusplus)
extern "C" {
#endif

#define DS3_MAX_BUCKET_NAME	128
#define DS3_MAX_KEY	4088
#define DS3_MAX_KEY_BUFF	4096
#define DS3_MAX_USER_NAME	255
#define DS3_MAX_UPLOAD_ID	35
#define DS3_MAX_ENCODED_LEN	65536
#define DS3_LATEST_INSTANCE	"latest"

typedef struct ds3 ds3_t;

typedef struct ds3_bucket ds3_bucket_t;

typedef struct ds3_obj ds3_obj_t;

typedef struct ds3_part ds3_part_t;

struct ds3_user_info {
	const char *name;
	const char *email;
	const char **access_ids;
	const size_t access_ids_nr;
	void *encoded;
	size_t encoded_length;
};

struct ds3_bucket_info {
	char name[128];
	void *encoded;
	size_t encoded_length;
};

struct ds3_object_info {
	char key[4096];
	void *encoded;
	size_t encoded_length;
};

struct ds3_common_prefix_info {
	char prefix[4096];
};

struct ds3_multipart_upload_info {
	char upload_id[35];
	char key[4096];
	void *encoded;
	size_t encoded_length;
};

struct ds3_multipart_part_info {
	uint64_t part_num;
	void *encoded;
	size_t encoded_length;
};

/**
 * Starts libdaos and libdfs. Each call wants one of ds3_fini().
 *
 * \return 0; what dfs_init() answers, negated.
 */
int ds3_init(void);

/**
 * Undoes one ds3_init().
 *
 * \return 0; -EINVAL: there is none to undo.
 */
int ds3_fini(void);

/**
 * Connects to a pool. Makes its container "_METADATA", for users and uploads, if that is missing.
 *
 * \param[in] pool  Label or UUID.
 * \param[in] sys  Name of the system; NULL for the agent's.
 * \param[out] ds3  Connection, for ds3_disconnect().
 * \param[in] ev  Event that is completed if the call succeeds; may be NULL.
 * \return 0; -ENOENT: no such pool; -EPERM: no right to write to the pool or to that container.
 */
int ds3_connect(const char *pool, const char *sys, ds3_t **ds3, daos_event_t *ev);

/**
 * Ends a connection. Open buckets stay usable, and open parts can still be closed.
 *
 * \param[in] ds3  Connection; NULL: nothing is done, and no event is completed.
 * \param[in] ev  Event that is completed if the call succeeds; may be NULL.
 * \return 0; -EINVAL.
 */
int ds3_disconnect(ds3_t *ds3, daos_event_t *ev);

/**
 * Stores a user's record, and has the access IDs and the email address lead to it. Readers get the old record or
 * the new.
 *
 * \param[in] name  Name of the user: shorter than DS3_MAX_USER_NAME, without a slash.
 * \param[in] info  Record, access IDs and address; its name is not read.
 * \param[in] old_info  Access IDs and address so far: those that info lacks are removed. May be NULL.
 * \param[in] ds3  Connection.
 * \param[in] ev  Event that is completed if the call succeeds; may be NULL.
 * \return 0; -EEXIST: an access ID or the address is another user's, and nothing was changed.
 */
int ds3_user_set(const char *name, struct ds3_user_info *info, struct ds3_user_info *old_info,
                 ds3_t *ds3, daos_event_t *ev);

/**
 * Removes a user, who need not exist.
 *
 * \param[in] name  Name of the user.
 * \param[in] info  Access IDs and address to remove; those of other users stay.
 * \param[in] ds3  Connection.
 * \param[in] ev  Event that is completed if the call succeeds; may be NULL.
 * \return 0; -EINVAL.
 */
int ds3_user_remove(const char *name, struct ds3_user_info *info, ds3_t *ds3, daos_event_t *ev);

/**
 * Reads a user's record.
 *
 * \param[in] name  Name of the user.
 * \param[in,out] info  Buffer for the record.
 * \param[in] ds3  Connection.
 * \param[in] ev  Event that is completed if the call succeeds; may be NULL.
 * \return 0; -ENOENT: no such user; -E2BIG.
 */
int ds3_user_get(const char *name, struct ds3_user_info *info, ds3_t *ds3, daos_event_t *ev);

/**
 * Reads the record of the user with an email address.
 *
 * \param[in] email  Address.
 * \param[in,out] info  Buffer for the record.
 * \param[in] ds3  Connection.
 * \param[in] ev  Event that is completed if the call succeeds; may be NULL.
 * \return 0; -ENOENT: no such user; -E2BIG.
 */
int ds3_user_get_by_email(const char *email, struct ds3_user_info *info, ds3_t *ds3,
                          daos_event_t *ev);

/**
 * Reads the record of the user with an access ID.
 *
 * \param[in] key  Access ID.
 * \param[in,out] info  Buffer for the record.
 * \param[in] ds3  Connection.
 * \param[in] ev  Event that is completed if the call succeeds; may be NULL.
 * \return 0; -ENOENT: no such user; -E2BIG.
 */
int ds3_user_get_by_key(const char *key, struct ds3_user_info *info, ds3_t *ds3, daos_event_t *ev);

/**
 * Lists the buckets that the caller may open, by name.
 *
 * \param[in,out] nbuck  Elements of buf, then how many were filled.
 * \param[in,out] buf  Names and records.
 * \param[in,out] marker  DS3_MAX_BUCKET_NAME bytes: the name to begin behind, or empty.
 * \param[out] is_truncated  Whether more follows; may be NULL.
 * \param[in] ds3  Connection.
 * \param[in] ev  Event that is completed if the call succeeds; may be NULL.
 * \return 0; -E2BIG.
 */
int ds3_bucket_list(daos_size_t *nbuck, struct ds3_bucket_info *buf, char *marker,
                    bool *is_truncated, ds3_t *ds3, daos_event_t *ev);

/**
 * Makes a bucket: a POSIX container with the name as its label.
 *
 * \param[in] name  Name of the bucket.
 * \param[in] info  Its record, which is not empty.
 * \param[in] attr  As for dfs_cont_create(); may be NULL.
 * \param[in] ds3  Connection.
 * \param[in] ev  Event that is completed if the call succeeds; may be NULL.
 * \return 0; -EEXIST: a container has that label; -EINVAL: no valid label, or "_METADATA".
 */
int ds3_bucket_create(const char *name, struct ds3_bucket_info *info, dfs_attr_t *attr, ds3_t *ds3,
                      daos_event_t *ev);

/**
 * Destroys a bucket and its uploads, also if it is open.
 *
 * \param[in] name  Name of the bucket.
 * \param[in] force  Also if it holds objects.
 * \param[in] ds3  Connection.
 * \param[in] ev  Event that is completed if the call succeeds; may be NULL.
 * \return 0; -ENOENT: no such bucket; -ENOTEMPTY; -EPERM.
 */
int ds3_bucket_destroy(const char *name, bool force, ds3_t *ds3, daos_event_t *ev);

/**
 * Opens a bucket, or any other POSIX container, for reading and writing.
 *
 * \param[in] name  Name of the bucket.
 * \param[out] ds3b  Handle, for ds3_bucket_close().
 * \param[in] ds3  Connection.
 * \param[in] ev  Event that is completed if the call succeeds; may be NULL.
 * \return 0; -ENOENT: no container has that label; -EINVAL: it is no POSIX container; -EPERM.
 */
int ds3_bucket_open(const char *name, ds3_bucket_t **ds3b, ds3_t *ds3, daos_event_t *ev);

/**
 * Closes a bucket. Its open objects can still be closed.
 *
 * \param[in] ds3b  Open bucket.
 * \param[in] ev  Event that is completed if the call succeeds; may be NULL.
 * \return 0; -EINVAL.
 */
int ds3_bucket_close(ds3_bucket_t *ds3b, daos_event_t *ev);

/**
 * Reads a bucket's name and record.
 *
 * \param[in,out] info  Buffer for the record.
 * \param[in] ds3b  Open bucket.
 * \param[in] ev  Event that is completed if the call succeeds; may be NULL.
 * \return 0; -ENOENT: the container has no record; -E2BIG.
 */
int ds3_bucket_get_info(struct ds3_bucket_info *info, ds3_bucket_t *ds3b, daos_event_t *ev);

/**
 * Replaces a bucket's record.
 *
 * \param[in] info  Record, which is not empty; its name is not read.
 * \param[in] ds3b  Open bucket.
 * \param[in] ev  Event that is completed if the call succeeds; may be NULL.
 * \return 0; -EINVAL.
 */
int ds3_bucket_set_info(struct ds3_bucket_info *info, ds3_bucket_t *ds3b, daos_event_t *ev);

/**
 * Lists objects that have a record, and common prefixes, by the bytes of their keys.
 *
 * \param[in,out] nobj  Elements of objs, which also limits objects and prefixes together; then how many were
 *     filled.
 * \param[in,out] objs  Keys and records.
 * \param[in,out] ncp  Elements of cps, then how many were filled.
 * \param[out] cps  Common prefixes, each with its delimiter.
 * \param[in] prefix  What the keys begin with; NULL or empty for all.
 * \param[in] delim  Keys that have it behind the prefix are grouped up to there; NULL or empty for none.
 * \param[in,out] marker  DS3_MAX_KEY_BUFF bytes: the key to begin behind, or empty. May be NULL.
 * \param[in] list_versions  Also versions other than the one that is marked as the latest.
 * \param[out] is_truncated  Whether more follows; may be NULL.
 * \param[in] ds3b  Open bucket.
 * \return 0; -EINVAL: a common prefix comes first, and cps has no element; -E2BIG.
 */
int ds3_bucket_list_obj(uint32_t *nobj, struct ds3_object_info *objs, uint32_t *ncp,
                        struct ds3_common_prefix_info *cps, const char *prefix, const char *delim,
                        char *marker, bool list_versions, bool *is_truncated, ds3_bucket_t *ds3b);

/**
 * Makes an object, or cuts the data of an existing one to nothing, and opens it.
 *
 * \param[in] key  Key of the object.
 * \param[out] ds3o  Handle, for ds3_obj_close().
 * \param[in] ds3b  Open bucket.
 * \return 0; -EINVAL: a bad key, one that ends in "[latest]", or one that is a directory; -ENOTDIR: the key goes on
 *     below another object's.
 */
int ds3_obj_create(const char *key, ds3_obj_t **ds3o, ds3_bucket_t *ds3b);

/**
 * Opens an object. "KEY[latest]" is the version that was last marked, or else KEY.
 *
 * \param[in] key  Key of the object.
 * \param[out] ds3o  Handle, for ds3_obj_close().
 * \param[in] ds3b  Open bucket.
 * \return 0; -ENOENT: no such object.
 */
int ds3_obj_open(const char *key, ds3_obj_t **ds3o, ds3_bucket_t *ds3b);

/**
 * Closes an object.
 *
 * \param[in] ds3o  Open object.
 * \return 0; -EINVAL.
 */
int ds3_obj_close(ds3_obj_t *ds3o);

/**
 * Reads an object's record.
 *
 * \param[in,out] info  Buffer for the record.
 * \param[in] ds3b  Open bucket.
 * \param[in] ds3o  Object that is open in that bucket.
 * \return 0; -ENODATA: it has none; -E2BIG.
 */
int ds3_obj_get_info(struct ds3_object_info *info, ds3_bucket_t *ds3b, ds3_obj_t *ds3o);

/**
 * Sets an object's record, from when on it is listed.
 *
 * \param[in] info  Record of at most DS3_MAX_ENCODED_LEN bytes; its key is not read.
 * \param[in] ds3b  Open bucket.
 * \param[in] ds3o  Object that is open in that bucket.
 * \return 0; -ENOENT: the object was destroyed.
 */
int ds3_obj_set_info(struct ds3_object_info *info, ds3_bucket_t *ds3b, ds3_obj_t *ds3o);

/**
 * Reads an object's data.
 *
 * \param[out] buf  Buffer.
 * \param[in] off  Offset of the first byte.
 * \param[in,out] size  Bytes of the buffer, then bytes read: fewer at the end of the data.
 * \param[in] ds3b  Open bucket.
 * \param[in] ds3o  Object that is open in that bucket.
 * \param[in] ev  Event that the result goes to, as a positive errno value; NULL: wait for it. With an event, the
 *     buffer, size and the handles stay valid until it completes.
 * \return 0; -ESTALE: it was destroyed through another bucket handle.
 */
int ds3_obj_read(void *buf, daos_off_t off, daos_size_t *size, ds3_bucket_t *ds3b, ds3_obj_t *ds3o,
                 daos_event_t *ev);

/**
 * Writes an object's data.
 *
 * \param[in] buf  Data.
 * \param[in] off  Offset of the first byte.
 * \param[in] size  Its bytes; all are written.
 * \param[in] ds3b  Open bucket.
 * \param[in] ds3o  Object that is open in that bucket.
 * \param[in] ev  Event that the result goes to, as a positive errno value; NULL: wait for it. With an event, the
 *     buffer, size and the handles stay valid until it completes.
 * \return 0; -ENOSPC; -ESTALE: it was destroyed through another bucket handle.
 */
int ds3_obj_write(void *buf, daos_off_t off, daos_size_t *size, ds3_bucket_t *ds3b, ds3_obj_t *ds3o,
                  daos_event_t *ev);

/**
 * Destroys an object; of "KEY[latest]" only the mark. An empty directory with that name is removed, too.
 *
 * \param[in] key  Key of the object.
 * \param[in] ds3b  Open bucket.
 * \return 0; -ENOENT: no such object; -ENOTEMPTY: the key is a directory with entries, or with a mode, owner
 *         or attribute that was set through a mount.
 */
int ds3_obj_destroy(const char *key, ds3_bucket_t *ds3b);

/**
 * Makes "KEY[latest]" stand for a version, atomically.
 *
 * \param[in] key  "KEY[INSTANCE]", or KEY itself.
 * \param[in] ds3b  Open bucket.
 * \return 0; -ENOENT: no such object; -EINVAL: the key ends in "[latest]".
 */
int ds3_obj_mark_latest(const char *key, ds3_bucket_t *ds3b);

/**
 * Lists a bucket's uploads by key and ID, and common prefixes of their keys.
 *
 * \param[in] bucket_name  Name of the bucket.
 * \param[in,out] nmp  Elements of mps, which also limits uploads and prefixes together; then how many were filled.
 * \param[in,out] mps  IDs, keys and records.
 * \param[in,out] ncp  Elements of cps, then how many were filled.
 * \param[out] cps  Common prefixes, each with its delimiter.
 * \param[in] prefix  What the keys begin with; NULL or empty for all.
 * \param[in] delim  Keys that have it behind the prefix are grouped up to there; NULL or empty for none.
 * \param[in,out] marker  DS3_MAX_KEY_BUFF bytes: "KEY.ID.meta" to begin behind that upload, KEY or "KEY..meta" to
 *     begin behind all of that key, or empty. May be NULL.
 * \param[out] is_truncated  Whether more follows; may be NULL.
 * \param[in] ds3  Connection.
 * \return 0; -ENOENT: no such bucket; -EINVAL: a common prefix comes first, and cps has no element; -ENAMETOOLONG:
 *     the next marker does not fit; -E2BIG.
 */
int ds3_bucket_list_multipart(const char *bucket_name, uint32_t *nmp,
                              struct ds3_multipart_upload_info *mps, uint32_t *ncp,
                              struct ds3_common_prefix_info *cps, const char *prefix,
                              const char *delim, char *marker, bool *is_truncated, ds3_t *ds3);

/**
 * Lists the parts of an upload that have a record, by number.
 *
 * \param[in] bucket_name  Name of the bucket.
 * \param[in] upload_id  ID of the upload.
 * \param[in,out] npart  Elements of parts, then how many were filled.
 * \param[in,out] parts  Numbers and records.
 * \param[in,out] marker  The number to begin behind, then the last one that was listed.
 * \param[out] is_truncated  Whether more follows; may be NULL.
 * \param[in] ds3  Connection.
 * \return 0; -ENOENT: no such bucket or upload; -E2BIG.
 */
int ds3_upload_list_parts(const char *bucket_name, const char *upload_id, uint32_t *npart,
                          struct ds3_multipart_part_info *parts, uint32_t *marker,
                          bool *is_truncated, ds3_t *ds3);

/**
 * Begins a multipart upload.
 *
 * \param[in] info  ID without a slash, key, and a record of at most DS3_MAX_ENCODED_LEN bytes.
 * \param[in] bucket_name  Name of the bucket.
 * \param[in] ds3  Connection.
 * \return 0; -EEXIST: the ID is taken; -ENOENT: no such bucket.
 */
int ds3_upload_init(struct ds3_multipart_upload_info *info, const char *bucket_name, ds3_t *ds3);

/**
 * Removes an upload with its parts.
 *
 * \param[in] bucket_name  Name of the bucket.
 * \param[in] upload_id  ID of the upload.
 * \param[in] ds3  Connection.
 * \return 0; -ENOENT: no such bucket or upload.
 */
int ds3_upload_remove(const char *bucket_name, const char *upload_id, ds3_t *ds3);

/**
 * Reads an upload's ID, key and record.
 *
 * \param[in,out] info  Buffer for the record.
 * \param[in] bucket_name  Name of the bucket.
 * \param[in] upload_id  ID of the upload.
 * \param[in] ds3  Connection.
 * \return 0; -ENOENT: no such bucket or upload; -E2BIG.
 */
int ds3_upload_get_info(struct ds3_multipart_upload_info *info, const char *bucket_name,
                        const char *upload_id, ds3_t *ds3);

/**
 * Opens a part of an upload.
 *
 * \param[in] bucket_name  Name of the bucket.
 * \param[in] upload_id  ID of the upload.
 * \param[in] part_num  Its number, at most 999999. Part 0 is never listed.
 * \param[in] truncate  Make it, or cut its data to nothing.
 * \param[out] ds3p  Handle, for ds3_part_close().
 * \param[in] ds3  Connection.
 * \return 0; -ENOENT: no such bucket, upload or part.
 */
int ds3_part_open(const char *bucket_name, const char *upload_id, uint64_t part_num, bool truncate,
                  ds3_part_t **ds3p, ds3_t *ds3);

/**
 * Closes a part.
 *
 * \param[in] ds3p  Open part.
 * \return 0; -EINVAL.
 */
int ds3_part_close(ds3_part_t *ds3p);

/**
 * Writes a part's data.
 *
 * \param[in] buf  Data.
 * \param[in] off  Offset of the first byte.
 * \param[in] size  Its bytes; all are written.
 * \param[in] ds3p  Open part.
 * \param[in] ds3  Connection.
 * \param[in] ev  Event that the result goes to, as a positive errno value; NULL: wait for it. With an event, the
 *     buffer, size and the handles stay valid until it completes.
 * \return 0; -ENOSPC; -ESTALE: the upload was removed through another connection.
 */
int ds3_part_write(void *buf, daos_off_t off, daos_size_t *size, ds3_part_t *ds3p, ds3_t *ds3,
                   daos_event_t *ev);

/**
 * Reads a part's data.
 *
 * \param[out] buf  Buffer.
 * \param[in] off  Offset of the first byte.
 * \param[in,out] size  Bytes of the buffer, then bytes read: fewer at the end of the data.
 * \param[in] ds3p  Open part.
 * \param[in] ds3  Connection.
 * \param[in] ev  Event that the result goes to, as a positive errno value; NULL: wait for it. With an event, the
 *     buffer, size and the handles stay valid until it completes.
 * \return 0; -ESTALE: the upload was removed through another connection.
 */
int ds3_part_read(void *buf, daos_off_t off, daos_size_t *size, ds3_part_t *ds3p, ds3_t *ds3,
                  daos_event_t *ev);

/**
 * Sets a part's record, from when on it is listed.
 *
 * \param[in] info  Record of at most DS3_MAX_ENCODED_LEN bytes; its number is not read.
 * \param[in] ds3p  Open part.
 * \param[in] ds3  Connection.
 * \param[in] ev  Event that is completed if the call succeeds; may be NULL.
 * \return 0; -ENOENT: the upload was removed.
 */
int ds3_part_set_info(struct ds3_multipart_part_info *info, ds3_part_t *ds3p, ds3_t *ds3,
                      daos_event_t *ev);

#if defined(__cplusplus)
}
#endif

#endif /* DAOS_INC_DAOS_S3_H */
