/*
 * SPDX-License-Identifier: BSD-2-Clause-Patent
 *
 * DFS: a POSIX namespace in a container. Functions return 0 or a positive errno value.
 *
 * Those with an event: NULL makes the call wait until it is done; else it returns at once, the result arrives in
 * ev->ev_error, and everything passed by pointer must stay until then.
 *
 * An open object follows its entry through renames. Once another mount has removed a file, reading and writing it give
 * ESTALE. docs/files.md has the consistency contract.
 */
#ifndef DAOS_INC_DAOS_FS_H
#define DAOS_INC_DAOS_FS_H

#include <dirent.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/stat.h>
#include <daos_types.h>
#include <daos_obj.h>
#include <daos_obj_class.h>
#include <daos_array.h>
#include <daos_cont.h>

#if defined(__cplusplus)
extern "C" {
#endif

#define DFS_RDONLY O_RDONLY
#define DFS_RDWR O_RDWR

#define DFS_MAX_NAME	255
#define DFS_MAX_PATH	4096
#define DFS_MAX_FSIZE	0xffffffffffffffffULL
#define DFS_DEFAULT_CHUNK_SIZE	0x100000
#define DFS_MAX_XATTR_NAME	255
#define DFS_MAX_XATTR_LEN	65536
#define DAOS_SUPER_MAGIC	0xda05ad10U
#define DFS_BALANCED	4
#define DFS_RELAXED	0
#define DFS_SET_ATTR_MODE	1
#define DFS_SET_ATTR_ATIME	2
#define DFS_SET_ATTR_MTIME	4
#define DFS_SET_ATTR_SIZE	8
#define DFS_SET_ATTR_UID	16
#define DFS_SET_ATTR_GID	32

enum {
	DFS_CHECK_PRINT = 1,
	DFS_CHECK_REMOVE = 2,
	DFS_CHECK_RELINK = 4,
	DFS_CHECK_VERIFY = 8,
	DFS_CHECK_EVICT_ALL = 16,
};

enum {
	DFS_FILTER_NAME = 2,
	DFS_FILTER_NEWER = 4,
	DFS_FILTER_INCLUDE_DIRS = 8,
};

typedef struct dfs_obj dfs_obj_t;

typedef struct dfs dfs_t;

typedef int (*dfs_filler_cb_t)(dfs_t *, dfs_obj_t *, const char *, void *);

typedef struct dfs_pipeline dfs_pipeline_t;

typedef struct {
	uint64_t da_id;
	daos_size_t da_chunk_size;
	daos_oclass_id_t da_oclass_id;
	daos_prop_t *da_props;
	uint32_t da_mode;
	daos_oclass_id_t da_dir_oclass_id;
	daos_oclass_id_t da_file_oclass_id;
	char da_hints[128];
} dfs_attr_t;

typedef struct {
	daos_size_t iod_nr;
	daos_range_t *iod_rgs;
} dfs_iod_t;

typedef struct {
	daos_oclass_id_t doi_oclass_id;
	daos_size_t doi_chunk_size;
	daos_oclass_id_t doi_dir_oclass_id;
	daos_oclass_id_t doi_file_oclass_id;
	daos_obj_id_t doi_oid;
} dfs_obj_info_t;

typedef struct {
	char dp_name[255];
	time_t dp_newer;
	size_t dp_size;
} dfs_predicate_t;

/**
 * Whether the real user of this process may do something with an entry; a symbolic link is followed.
 *
 * \param[in] dfs  The mount.
 * \param[in] parent  Open directory; NULL: the root.
 * \param[in] name  Name in it; NULL: the root itself.
 * \param[in] mask  F_OK, or any of R_OK, W_OK, X_OK.
 * \return 0: yes; EACCES: no; EPERM: W_OK on a read-only mount; ENOENT; ENOTDIR; EINVAL: NULLs, not a name.
 */
int dfs_access(dfs_t *dfs, dfs_obj_t *parent, const char *name, int mask);

/**
 * Changes the mode of an entry; a symbolic link is followed.
 *
 * \param[in] dfs  The mount.
 * \param[in] parent  Open directory; NULL: the root.
 * \param[in] name  Name in it; NULL: the root itself.
 * \param[in] mode  Permissions; type bits may be there if they are the entry's.
 * \return 0; ENOENT; ENOTDIR; EPERM: read-only mount; ENOTSUP: S_ISVTX; EINVAL: NULLs, not a name, another type.
 */
int dfs_chmod(dfs_t *dfs, dfs_obj_t *parent, const char *name, mode_t mode);

/**
 * Changes user and group of an entry. Whoever may write to the container may do it.
 *
 * \param[in] dfs  The mount.
 * \param[in] parent  Open directory; NULL: the root.
 * \param[in] name  Name in it; NULL: the root itself.
 * \param[in] uid  New user; -1: stays.
 * \param[in] gid  New group; -1: stays.
 * \param[in] flags  O_NOFOLLOW: a symbolic link itself, not what it leads to; else 0.
 * \return 0; ENOENT; ENOTDIR; EPERM: read-only mount; EINVAL: NULLs, not a name.
 */
int dfs_chown(dfs_t *dfs, dfs_obj_t *parent, const char *name, uid_t uid, gid_t gid, int flags);

/**
 * Connects to a pool, opens a container and mounts it; end with dfs_disconnect(). dfs_init() comes before.
 *
 * \param[in] pool  Label or UUID of the pool, a text.
 * \param[in] sys  Name of the system, a text; NULL: the agent's.
 * \param[in] cont  Label or UUID of the container, a text.
 * \param[in] flags  O_RDONLY or O_RDWR; with O_CREAT a container that isn't there is made, cont being its label;
 *     DFS_BALANCED as in dfs_mount().
 * \param[in] attr  How a new container is made, as for dfs_cont_create(); NULL: as usual.
 * \param[out] dfs  The mount.
 * \return 0; EINVAL: NULLs, no POSIX container; EACCES: without dfs_init(); ENOENT: no such pool or container;
 *     EPERM.
 */
int dfs_connect(const char *pool, const char *sys, const char *cont, int flags, dfs_attr_t *attr,
                dfs_t **dfs);

/**
 * dfs_connect() to a snapshot, for reading.
 *
 * \param[in] pool  Label or UUID of the pool, a text.
 * \param[in] sys  Name of the system, a text; NULL: the agent's.
 * \param[in] cont  Label or UUID of the container, a text.
 * \param[in] flags  Not used: the mount is read-only.
 * \param[in] epoch  Epoch of the snapshot; 0: that of name.
 * \param[in] name  Name of the snapshot, a text; NULL: epoch says which.
 * \param[out] dfs  The mount.
 * \return 0; EINVAL: NULLs, neither epoch nor name, no POSIX container; EACCES: without dfs_init(); ENOENT: no
 *     such pool, container or snapshot; EPERM.
 */
int dfs_connect_snap(const char *pool, const char *sys, const char *cont, int flags,
                     daos_epoch_t epoch, const char *name, dfs_t **dfs);

/**
 * Finds objects that no name leads to, as clients leave them that die while they have removed files open, and
 * files whose number of names is wrong. Prints what it found to stdout. The container must not be open elsewhere.
 *
 * \param[in] poh  Pool handle, for writing.
 * \param[in] cont  Label or UUID of the container, a text.
 * \param[in] flags  DFS_CHECK_ bits: PRINT tells each object; REMOVE removes them; RELINK gives them names, hi.lo of
 *     their identifier, in a new directory below /lost+found, with what is below them; VERIFY compares the replicas
 *     of every object; EVICT_ALL revokes other handles of the container first. REMOVE and RELINK also set numbers of
 *     names right.
 * \param[in] name  With RELINK, name of the new directory; NULL: the time. Else not used.
 * \return 0; EINVAL: NULLs, REMOVE with RELINK, no POSIX container; ENOENT: no such container; EBUSY: it is open;
 *     EPERM; EEXIST: there is such a directory already; EIO: replicas differ.
 */
int dfs_cont_check(daos_handle_t poh, const char *cont, uint64_t flags, const char *name);

/**
 * Makes a POSIX container: superblock and root directory.
 *
 * \param[in] poh  Pool handle, for writing.
 * \param[out] uuid  Its UUID.
 * \param[in] attr  da_chunk_size: bytes of a file's chunk; da_oclass_id, da_dir_oclass_id, da_file_oclass_id:
 *     classes of everything, of directories, of files; da_hints: text as for dfs_suggest_oclass(), several with
 *     commas; da_mode: DFS_RELAXED or DFS_BALANCED; da_props: container properties. 0, empty or NULL, attr too: as
 *     usual.
 * \param[out] coh  Gets the container open for writing, to be closed by the caller; NULL: it is closed.
 * \param[out] dfs  Gets it mounted, to be unmounted before coh is closed; NULL: not wanted. Only with coh.
 * \return 0; EINVAL: NULLs, a class, hint or property that does not fit; EEXIST: the label in da_props is taken;
 *     EPERM; ENOSPC.
 */
int dfs_cont_create(daos_handle_t poh, uuid_t *uuid, dfs_attr_t *attr, daos_handle_t *coh,
                    dfs_t **dfs);

/**
 * dfs_cont_create() with a label.
 *
 * \param[in] poh  Pool handle, for writing.
 * \param[in] label  Label, a text.
 * \param[in] attr  As for dfs_cont_create().
 * \param[out] uuid  Its UUID; NULL: not wanted.
 * \param[out] coh  As for dfs_cont_create().
 * \param[out] dfs  As for dfs_cont_create().
 * \return 0; EEXIST: the label is taken; else as dfs_cont_create().
 */
int dfs_cont_create_with_label(daos_handle_t poh, const char *label, dfs_attr_t *attr, uuid_t *uuid,
                               daos_handle_t *coh, dfs_t **dfs);

/**
 * The container handle of a mount, to be given back with dfs_cont_put() before the unmount.
 *
 * \param[in] dfs  The mount.
 * \param[out] coh  The handle; the mount's, not to be closed.
 * \return 0; EINVAL: NULLs.
 */
int dfs_cont_get(dfs_t *dfs, daos_handle_t *coh);

/**
 * Gives a handle of dfs_cont_get() back.
 *
 * \param[in] dfs  The mount.
 * \param[in] coh  The handle.
 * \return 0; EINVAL: NULLs, it is not the mount's, or was given back.
 */
int dfs_cont_put(dfs_t *dfs, daos_handle_t coh);

/**
 * Counts what is in a container and prints it to stdout: files, directories, symbolic links, depth, bytes, the largest
 * of each.
 *
 * \param[in] poh  Pool handle.
 * \param[in] cont  Label or UUID of the container, a text.
 * \param[in] flags  Not used: 0.
 * \param[in] name  Path of the directory to begin in, from the root; NULL: the root.
 * \return 0; EINVAL: NULLs, no POSIX container; ENOENT: no such container or directory; ENOTDIR; EPERM.
 */
int dfs_cont_scan(daos_handle_t poh, const char *cont, uint64_t flags, const char *name);

/**
 * Changes the owner of a container and of its root directory.
 *
 * \param[in] coh  Handle of a POSIX container, for writing.
 * \param[in] user  Principal of the new user (name@), a text; NULL: stays.
 * \param[in] uid  Number of that user; -1: that of the name on this machine.
 * \param[in] group  Principal of the new group (name@), a text; NULL: stays.
 * \param[in] gid  Number of that group; -1: that of the name on this machine.
 * \return 0; EINVAL: both NULL, no principal, not known on this machine, no POSIX container; EPERM.
 */
int dfs_cont_set_owner(daos_handle_t coh, d_string_t user, uid_t uid, d_string_t group, gid_t gid);

/**
 * Destroys a container. dfs_init() comes before.
 *
 * \param[in] pool  Label or UUID of the pool, a text.
 * \param[in] sys  Name of the system, a text; NULL: the agent's.
 * \param[in] cont  Label or UUID of the container, a text.
 * \param[in] force  Not 0: although it is open.
 * \param[in] ev  Event that is completed if the call succeeds; may be NULL. The call blocks in either case.
 * \return 0; EINVAL: NULLs; EACCES: without dfs_init(); ENOENT: no such pool or container; EBUSY: it is open;
 *     EPERM.
 */
int dfs_destroy(const char *pool, const char *sys, const char *cont, int force, daos_event_t *ev);

/**
 * The anchor from which dfs_readdir() and its like go on with a name.
 *
 * \param[in] obj  Open directory.
 * \param[in] name  A name in it; if it is gone, the anchor is at the one that followed.
 * \param[out] anchor  The anchor, the caller's.
 * \return 0; EINVAL: NULLs, no directory, no name.
 */
int dfs_dir_anchor_set(dfs_obj_t *obj, const char name[], daos_anchor_t *anchor);

/**
 * Ends a mount of dfs_connect() or dfs_global2local_all() and closes its handles.
 *
 * \param[in] dfs  The mount; not to be used any more.
 * \return 0; EINVAL: NULL, or a mount of dfs_mount(); EBUSY: dfs_pool_get() or dfs_cont_get() was not undone.
 */
int dfs_disconnect(dfs_t *dfs);

/**
 * Opens an open object once more; sends nothing.
 *
 * \param[in] dfs  The mount.
 * \param[in] obj  Open object.
 * \param[in] flags  O_RDONLY, O_WRONLY or O_RDWR.
 * \param[out] new_obj  The other one, to be released with dfs_release().
 * \return 0; EINVAL: NULLs, other flags; ENOTSUP: O_APPEND.
 */
int dfs_dup(dfs_t *dfs, dfs_obj_t *obj, int flags, dfs_obj_t **new_obj);

/**
 * Exchanges two entries, both at once.
 *
 * \param[in] dfs  The mount.
 * \param[in] parent1  Open directory of the first; NULL: the root.
 * \param[in] name1  Its name.
 * \param[in] parent2  Open directory of the second; NULL: the root.
 * \param[in] name2  Its name.
 * \return 0; ENOENT; ENOTDIR; EPERM: read-only mount; EINVAL: NULLs, not a name, a directory would be below
 *     itself.
 */
int dfs_exchange(dfs_t *dfs, dfs_obj_t *parent1, const char *name1, dfs_obj_t *parent2,
                 const char *name2);

/**
 * Undoes one dfs_init().
 *
 * \return 0; EINVAL: there is none.
 */
int dfs_fini(void);

/**
 * Chunk size of a file.
 *
 * \param[in] obj  Open file.
 * \param[out] chunk_size  Bytes.
 * \return 0; EINVAL: NULLs, no file.
 */
int dfs_get_chunk_size(dfs_obj_t *obj, daos_size_t *chunk_size);

/**
 * The array that a file is.
 *
 * \param[in] obj  Open file.
 * \param[out] oh  Array handle; the file's, not to be closed, good until dfs_release().
 * \return 0; EINVAL: NULLs, no file.
 */
int dfs_get_file_oh(dfs_obj_t *obj, daos_handle_t *oh);

/**
 * Type and permissions of an open object, as they were when it was opened.
 *
 * \param[in] obj  Open object.
 * \param[out] mode  The mode.
 * \return 0; EINVAL: NULLs.
 */
int dfs_get_mode(dfs_obj_t *obj, mode_t *mode);

/**
 * Size of a file.
 *
 * \param[in] dfs  The mount.
 * \param[in] obj  Open file.
 * \param[out] size  Bytes.
 * \return 0; EINVAL: NULLs, no file.
 */
int dfs_get_size(dfs_t *dfs, dfs_obj_t *obj, daos_size_t *size);

/**
 * Size of the file that is stored in an object.
 *
 * \param[in] dfs  The mount.
 * \param[in] oid  The object.
 * \param[in] chunk_size  Bytes of the file's chunks; 0: the container's.
 * \param[out] size  Bytes.
 * \return 0; EINVAL: NULLs, not a file's object.
 */
int dfs_get_size_by_oid(dfs_t *dfs, daos_obj_id_t oid, daos_size_t chunk_size, daos_size_t *size);

/**
 * Where a symbolic link leads.
 *
 * \param[in] obj  Open symbolic link (O_NOFOLLOW).
 * \param[out] buf  Room for the text with its NUL, the caller's; what does not fit is cut off. NULL: only the
 *     size.
 * \param[in,out] size  In: bytes of buf. Out: bytes of the whole text with its NUL.
 * \return 0; EINVAL: NULLs, no symbolic link.
 */
int dfs_get_symlink_value(dfs_obj_t *obj, char *buf, daos_size_t *size);

/**
 * Reads an extended attribute.
 *
 * \param[in] dfs  The mount.
 * \param[in] obj  Open object.
 * \param[in] name  Its name, a text.
 * \param[out] value  Room for its value, the caller's; NULL: only the size.
 * \param[in,out] size  In: bytes of value; 0: only the size. Out: bytes of the attribute's value.
 * \return 0; ENODATA: there is none; ERANGE: too little room; ENOENT: the entry is gone; EINVAL: NULLs, not a
 *     name.
 */
int dfs_getxattr(dfs_t *dfs, dfs_obj_t *obj, const char *name, void *value, daos_size_t *size);

/**
 * Mounts what another process has written with dfs_local2global(); end with dfs_umount().
 *
 * \param[in] poh  Pool handle of this process.
 * \param[in] coh  Handle of the same container, of this process.
 * \param[in] flags  O_RDWR; 0, which O_RDONLY is too: as in the other process.
 * \param[in] glob  The bytes in iov_buf, iov_len of them.
 * \param[out] dfs  The mount.
 * \return 0; EINVAL: NULLs, not such bytes, another container.
 */
int dfs_global2local(daos_handle_t poh, daos_handle_t coh, int flags, d_iov_t glob, dfs_t **dfs);

/**
 * Mounts what another process has written with dfs_local2global_all(), over the same pool and container handles; end
 * with dfs_disconnect(). dfs_init() comes before.
 *
 * \param[in] flags  O_RDWR; 0, which O_RDONLY is too: as in the other process.
 * \param[in] glob  The bytes in iov_buf, iov_len of them.
 * \param[out] dfs  The mount.
 * \return 0; EINVAL: NULLs, not such bytes; EACCES: without dfs_init(); ENOENT: the handles are closed by now.
 */
int dfs_global2local_all(int flags, d_iov_t glob, dfs_t **dfs);

/**
 * Prepares the library for dfs_connect(), dfs_destroy() and dfs_global2local_all(). Each call wants a dfs_fini().
 *
 * \return 0; what daos_init() ends with, as an errno value.
 */
int dfs_init(void);

/**
 * Calls a function with the names in a directory.
 *
 * \param[in] dfs  The mount.
 * \param[in] obj  Open directory.
 * \param[in,out] anchor  All zero to begin; moved by each call; at its end when daos_anchor_is_eof() says so.
 * \param[in,out] nr  In: how many names at most. Out: how many there were.
 * \param[in] size  Bytes of names that are asked for at a time; 0 is none.
 * \param[in] op  Gets dfs, obj, the name, a text that is gone afterwards, and arg. Not 0 stops: neither anchor nor
 *     nr change then.
 * \param[in] arg  For op.
 * \return 0; what op ended with; EINVAL: NULLs; ENOTDIR.
 */
int dfs_iterate(dfs_t *dfs, dfs_obj_t *obj, daos_anchor_t *anchor, uint32_t *nr, size_t size,
                dfs_filler_cb_t op, void *arg);

/**
 * Names of extended attributes.
 *
 * \param[in] dfs  The mount.
 * \param[in] obj  Open object.
 * \param[out] list  Room for the names, each with a NUL behind it, the caller's; what does not fit is cut off.
 *     NULL: only the size.
 * \param[in,out] size  In: bytes of list. Out: bytes of all names with their NULs.
 * \return 0; EINVAL: NULLs.
 */
int dfs_listxattr(dfs_t *dfs, dfs_obj_t *obj, char *list, daos_size_t *size);

/**
 * Writes a mount in a form that dfs_global2local() takes in other processes.
 *
 * \param[in] dfs  The mount.
 * \param[in,out] glob  iov_buf: room of iov_buf_len bytes, the caller's; then iov_len is what was written. iov_buf
 *     NULL: only the size wanted, in iov_buf_len.
 * \return 0; EINVAL: NULLs; ENOBUFS: too little room, iov_buf_len is what it takes.
 */
int dfs_local2global(dfs_t *dfs, d_iov_t *glob);

/**
 * Writes a mount with its pool and container handles in a form that dfs_global2local_all() takes in other processes.
 *
 * \param[in] dfs  The mount; its handles must stay open for as long as others use them.
 * \param[in,out] glob  iov_buf: room of iov_buf_len bytes, the caller's; then iov_len is what was written. iov_buf
 *     NULL: only the size wanted, in iov_buf_len.
 * \return 0; EINVAL: NULLs; ENOBUFS: too little room, iov_buf_len is what it takes.
 */
int dfs_local2global_all(dfs_t *dfs, d_iov_t *glob);

struct stat;
/**
 * Opens what is at a path; symbolic links are followed.
 *
 * \param[in] dfs  The mount.
 * \param[in] path  Absolute path, a text, below the prefix of dfs_set_prefix().
 * \param[in] flags  O_RDONLY, O_WRONLY or O_RDWR; O_NOFOLLOW: a symbolic link at the end itself; O_TRUNC.
 * \param[out] obj  The object, to be released with dfs_release().
 * \param[out] mode  Its mode, or NULL.
 * \param[out] stbuf  Its attributes, or NULL; they cost a message.
 * \return 0; ENOENT; ENOTDIR; ELOOP: more than 40 symbolic links; EINVAL: NULLs, not absolute, too long, outside
 *     the prefix; ENOTSUP: O_APPEND.
 */
int dfs_lookup(dfs_t *dfs, const char *path, int flags, dfs_obj_t **obj, mode_t *mode,
               struct stat *stbuf);

/**
 * dfs_lookup() of one name in a directory.
 *
 * \param[in] dfs  The mount.
 * \param[in] parent  Open directory; NULL: the root.
 * \param[in] name  Name in it.
 * \param[in] flags  As for dfs_lookup().
 * \param[out] obj  The object, to be released with dfs_release().
 * \param[out] mode  Its mode, or NULL.
 * \param[out] stbuf  Its attributes, or NULL; they cost a message.
 * \return 0; as dfs_lookup().
 */
int dfs_lookup_rel(dfs_t *dfs, dfs_obj_t *parent, const char *name, int flags, dfs_obj_t **obj,
                   mode_t *mode, struct stat *stbuf);

/**
 * Makes a directory.
 *
 * \param[in] dfs  The mount.
 * \param[in] parent  Open directory; NULL: the root.
 * \param[in] name  Its name.
 * \param[in] mode  Permissions; no umask is applied.
 * \param[in] cid  Object class; 0: that of parent or the container.
 * \return 0; EEXIST; ENOTDIR; EPERM: read-only mount; EINVAL: NULLs, not a name, a class that does not fit;
 *     ENOSPC.
 */
int dfs_mkdir(dfs_t *dfs, dfs_obj_t *parent, const char *name, mode_t mode, daos_oclass_id_t cid);

/**
 * Mounts an open POSIX container; end with dfs_umount().
 *
 * \param[in] poh  Pool handle; the caller's, open until the unmount.
 * \param[in] coh  Container handle; the caller's, open until the unmount.
 * \param[in] flags  O_RDONLY or O_RDWR. With DFS_BALANCED changes of several entries are transactions; a container
 *     that was made so wants it.
 * \param[out] dfs  The mount; any number of threads may use it.
 * \return 0; EINVAL: NULLs, no POSIX container; EPERM: DFS_BALANCED is missing; ENOENT, EIO: no superblock or
 *     root; EPROTO: another version of the layout.
 */
int dfs_mount(daos_handle_t poh, daos_handle_t coh, int flags, dfs_t **dfs);

/**
 * dfs_mount() of a snapshot, for reading.
 *
 * \param[in] poh  Pool handle; the caller's, open until the unmount.
 * \param[in] coh  Container handle; the caller's, open until the unmount.
 * \param[in] flags  Not used: the mount is read-only.
 * \param[in] epoch  Epoch of the snapshot; 0: that of name.
 * \param[in] name  Name of the snapshot, a text; NULL: epoch says which.
 * \param[out] dfs  The mount.
 * \return 0; EINVAL: neither epoch nor name; ENOENT: no snapshot has the name (whether one has the epoch is not
 *     checked); else as dfs_mount().
 */
int dfs_mount_snap(daos_handle_t poh, daos_handle_t coh, int flags, daos_epoch_t epoch,
                   const char *name, dfs_t **dfs);

/**
 * Renames an entry. What has the new name is replaced: a directory only by a directory, and if it is empty.
 *
 * \param[in] dfs  The mount.
 * \param[in] parent  Open directory; NULL: the root.
 * \param[in] name  Name in it.
 * \param[in] new_parent  Open directory that it moves to; NULL: the root.
 * \param[in] new_name  Name there.
 * \param[out] oid  Object that was replaced; as it was if there is none. NULL: not wanted.
 * \return 0; ENOENT; ENOTDIR: also a directory over something else; ENOTEMPTY; EPERM: read-only mount; EINVAL:
 *     NULLs, not a name, something else over a directory, a directory below itself.
 */
int dfs_move(dfs_t *dfs, dfs_obj_t *parent, const char *name, dfs_obj_t *new_parent,
             const char *new_name, daos_obj_id_t *oid);

/**
 * The object of something open.
 *
 * \param[in] obj  Open object.
 * \param[out] oid  Its identifier.
 * \return 0; EINVAL: NULLs.
 */
int dfs_obj2id(dfs_obj_t *obj, daos_obj_id_t *oid);

/**
 * The anchor with which one of the parts of dfs_obj_anchor_split() begins.
 *
 * \param[in] obj  Open directory.
 * \param[in] index  Number of the part, from 0.
 * \param[out] anchor  The anchor, the caller's.
 * \return 0; EINVAL: NULLs, no directory, no such part.
 */
int dfs_obj_anchor_set(dfs_obj_t *obj, uint32_t index, daos_anchor_t *anchor);

/**
 * Cuts the listing of a directory into parts that several processes can go through at a time.
 *
 * \param[in] obj  Open directory.
 * \param[in,out] nr  In: elements of anchors, 0 for as many parts as make sense. Out: number of parts.
 * \param[out] anchors  Array of *nr anchors, the caller's, each the beginning of a part that ends at
 *     daos_anchor_is_eof(); NULL: only the number is wanted.
 * \return 0; EINVAL: NULLs, no directory.
 */
int dfs_obj_anchor_split(dfs_obj_t *obj, uint32_t *nr, daos_anchor_t *anchors);

/**
 * Classes and chunk sizes of an open object.
 *
 * \param[in] dfs  The mount.
 * \param[in] obj  Open object.
 * \param[out] info  doi_oid; doi_oclass_id: its class; doi_chunk_size: bytes; of a directory also what new entries
 *     get.
 * \return 0; EINVAL: NULLs.
 */
int dfs_obj_get_info(dfs_t *dfs, dfs_obj_t *obj, dfs_obj_info_t *info);

/**
 * Opens what another process has written with dfs_obj_local2global(); sends nothing.
 *
 * \param[in] dfs  The mount.
 * \param[in] flags  O_WRONLY or O_RDWR; 0, which O_RDONLY is too: as in the other process.
 * \param[in] glob  The bytes in iov_buf, iov_len of them.
 * \param[out] obj  The object, to be released with dfs_release().
 * \return 0; EINVAL: NULLs, not such bytes, another container.
 */
int dfs_obj_global2local(dfs_t *dfs, int flags, d_iov_t glob, dfs_obj_t **obj);

/**
 * Writes an open file or directory in a form that dfs_obj_global2local() takes in other processes.
 *
 * \param[in] dfs  The mount.
 * \param[in] obj  Open object.
 * \param[in,out] glob  As for dfs_local2global().
 * \return 0; EINVAL: NULLs, a symbolic link; ENOBUFS: too little room, iov_buf_len is what it takes.
 */
int dfs_obj_local2global(dfs_t *dfs, dfs_obj_t *obj, d_iov_t *glob);

/**
 * Sets the chunk size of files that are made in a directory from now on.
 *
 * \param[in] dfs  The mount.
 * \param[in] obj  Open directory.
 * \param[in] flags  Not used: 0.
 * \param[in] csize  Bytes; 0: the container's.
 * \return 0; EINVAL: NULLs; ENOTSUP: no directory; EPERM: read-only mount.
 */
int dfs_obj_set_chunk_size(dfs_t *dfs, dfs_obj_t *obj, int flags, daos_size_t csize);

/**
 * Sets the object class of what is made in a directory from now on.
 *
 * \param[in] dfs  The mount.
 * \param[in] obj  Open directory.
 * \param[in] flags  Not used: 0.
 * \param[in] cid  The class; 0: the container's.
 * \return 0; EINVAL: NULLs; ENOTSUP: no directory; EPERM: read-only mount.
 */
int dfs_obj_set_oclass(dfs_t *dfs, dfs_obj_t *obj, int flags, daos_oclass_id_t cid);

/**
 * Opens a file or directory, or makes one or a symbolic link. Symbolic links are not followed: see
 * dfs_lookup_rel().
 *
 * \param[in] dfs  The mount.
 * \param[in] parent  Open directory; NULL: the root.
 * \param[in] name  Name in it.
 * \param[in] mode  Type: S_IFREG, S_IFDIR or S_IFLNK; with O_CREAT also permissions, to which no umask is applied.
 * \param[in] flags  O_RDONLY, O_WRONLY or O_RDWR; O_CREAT, O_EXCL, O_TRUNC.
 * \param[in] cid  Object class of a new object; 0: that of parent or the container.
 * \param[in] chunk_size  Bytes of a new file's chunks; 0: as parent or the container says.
 * \param[in] value  Where a new symbolic link leads, a text; else NULL.
 * \param[out] obj  The object, to be released with dfs_release().
 * \return 0; ENOENT; EEXIST: with O_EXCL, and for symbolic links; ENOTDIR; EPERM: O_CREAT or O_TRUNC on a
 *     read-only mount; ENOTSUP: O_APPEND; EINVAL: NULLs, not a name, another type; ENOSPC.
 */
int dfs_open(dfs_t *dfs, dfs_obj_t *parent, const char *name, mode_t mode, int flags,
             daos_oclass_id_t cid, daos_size_t chunk_size, const char *value, dfs_obj_t **obj);

/**
 * Changes attributes of an open object.
 *
 * \param[in] dfs  The mount.
 * \param[in] obj  Open object, not O_RDONLY.
 * \param[in,out] stbuf  In: what flags name. Out: all attributes as they are then.
 * \param[in] flags  DFS_SET_ATTR_ bits: MODE (with the object's type bits), MTIME, SIZE (files; bytes), UID, GID;
 *     ATIME is taken and not kept.
 * \return 0; ENOENT: it was removed; EPERM: opened or mounted for reading; EINVAL: NULLs, other flags, another
 *     type; ENOTSUP: S_ISVTX; EIO: size of what is no file.
 */
int dfs_osetattr(dfs_t *dfs, dfs_obj_t *obj, struct stat *stbuf, int flags);

/**
 * Attributes of an open object.
 *
 * \param[in] dfs  The mount.
 * \param[in] obj  Open object.
 * \param[out] stbuf  As of dfs_stat().
 * \return 0; ENOENT: it was removed; EINVAL: NULLs.
 */
int dfs_ostat(dfs_t *dfs, dfs_obj_t *obj, struct stat *stbuf);

/**
 * Makes a filter for dfs_readdir_with_filter(); sends nothing.
 *
 * \param[in] dfs  The mount.
 * \param[in] pred  dp_name: pattern of names, in which % stands for any text and _ for one character; dp_newer:
 *     seconds since 1970; dp_size: not used.
 * \param[in] flags  DFS_FILTER_ bits: NAME: names like dp_name; NEWER: entries changed (ctime) after dp_newer, both
 *     must hold; INCLUDE_DIRS: for directories too, else all of them pass.
 * \param[out] dpipe  The filter; free it with dfs_pipeline_destroy().
 * \return 0; EINVAL: NULLs.
 */
int dfs_pipeline_create(dfs_t *dfs, dfs_predicate_t pred, uint64_t flags, dfs_pipeline_t **dpipe);

/**
 * Frees a filter.
 *
 * \param[in] dpipe  Of dfs_pipeline_create(), not used any more; or NULL.
 * \return 0.
 */
int dfs_pipeline_destroy(dfs_pipeline_t *dpipe);

/**
 * The pool handle of a mount, to be given back with dfs_pool_put() before the unmount.
 *
 * \param[in] dfs  The mount.
 * \param[out] poh  The handle; the mount's, not to be closed.
 * \return 0; EINVAL: NULLs.
 */
int dfs_pool_get(dfs_t *dfs, daos_handle_t *poh);

/**
 * Gives a handle of dfs_pool_get() back.
 *
 * \param[in] dfs  The mount.
 * \param[in] poh  The handle.
 * \return 0; EINVAL: NULLs, it is not the mount's, or was given back.
 */
int dfs_pool_put(dfs_t *dfs, daos_handle_t poh);

/**
 * Makes a hole in a file, or sets its size.
 *
 * \param[in] dfs  The mount.
 * \param[in] obj  Open file, not O_RDONLY.
 * \param[in] offset  Where it begins, bytes.
 * \param[in] len  Bytes; up to the end of the file or beyond cuts the file there. DFS_MAX_FSIZE: offset becomes
 *     the size, also if that is more than it was.
 * \return 0; EINVAL: NULLs, no file; EPERM: opened or mounted for reading.
 */
int dfs_punch(dfs_t *dfs, dfs_obj_t *obj, daos_off_t offset, daos_size_t len);

/**
 * How a mounted container was made.
 *
 * \param[in] dfs  The mount.
 * \param[out] attr  As for dfs_cont_create(), with the classes that objects get now; da_props is NULL.
 * \return 0; EINVAL: NULLs.
 */
int dfs_query(dfs_t *dfs, dfs_attr_t *attr);

/**
 * Reads from a file.
 *
 * \param[in] dfs  The mount.
 * \param[in] obj  Open file, not O_WRONLY.
 * \param[in,out] sgl  Buffers, the caller's, filled in order; holes read as zeros.
 * \param[in] off  Offset in the file, bytes.
 * \param[out] read_size  Bytes that were read: less than wanted only at the end of the file.
 * \param[in] ev  Event that the result goes to; NULL: wait for it.
 * \return 0; EINVAL: NULLs, no file; EPERM: opened for writing only.
 */
int dfs_read(dfs_t *dfs, dfs_obj_t *obj, d_sg_list_t *sgl, daos_off_t off, daos_size_t *read_size,
             daos_event_t *ev);

struct dirent;
/**
 * Names in a directory, in no order.
 *
 * Names are read ahead: what is changed through another container handle while a listing goes on may show a tenth of a
 * second late in it.
 *
 * \param[in] dfs  The mount.
 * \param[in] obj  Open directory.
 * \param[in,out] anchor  All zero to begin; moved by each call; at its end when daos_anchor_is_eof() says so.
 * \param[in,out] nr  In: elements of dirs. Out: names that were given, fewer only at the end.
 * \param[out] dirs  Array of *nr elements, the caller's; d_name is set.
 * \return 0; EINVAL: NULLs; ENOTDIR.
 */
int dfs_readdir(dfs_t *dfs, dfs_obj_t *obj, daos_anchor_t *anchor, uint32_t *nr,
                struct dirent *dirs);

/**
 * dfs_readdir() of the entries that pass a filter, which is evaluated beside the data.
 *
 * \param[in] dfs  The mount.
 * \param[in] obj  Open directory.
 * \param[in] dpipe  The filter.
 * \param[in,out] anchor  All zero to begin; moved by each call; at its end when daos_anchor_is_eof() says so.
 * \param[in,out] nr  In: elements of the arrays. Out: entries that were given, fewer only at the end.
 * \param[out] dirs  Array for names (d_name) and types (d_type), the caller's.
 * \param[out] oids  Array for identifiers of their objects, the caller's, or NULL.
 * \param[out] csizes  Array for their chunk sizes in bytes, the caller's, or NULL.
 * \param[out] nr_scanned  How many entries were looked at by this call, or NULL.
 * \return 0; EINVAL: NULLs; ENOTDIR.
 */
int dfs_readdir_with_filter(dfs_t *dfs, dfs_obj_t *obj, dfs_pipeline_t *dpipe,
                            daos_anchor_t *anchor, uint32_t *nr, struct dirent *dirs,
                            daos_obj_id_t *oids, daos_size_t *csizes, uint64_t *nr_scanned);

/**
 * dfs_readdir() with the attributes of each entry.
 *
 * \param[in] dfs  The mount.
 * \param[in] obj  Open directory.
 * \param[in,out] anchor  As for dfs_readdir().
 * \param[in,out] nr  In: elements of dirs and of stbufs. Out: entries that were given.
 * \param[out] dirs  Array of *nr elements, the caller's; d_name and d_type are set.
 * \param[out] stbufs  Array of *nr elements, the caller's; each as of dfs_stat().
 * \return 0; EINVAL: NULLs; ENOTDIR.
 */
int dfs_readdirplus(dfs_t *dfs, dfs_obj_t *obj, daos_anchor_t *anchor, uint32_t *nr,
                    struct dirent *dirs, struct stat *stbufs);

/**
 * dfs_read() of several ranges.
 *
 * \param[in] dfs  The mount.
 * \param[in] obj  Open file, not O_WRONLY.
 * \param[in] iod  Ranges of the file, bytes.
 * \param[in,out] sgl  Buffers, the caller's, as long in all as the ranges, and filled in their order.
 * \param[out] read_size  Bytes that were read, without those behind the end of the file.
 * \param[in] ev  Event that the result goes to; NULL: wait for it.
 * \return 0; EINVAL: NULLs, no file, ranges and buffers of different length; EPERM: opened for writing only.
 */
int dfs_readx(dfs_t *dfs, dfs_obj_t *obj, dfs_iod_t *iod, d_sg_list_t *sgl, daos_size_t *read_size,
              daos_event_t *ev);

/**
 * Releases an open object.
 *
 * \param[in] obj  The object; not to be used any more.
 * \return 0; EINVAL: NULL.
 */
int dfs_release(dfs_obj_t *obj);

/**
 * Removes an entry, and its object unless the file has other names. A file that is open in this mount keeps its data
 * until its last dfs_release().
 *
 * \param[in] dfs  The mount.
 * \param[in] parent  Open directory; NULL: the root.
 * \param[in] name  Name in it.
 * \param[in] force  A directory with all that is below it.
 * \param[out] oid  The object, or NULL.
 * \return 0; ENOENT; ENOTEMPTY: without force; ENOTDIR; EPERM: read-only mount; EINVAL: NULLs, not a name.
 */
int dfs_remove(dfs_t *dfs, dfs_obj_t *parent, const char *name, bool force, daos_obj_id_t *oid);

/**
 * Removes an extended attribute.
 *
 * \param[in] dfs  The mount.
 * \param[in] obj  Open object.
 * \param[in] name  Its name, a text.
 * \return 0; ENODATA: there is none; EPERM: read-only mount; EINVAL: NULLs, not a name.
 */
int dfs_removexattr(dfs_t *dfs, dfs_obj_t *obj, const char *name);

/**
 * Sets what stands in front of every path that dfs_lookup() gets, and is cut off there.
 *
 * \param[in] dfs  The mount.
 * \param[in] prefix  Absolute path, a text; NULL: nothing.
 * \return 0; EINVAL: NULL dfs, not absolute, too long.
 */
int dfs_set_prefix(dfs_t *dfs, const char *prefix);

/**
 * Sets an extended attribute.
 *
 * \param[in] dfs  The mount.
 * \param[in] obj  Open object.
 * \param[in] name  Its name, a text of at most DFS_MAX_XATTR_NAME bytes.
 * \param[in] value  Its value.
 * \param[in] size  Bytes of it, 0 to DFS_MAX_XATTR_LEN.
 * \param[in] flags  0; XATTR_CREATE: only if there is none; XATTR_REPLACE: only if there is one.
 * \return 0; EEXIST, ENODATA: as flags say; ENOENT: the entry is gone; EPERM: read-only mount; EINVAL: NULLs, too
 *     long.
 */
int dfs_setxattr(dfs_t *dfs, dfs_obj_t *obj, const char *name, const void *value, daos_size_t size,
                 int flags);

/**
 * Attributes of an entry; a symbolic link's own.
 *
 * \param[in] dfs  The mount.
 * \param[in] parent  Open directory; NULL: the root.
 * \param[in] name  Name in it; NULL: the root itself.
 * \param[out] stbuf  st_mode, st_nlink (1 for directories), st_uid, st_gid, st_size (bytes), st_blksize (a file's
 *     chunk), st_blocks (what holds data: less than the size by the holes), st_mtim, st_ctim; st_atim is the later of both.
 * \return 0; ENOENT; ENOTDIR; EINVAL: NULLs, not a name.
 */
int dfs_stat(dfs_t *dfs, dfs_obj_t *parent, const char *name, struct stat *stbuf);

/**
 * The object class that a hint stands for in a container.
 *
 * \param[in] dfs  The mount.
 * \param[in] hint  file:single, file:max, dir:single or dir:max, a text.
 * \param[out] cid  The class.
 * \return 0; EINVAL: NULLs, not a hint.
 */
int dfs_suggest_oclass(dfs_t *dfs, const char *hint, daos_oclass_id_t *cid);

/**
 * Flushes a mount. What was written is durable already, so there is nothing to do.
 *
 * \param[in] dfs  The mount.
 * \return 0; EINVAL: NULL; EPERM: read-only mount.
 */
int dfs_sync(dfs_t *dfs);

/**
 * Ends a mount of dfs_mount(), dfs_cont_create() or dfs_global2local(). Its handles stay open, and are the
 * caller's.
 *
 * \param[in] dfs  The mount; not to be used any more.
 * \return 0; EINVAL: NULL, or a mount of dfs_connect(); EBUSY: dfs_pool_get() or dfs_cont_get() was not undone.
 */
int dfs_umount(dfs_t *dfs);

/**
 * Makes an open object know where its entry is after a rename.
 *
 * \param[in,out] obj  Open object.
 * \param[in] src_obj  Open object whose entry is in the directory that obj's is in now.
 * \param[in] name  Its name there, a text; NULL: as before.
 * \return 0; EINVAL: NULLs.
 */
int dfs_update_parent(dfs_obj_t *obj, dfs_obj_t *src_obj, const char *name);

/**
 * Writes to a file; it grows as needed.
 *
 * \param[in] dfs  The mount.
 * \param[in] obj  Open file, not O_RDONLY.
 * \param[in] sgl  The data.
 * \param[in] off  Offset in the file, bytes.
 * \param[in] ev  Event that the result goes to; NULL: wait for it.
 * \return 0; EINVAL: NULLs, no file; EPERM: opened or mounted for reading; ENOSPC.
 */
int dfs_write(dfs_t *dfs, dfs_obj_t *obj, d_sg_list_t *sgl, daos_off_t off, daos_event_t *ev);

/**
 * dfs_write() of several ranges.
 *
 * \param[in] dfs  The mount.
 * \param[in] obj  Open file, not O_RDONLY.
 * \param[in] iod  Ranges of the file, bytes.
 * \param[in] sgl  The data, as long in all as the ranges, in their order.
 * \param[in] ev  Event that the result goes to; NULL: wait for it.
 * \return 0; EINVAL: NULLs, no file, ranges and data of different length; EPERM: opened or mounted for reading;
 *     ENOSPC.
 */
int dfs_writex(dfs_t *dfs, dfs_obj_t *obj, dfs_iod_t *iod, d_sg_list_t *sgl, daos_event_t *ev);

#if defined(__cplusplus)
}
#endif

#endif /* DAOS_INC_DAOS_FS_H */
