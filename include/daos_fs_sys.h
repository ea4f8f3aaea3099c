/*
 * SPDX-License-Identifier: BSD-2-Clause-Patent
 *
 * DFS by paths: each call names its object by an absolute path from the root of the container. Functions return 0 or a
 * positive errno value. Besides those named, every function may return EINVAL for a pointer that is NULL and must not
 * be, and EIO, ETIMEDOUT, EHOSTUNREACH and their like when the system can't be reached.
 *
 * Paths: EINVAL: not absolute, or not below the mount's prefix; ENAMETOOLONG: 4096 bytes or more; ENOENT, ENOTDIR,
 * ELOOP: of the directories above. Where a call follows symlinks, O_NOFOLLOW among its flags makes it act on a
 * symlink itself.
 *
 * A mount may be used by any number of threads at a time, an open directory stream by one.
 */
#ifndef DAOS_INC_DAOS_FS_SYS_H
#define DAOS_INC_DAOS_FS_SYS_H

#include <dirent.h>
#include <daos.h>
#include <daos_fs.h>

#if defined(__cplusplus)
extern "C" {
#endif

/**
 * Flags of a mount. DFS_SYS_NO_CACHE: every path is looked up from the root. DFS_SYS_NO_LOCK: the caller uses the mount
 * from one thread at a time. Neither changes anything here: a call always reads all entries on its path, those that the
 * mount has seen in one round trip.
 */
#define DFS_SYS_NO_CACHE	1
#define DFS_SYS_NO_LOCK	2

/** A mounted file system whose calls take paths. */
typedef struct dfs_sys dfs_sys_t;

/**
 * The mount underneath, for dfs_ functions.
 *
 * \param[in] dfs_sys  Mount.
 * \param[out] dfs  The mount underneath; it belongs to dfs_sys and ends with it: never unmount it.
 * \return 0; EINVAL.
 */
int dfs_sys2base(dfs_sys_t *dfs_sys, dfs_t **dfs);

/**
 * Checks what the calling user may do with what is at a path, as access(2).
 *
 * \param[in] dfs_sys  Mount.
 * \param[in] path  Path; a symlink is followed.
 * \param[in] mask  F_OK, or R_OK, W_OK, X_OK together.
 * \param[in] flags  0 or O_NOFOLLOW: a symlink itself is always accessible.
 * \return 0: allowed; EACCES: not allowed; EPERM: W_OK on a mount for reading; ENOENT; ENOTSUP: AT_EACCESS.
 */
int dfs_sys_access(dfs_sys_t *dfs_sys, const char *path, int mask, int flags);

/**
 * Changes permissions.
 *
 * \param[in] dfs_sys  Mount.
 * \param[in] path  Path; a symlink is followed.
 * \param[in] mode  New permission bits; type bits must be 0 or the object's.
 * \return 0; EPERM: mounted for reading; ENOTSUP: the sticky bit; EINVAL: another type; ENOENT.
 */
int dfs_sys_chmod(dfs_sys_t *dfs_sys, const char *path, mode_t mode);

/**
 * Changes owner and group. Whoever may write to the container may do this.
 *
 * \param[in] dfs_sys  Mount.
 * \param[in] path  Path; a symlink is followed.
 * \param[in] uid  New owner; -1: leave it.
 * \param[in] gid  New group; -1: leave it.
 * \param[in] flags  0 or O_NOFOLLOW.
 * \return 0; EPERM: mounted for reading; ENOENT.
 */
int dfs_sys_chown(dfs_sys_t *dfs_sys, const char *path, uid_t uid, gid_t gid, int flags);

/**
 * Releases what dfs_sys_open() opened.
 *
 * \param[in] obj  Open object; not to be used afterwards.
 * \return 0; EINVAL.
 */
int dfs_sys_close(dfs_obj_t *obj);

/**
 * Releases a directory stream and its last entry.
 *
 * \param[in] dirp  Stream of dfs_sys_opendir(); not to be used afterwards.
 * \return 0; EINVAL.
 */
int dfs_sys_closedir(DIR *dirp);

/**
 * Connects to a pool, opens a POSIX container and mounts it. dfs_init() must have been called.
 *
 * \param[in] pool  Label or UUID of the pool.
 * \param[in] sys  Name of the system; NULL: the agent's.
 * \param[in] cont  Label or UUID of the container.
 * \param[in] mflags  O_RDONLY or O_RDWR; with O_CREAT a container that is missing is created under that label.
 * \param[in] sflags  0, or DFS_SYS_NO_CACHE and DFS_SYS_NO_LOCK.
 * \param[in] attr  Attributes and properties of a container that is created; NULL: defaults.
 * \param[out] dfs_sys  The mount; end it with dfs_sys_disconnect().
 * \return 0; EACCES: no dfs_init(); ENOENT: no such pool or container; EPERM: the user may not; EINVAL: no POSIX
 *     container, or unknown flags.
 */
int dfs_sys_connect(const char *pool, const char *sys, const char *cont, int mflags, int sflags,
                    dfs_attr_t *attr, dfs_sys_t **dfs_sys);

/**
 * Ends a mount of dfs_sys_connect() or dfs_sys_global2local_all(), and closes its container and pool.
 *
 * \param[in] dfs_sys  Mount; not to be used after success.
 * \return 0; EINVAL: dfs_sys_mount() or dfs_sys_global2local() made it; EBUSY: handles of dfs_pool_get() or
 *     dfs_cont_get() are out.
 */
int dfs_sys_disconnect(dfs_sys_t *dfs_sys);

/**
 * Reads an extended attribute.
 *
 * \param[in] dfs_sys  Mount.
 * \param[in] path  Path; a symlink is followed.
 * \param[in] name  Name of the attribute, at most 255 bytes.
 * \param[out] value  Buffer for the value; NULL if *size is 0.
 * \param[in,out] size  Bytes of the buffer, 0 to ask for the size; then bytes of the value, also with ERANGE.
 * \param[in] flags  0 or O_NOFOLLOW.
 * \return 0; ENODATA: no such attribute; ERANGE: the buffer is too small, nothing was written to it; ENOENT.
 */
int dfs_sys_getxattr(dfs_sys_t *dfs_sys, const char *path, const char *name, void *value,
                     daos_size_t *size, int flags);

/**
 * Opens a mount that another process wrote with dfs_sys_local2global(), over handles of this process.
 *
 * \param[in] poh  Pool handle, which stays the caller's.
 * \param[in] coh  Handle of the same container, which stays the caller's.
 * \param[in] mflags  O_RDWR; 0, which O_RDONLY is too: as the other process has it.
 * \param[in] sflags  As for dfs_sys_mount(); not taken from the other process.
 * \param[in] glob  The bytes: iov_len of them in iov_buf.
 * \param[out] dfs_sys  The mount; end it with dfs_sys_umount().
 * \return 0; EINVAL: not such bytes, or of another container.
 */
int dfs_sys_global2local(daos_handle_t poh, daos_handle_t coh, int mflags, int sflags, d_iov_t glob,
                         dfs_sys_t **dfs_sys);

/**
 * Opens a mount that another process wrote with dfs_sys_local2global_all(), with its pool and container handles.
 *
 * \param[in] mflags  O_RDWR; 0, which O_RDONLY is too: as the other process has it.
 * \param[in] sflags  As for dfs_sys_mount(); not taken from the other process.
 * \param[in] glob  The bytes: iov_len of them in iov_buf.
 * \param[out] dfs_sys  The mount; end it with dfs_sys_disconnect().
 * \return 0; EINVAL: not such bytes.
 */
int dfs_sys_global2local_all(int mflags, int sflags, d_iov_t glob, dfs_sys_t **dfs_sys);

/**
 * Lists the names of extended attributes, each with a NUL behind it.
 *
 * \param[in] dfs_sys  Mount.
 * \param[in] path  Path; a symlink is followed.
 * \param[out] list  Buffer for the names; NULL if *size is 0.
 * \param[in,out] size  Bytes of the buffer, 0 to ask for the size; then bytes of all names, also with ERANGE.
 * \param[in] flags  0 or O_NOFOLLOW.
 * \return 0; ERANGE: the buffer is too small, nothing was written to it; ENOENT.
 */
int dfs_sys_listxattr(dfs_sys_t *dfs_sys, const char *path, char *list, daos_size_t *size,
                      int flags);

/**
 * Writes a mount in a form that processes with the container open can mount. Sends no message.
 *
 * \param[in] dfs_sys  Mount.
 * \param[in,out] glob  Buffer in iov_buf with room for iov_buf_len bytes, which gets iov_len bytes; with iov_buf NULL
 *     only iov_buf_len is set, to the room that is needed.
 * \return 0; ENOBUFS: the buffer is too small, iov_buf_len says what is needed.
 */
int dfs_sys_local2global(dfs_sys_t *dfs_sys, d_iov_t *glob);

/**
 * dfs_sys_local2global(), with the pool and container handles.
 *
 * \param[in] dfs_sys  Mount.
 * \param[in,out] glob  As there.
 * \return As there.
 */
int dfs_sys_local2global_all(dfs_sys_t *dfs_sys, d_iov_t *glob);

/**
 * Makes a directory.
 *
 * \param[in] dfs_sys  Mount.
 * \param[in] dir  Path of the new directory; the one above must be there.
 * \param[in] mode  Permission bits; the process's umask is not applied.
 * \param[in] cid  Object class (OC_) of the directory; 0: that of the one above, or the container's.
 * \return 0; EEXIST: something is there; ENOENT: the directory above is missing; EPERM: mounted for reading.
 */
int dfs_sys_mkdir(dfs_sys_t *dfs_sys, const char *dir, mode_t mode, daos_oclass_id_t cid);

/**
 * Makes a directory, and those above it that are missing. One that is there already is fine.
 *
 * \param[in] dfs_sys  Mount.
 * \param[in] dir_path  Path of the directory.
 * \param[in] mode  Permission bits of every directory that is made.
 * \param[in] cid  Object class (OC_) of every directory that is made; 0 as for dfs_sys_mkdir().
 * \return 0; EEXIST: something else is there; ENOTDIR: something else is above; EPERM: mounted for reading.
 */
int dfs_sys_mkdir_p(dfs_sys_t *dfs_sys, const char *dir_path, mode_t mode, daos_oclass_id_t cid);

/**
 * Makes an empty file or a directory.
 *
 * \param[in] dfs_sys  Mount.
 * \param[in] path  Path of the new object.
 * \param[in] mode  Type (S_IFREG or S_IFDIR) and permission bits.
 * \param[in] cid  Object class (OC_); 0: the directory's or container's default.
 * \param[in] chunk_size  Bytes of a chunk of the file; 0: the directory's or container's default.
 * \return 0; EEXIST: something is there; EINVAL: another type; EPERM: mounted for reading.
 */
int dfs_sys_mknod(dfs_sys_t *dfs_sys, const char *path, mode_t mode, daos_oclass_id_t cid,
                  daos_size_t chunk_size);

/**
 * Mounts an open POSIX container.
 *
 * \param[in] poh  Pool handle, which stays the caller's.
 * \param[in] coh  Container handle, which stays the caller's.
 * \param[in] mflags  O_RDONLY or O_RDWR, with DFS_BALANCED for a balanced container.
 * \param[in] sflags  0, or DFS_SYS_NO_CACHE and DFS_SYS_NO_LOCK.
 * \param[out] dfs_sys  The mount; end it with dfs_sys_umount(), before the handles are closed.
 * \return 0; EINVAL: no POSIX container, or unknown flags; EPERM: a balanced container without DFS_BALANCED.
 */
int dfs_sys_mount(daos_handle_t poh, daos_handle_t coh, int mflags, int sflags,
                  dfs_sys_t **dfs_sys);

/**
 * Opens, or with O_CREAT makes, what is at a path.
 *
 * \param[in] dfs_sys  Mount.
 * \param[in] path  Path; a symlink is followed, but not with O_CREAT.
 * \param[in] mode  Type, S_IFREG if there is none, and permission bits of a new object.
 * \param[in] flags  O_RDONLY, O_WRONLY or O_RDWR, with O_CREAT, O_EXCL, O_TRUNC, O_NOFOLLOW.
 * \param[in] cid  Object class (OC_) of a new object; 0: the directory's or container's default.
 * \param[in] chunk_size  Bytes of a chunk of a new file; 0: the directory's or container's default.
 * \param[in] value  Target of a new symlink; else NULL.
 * \param[out] obj  The open object, which also dfs_ functions take; release it with dfs_sys_close().
 * \return 0; ENOENT; EEXIST: there, with O_EXCL; EINVAL: of another type; ENOTSUP: O_APPEND; EPERM: mounted for
 *     reading.
 */
int dfs_sys_open(dfs_sys_t *dfs_sys, const char *path, mode_t mode, int flags, daos_oclass_id_t cid,
                 daos_size_t chunk_size, const char *value, dfs_obj_t **obj);

/**
 * Opens a directory for dfs_sys_readdir().
 *
 * \param[in] dfs_sys  Mount.
 * \param[in] dir  Path; a symlink is followed.
 * \param[in] flags  0 or O_NOFOLLOW.
 * \param[out] dirp  The stream, for functions of this header only; release it with dfs_sys_closedir().
 * \return 0; ENOENT; ENOTDIR.
 */
int dfs_sys_opendir(dfs_sys_t *dfs_sys, const char *dir, int flags, DIR **dirp);

/**
 * Deletes bytes of a file: they read as zeros. Those at its end are cut off.
 *
 * \param[in] dfs_sys  Mount.
 * \param[in] path  Path; a symlink is followed.
 * \param[in] offset  First byte. Beyond the end the file grows up to here.
 * \param[in] len  Bytes; DFS_MAX_FSIZE: all that follow.
 * \return 0; EINVAL: no file; ENOENT; EPERM: mounted for reading.
 */
int dfs_sys_punch(dfs_sys_t *dfs_sys, const char *path, daos_off_t offset, daos_off_t len);

/**
 * Reads from an open file.
 *
 * \param[in] dfs_sys  Mount.
 * \param[in] obj  File of dfs_sys_open().
 * \param[out] buf  Buffer; with an event it must stay until that completes, as size.
 * \param[in] off  Offset of the first byte.
 * \param[in,out] size  Bytes of the buffer, then bytes read: fewer only at the end of the file.
 * \param[in] ev  Event that the result goes to, as an errno value in ev_error; NULL: wait for it.
 * \return 0; EINVAL: no file; EPERM: opened for writing only.
 */
int dfs_sys_read(dfs_sys_t *dfs_sys, dfs_obj_t *obj, void *buf, daos_off_t off, daos_size_t *size,
                 daos_event_t *ev);

/**
 * Gives the next entry of a directory; "." and ".." are none.
 *
 * \param[in] dfs_sys  Mount.
 * \param[in] dirp  Stream of dfs_sys_opendir().
 * \param[out] dirent  The entry, with d_name alone filled, valid until the next call with dirp; NULL: no more.
 * \return 0; EINVAL.
 */
int dfs_sys_readdir(dfs_sys_t *dfs_sys, DIR *dirp, struct dirent **dirent);

/**
 * Reads the target of a symlink.
 *
 * \param[in] dfs_sys  Mount.
 * \param[in] path  Path of the symlink.
 * \param[out] buf  Buffer; gets as much as fits with a NUL. NULL: only ask for the size.
 * \param[in,out] size  Bytes of the buffer; then bytes of the target with its NUL.
 * \return 0; EINVAL: no symlink; ENOENT.
 */
int dfs_sys_readlink(dfs_sys_t *dfs_sys, const char *path, char *buf, daos_size_t *size);

/**
 * Removes what is at a path; of a symlink the link.
 *
 * \param[in] dfs_sys  Mount.
 * \param[in] path  Path.
 * \param[in] force  A directory goes with everything in it.
 * \param[out] oid  Object that was removed; NULL if not wanted.
 * \return 0; ENOENT; ENOTEMPTY: a directory with entries, without force; EBUSY: the root; EPERM: mounted for reading.
 */
int dfs_sys_remove(dfs_sys_t *dfs_sys, const char *path, bool force, daos_obj_id_t *oid);

/**
 * dfs_sys_remove() of what has a certain type.
 *
 * \param[in] dfs_sys  Mount.
 * \param[in] path  Path.
 * \param[in] force  A directory goes with everything in it.
 * \param[in] mode  S_IFREG, S_IFDIR or S_IFLNK; 0: any.
 * \param[out] oid  Object that was removed; NULL if not wanted.
 * \return As dfs_sys_remove(); ENOTDIR: a directory was wanted and isn't there; EISDIR: the reverse; EINVAL: a file
 *     is a symlink or the reverse.
 */
int dfs_sys_remove_type(dfs_sys_t *dfs_sys, const char *path, bool force, mode_t mode,
                        daos_obj_id_t *oid);

/**
 * Removes an extended attribute.
 *
 * \param[in] dfs_sys  Mount.
 * \param[in] path  Path; a symlink is followed.
 * \param[in] name  Name of the attribute.
 * \param[in] flags  0 or O_NOFOLLOW.
 * \return 0; ENODATA: no such attribute; ENOENT; EPERM: mounted for reading.
 */
int dfs_sys_removexattr(dfs_sys_t *dfs_sys, const char *path, const char *name, int flags);

/**
 * Sets a path that every later path must begin with, and that is cut off: the place where the caller sees the mount.
 *
 * \param[in] dfs_sys  Mount.
 * \param[in] prefix  An absolute path; NULL: none.
 * \return 0; EINVAL: not absolute, or 4096 bytes or more.
 */
int dfs_sys_set_prefix(dfs_sys_t *dfs_sys, const char *prefix);

/**
 * Changes attributes, and tells what they are then.
 *
 * \param[in] dfs_sys  Mount.
 * \param[in] path  Path; a symlink is followed.
 * \param[in,out] stbuf  New values of what flags name; then all attributes, as dfs_sys_stat() gives them.
 * \param[in] flags  What to change: DFS_SET_ATTR_ bits. The access time is not kept, and setting it does nothing.
 * \param[in] sflags  0 or O_NOFOLLOW.
 * \return 0; EINVAL: an unknown bit, or a mode with another type; EIO: the size of what is no file; ENOENT; EPERM:
 *     mounted for reading.
 */
int dfs_sys_setattr(dfs_sys_t *dfs_sys, const char *path, struct stat *stbuf, int flags,
                    int sflags);

/**
 * Sets an extended attribute.
 *
 * \param[in] dfs_sys  Mount.
 * \param[in] path  Path; a symlink is followed.
 * \param[in] name  Name of the attribute, at most 255 bytes.
 * \param[in] value  Value; may be NULL if size is 0.
 * \param[in] size  Bytes of the value, at most 65536.
 * \param[in] flags  XATTR_CREATE: it must be new; XATTR_REPLACE: it must be there; 0: either.
 * \param[in] sflags  0 or O_NOFOLLOW.
 * \return 0; EEXIST: there, with XATTR_CREATE; ENODATA: not there, with XATTR_REPLACE; EINVAL: too long; ENOENT; EPERM:
 *     mounted for reading.
 */
int dfs_sys_setxattr(dfs_sys_t *dfs_sys, const char *path, const char *name, const void *value,
                     daos_size_t size, int flags, int sflags);

/**
 * Tells the attributes of what is at a path: type and permissions, owner, group, size in bytes, blocks of 512 bytes,
 * preferred I/O size (the chunk), and times. Inode and device numbers are 0.
 *
 * \param[in] dfs_sys  Mount.
 * \param[in] path  Path; a symlink is followed.
 * \param[in] flags  0 or O_NOFOLLOW.
 * \param[out] stbuf  The attributes.
 * \return 0; ENOENT.
 */
int dfs_sys_stat(dfs_sys_t *dfs_sys, const char *path, int flags, struct stat *stbuf);

/**
 * Makes a symlink.
 *
 * \param[in] dfs_sys  Mount.
 * \param[in] target  What it points to, 1 to 4095 bytes; need not be there.
 * \param[in] path  Path of the new symlink.
 * \return 0; EEXIST: something is there; EINVAL: an empty or too long target; EPERM: mounted for reading.
 */
int dfs_sys_symlink(dfs_sys_t *dfs_sys, const char *target, const char *path);

/**
 * Ends a mount of dfs_sys_mount() or dfs_sys_global2local(); pool and container stay open.
 *
 * \param[in] dfs_sys  Mount; not to be used after success.
 * \return 0; EINVAL: dfs_sys_connect() or dfs_sys_global2local_all() made it; EBUSY: handles of dfs_pool_get() or
 *     dfs_cont_get() are out.
 */
int dfs_sys_umount(dfs_sys_t *dfs_sys);

/**
 * Sets the time of the last change, as utimensat(2).
 *
 * \param[in] dfs_sys  Mount.
 * \param[in] path  Path; a symlink is followed.
 * \param[in] times  Access time, which is not kept and ignored, and time of change; tv_nsec may be UTIME_NOW or
 *     UTIME_OMIT. NULL: now.
 * \param[in] flags  0 or O_NOFOLLOW.
 * \return 0; EINVAL: no time; ENOENT; EPERM: mounted for reading.
 */
int dfs_sys_utimens(dfs_sys_t *dfs_sys, const char *path, const struct timespec times[2],
                    int flags);

/**
 * Writes to an open file: all or, with an error, perhaps a part.
 *
 * \param[in] dfs_sys  Mount.
 * \param[in] obj  File of dfs_sys_open().
 * \param[in] buf  Data; with an event it must stay until that completes, as size.
 * \param[in] off  Offset of the first byte.
 * \param[in,out] size  Bytes to write; then bytes written, which are the same.
 * \param[in] ev  Event that the result goes to, as an errno value in ev_error; NULL: wait for it.
 * \return 0; EINVAL: no file; EPERM: opened or mounted for reading only; ENOSPC.
 */
int dfs_sys_write(dfs_sys_t *dfs_sys, dfs_obj_t *obj, const void *buf, daos_off_t off,
                  daos_size_t *size, daos_event_t *ev);

#if defined(__cplusplus)
}
#endif

#endif /* DAOS_INC_DAOS_FS_SYS_H */
