/*
 * One process of a tree that tests/system/trees drives: worker SOCKET. It connects to SOCKET, and answers each line
 * "OPERATION A B C D PATH OTHER" with one line: the result, or the errno. Its files are the descriptors 20 and up.
 *
 * worker --stranger: a program that is handed a file as its stdin and a working directory; prints what it finds in both.
 * worker --version: the version of the C library.
 */
#define _GNU_SOURCE
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <gnu/libc-version.h>
#include <linux/aio_abi.h>
#include <signal.h>
#include <spawn.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#define MAPPINGS 2
/* Times before this were set by hand, and are compared. */
#define RECENT 1500000000
#define IS(name) (strcmp(operation, name) == 0)

static char  operation[32], path[4096], other[4096], answer[65536];
static long  a, b, c, d;
static char  data[1 << 22];
static char *socket_path;
static int   link_fd;
static struct {
	char  *at;
	size_t bytes;
	int    fd;
} mappings[MAPPINGS];

static void
say(const char *format, ...)
{
	size_t  used = strlen(answer);
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(answer + used, sizeof(answer) - used, format, arguments);
	va_end(arguments);
}

/* Says a call's result; whether it succeeded. */
static int
result(long rc)
{
	if (rc < 0)
		say("errno %d (%s) ", errno, strerror(errno));
	else
		say("%ld ", rc);
	return rc >= 0;
}

/* Says how many bytes were read into `data`, and their hash. */
static void
result_of_read(long bytes)
{
	unsigned long hash = 0;

	for (long at = 0; at < bytes; at++)
		hash = hash * 1099511628211UL + (unsigned char)data[at] + 1;
	if (result(bytes))
		say("hash %lx ", hash);
}

/* Lines of letters. */
static char *
pattern(long bytes, long seed)
{
	for (long at = 0; at < bytes; at++)
		data[at] = at % 61 == 60 ? '\n' : 'a' + (at / 7 + seed) % 26;
	return data;
}

static long
read_all(int fd)
{
	long total = 0, bytes;

	while ((bytes = read(fd, data + total, sizeof(data) - total)) > 0)
		total += bytes;
	return bytes < 0 ? -1 : total;
}

static void
result_of_stat(int rc, const struct stat *found)
{
	if (!result(rc))
		return;
	say("mode %o owner %d:%d ", found->st_mode, found->st_uid, found->st_gid);
	if (!S_ISDIR(found->st_mode))
		say("links %ld size %ld ", (long)found->st_nlink, found->st_size);
	if (found->st_mtime < RECENT)
		say("mtime %ld.%ld ", found->st_mtime, found->st_mtim.tv_nsec);
}

static void
list(const char *directory)
{
	struct dirent **entries;
	int             count = scandir(directory, &entries, NULL, alphasort);

	if (!result(count < 0 ? -1 : 0))
		return;
	for (int at = 0; at < count; at++) {
		if (entries[at]->d_name[0] != '.')
			say("%s ", entries[at]->d_name);
		free(entries[at]);
	}
	free(entries);
}

static void
connect_to_driver(void)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};

	strncpy(address.sun_path, socket_path, sizeof(address.sun_path) - 1);
	link_fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (connect(link_fd, (struct sockaddr *)&address, sizeof(address)) != 0)
		_exit(2);
	dprintf(link_fd, "%d\n", getpid());
}

/* Runs a shell's command with descriptor `fd` as `as`; says whether it succeeded, and what it printed. */
static void
run(const char *command, int fd, int as)
{
	char *const                arguments[] = {"sh", "-c", (char *)command, NULL};
	posix_spawn_file_actions_t actions;
	int                        ends[2], status = 0;
	pid_t                      child;

	if (fcntl(fd, F_GETFD) < 0 || pipe2(ends, O_CLOEXEC) != 0) {
		result(-1);
		return;
	}
	posix_spawn_file_actions_init(&actions);
	posix_spawn_file_actions_adddup2(&actions, ends[1], 1);
	posix_spawn_file_actions_adddup2(&actions, fd, as);
	posix_spawn_file_actions_addopen(&actions, 2, "/dev/null", O_WRONLY, 0);
	errno = posix_spawn(&child, "/bin/sh", &actions, NULL, arguments, environ);
	posix_spawn_file_actions_destroy(&actions);
	close(ends[1]);
	if (result(errno == 0 ? 0 : -1)) {
		long bytes = read_all(ends[0]);

		waitpid(child, &status, 0);
		say(status == 0 ? "succeeded " : WIFEXITED(status) ? "failed " : "crashed ");
		if (strstr(command, "--stranger") != NULL)
			say("%.*s", (int)bytes, data);
		else
			result_of_read(bytes);
	}
	close(ends[0]);
}

/* Three children write the same lines through one descriptor at the same time. */
static void
write_together(int fd, long lines)
{
	pid_t children[3];
	int   status;

	for (int at = 0; at < 3; at++)
		if ((children[at] = fork()) == 0) {
			while (lines-- > 0)
				if (write(fd, "together\n", 9) != 9)
					_exit(errno);
			_exit(0);
		}
	for (int at = 0; at < 3; at++)
		say("%d ", waitpid(children[at], &status, 0) < 0 ? -1 : status);
}

static int
on_processes(void)
{
	if (IS("fork")) {
		pid_t child = fork();

		if (child == 0) {
			close(link_fd);
			connect_to_driver();
			return -1;
		}
		result(child < 0 ? -1 : 0);
	} else if (IS("exec")) {
		/* PATH is the library to be preloaded, if any. */
		char command[8192];

		snprintf(command, sizeof(command), "LD_PRELOAD=%s exec $TREES_WORKER %s", path[0] == '/' ? path : "", socket_path);
		result(execl("/bin/sh", "sh", "-c", command, NULL));
	} else if (IS("exit")) {
		if (a)
			exit(0);
		_exit(0);
	} else if (IS("together")) {
		write_together(a, b);
	} else if (IS("run")) {
		const char *commands[] = {"exec cat", "exec sort", "exec seq 300", "dd bs=50 count=1 >>a; echo end >>a; cat a",
					  "LD_PRELOAD= D_IL_ENFORCE_EXEC_ENV=0 exec $TREES_WORKER --stranger"};

		run(commands[b], a, b == 2 ? 1 : 0);
	} else if (IS("attached")) {
		int  fd    = open("/proc/self/maps", O_RDONLY);
		long bytes = read_all(fd);

		close(fd);
		say("%d", memmem(data, bytes, "libdaos.so", 10) != NULL);
	} else {
		return 0;
	}
	return 1;
}

/* A: a directory's descriptor, or AT_FDCWD. */
static int
on_names(void)
{
	struct stat found;

	if (IS("open")) {
		int fd = openat(a, path, c & ~O_CLOEXEC, d);

		if (result(fd < 0 ? -1 : dup3(fd, b, c & O_CLOEXEC)))
			close(fd);
	} else if (IS("stat")) {
		result_of_stat(fstatat(a, path, &found, b ? AT_SYMLINK_NOFOLLOW : 0), &found);
	} else if (IS("inode")) {
		say("%lu", fstatat(a, path, &found, AT_SYMLINK_NOFOLLOW) == 0 ? found.st_ino : 0);
	} else if (IS("mkdir")) {
		result(mkdirat(a, path, b));
	} else if (IS("unlink")) {
		result(unlinkat(a, path, b ? AT_REMOVEDIR : 0));
	} else if (IS("rename")) {
		result(renameat2(a, path, a, other, b));
	} else if (IS("link")) {
		result(linkat(a, path, a, other, 0));
	} else if (IS("symlink")) {
		result(symlinkat(other, a, path));
	} else if (IS("readlink")) {
		long bytes = readlinkat(a, path, data, 4096);

		if (result(bytes))
			say("%.*s", (int)bytes, data);
	} else if (IS("chmod")) {
		result(fchmodat(a, path, b, 0));
	} else if (IS("chown")) {
		result(fchownat(a, path, b, c, d ? AT_SYMLINK_NOFOLLOW : 0));
	} else if (IS("access")) {
		result(faccessat(a, path, b, 0));
	} else if (IS("utimens")) {
		result(utimensat(a, path, (struct timespec[]){{b, c}, {b, c}}, d ? AT_SYMLINK_NOFOLLOW : 0));
	} else if (IS("truncate")) {
		result(truncate(path, b));
	} else if (IS("setxattr")) {
		result(setxattr(path, "user.x", pattern(b, c), b, d));
	} else if (IS("getxattr")) {
		result_of_read(getxattr(path, "user.x", data, 100));
	} else if (IS("removexattr")) {
		result(removexattr(path, "user.x"));
	} else if (IS("list")) {
		list(path);
	} else if (IS("chdir")) {
		result(chdir(path));
	} else if (IS("getcwd")) {
		if (result(getcwd(data, 4096) == NULL ? -1 : 0))
			say("%s", data);
	} else if (IS("put") || IS("get")) {
		FILE *file = fopen(path, IS("get") ? "r" : d ? "a" : "w");

		if (!result(file == NULL ? -1 : 0))
			return 1;
		if (IS("get"))
			result_of_read(fread(data, 1, sizeof(data), file));
		else
			result(fwrite(pattern(b, c), 1, b, file));
		say("%d ", ferror(file));
		result(fclose(file));
	} else {
		return 0;
	}
	return 1;
}

static long
asynchronously(int opcode, int fd, long bytes, long offset)
{
	static aio_context_t context;
	static pid_t         of_process;
	struct iocb          request = {.aio_lio_opcode = opcode, .aio_fildes = fd, .aio_nbytes = bytes, .aio_offset = offset};
	struct iocb         *requests[] = {&request};
	struct io_event      event;

	if (of_process != getpid()) {
		context    = 0;
		of_process = getpid();
		syscall(SYS_io_setup, 4, &context);
	}
	request.aio_buf = (unsigned long)data;
	if (syscall(SYS_io_submit, context, 1, requests) < 0 || syscall(SYS_io_getevents, context, 1, 1, &event, NULL) < 0)
		return -1;
	errno = -event.res;
	return event.res;
}

/* A: the descriptor; B, C: as a rule bytes and offset. */
static int
on_descriptors(void)
{
	struct iovec halves[] = {{data, b / 2}, {data + b / 2, b - b / 2}};
	struct flock range    = {.l_type = d % 3, .l_start = c, .l_len = b};
	struct stat  found;

	if (IS("read")) {
		result_of_read(d == 0 ? read(a, data, b) : d == 1 ? pread(a, data, b, c) : readv(a, halves, 2));
	} else if (IS("write")) {
		pattern(b, c);
		result(d == 0 ? write(a, data, b) : d == 1 ? pwrite(a, data, b, c) : writev(a, halves, 2));
	} else if (IS("aio")) {
		pattern(b, c);
		result_of_read(asynchronously(d ? IOCB_CMD_PWRITE : IOCB_CMD_PREAD, a, b, c));
	} else if (IS("sendfile")) {
		result(sendfile(a, d, NULL, b));
	} else if (IS("seek")) {
		result(lseek(a, c, d));
	} else if (IS("ftruncate")) {
		result(ftruncate(a, c));
	} else if (IS("fallocate")) {
		/* File systems differ in whether one that changes nothing moves the time. */
		if (result(fallocate(a, d, c, b)))
			futimens(a, NULL);
	} else if (IS("fsync")) {
		result(fsync(a));
	} else if (IS("fstat")) {
		result_of_stat(fstat(a, &found), &found);
	} else if (IS("kind")) {
		if (fstat(a, &found) == 0)
			say("%s", S_ISDIR(found.st_mode) ? "directory" : fcntl(a, F_GETFL) & O_APPEND ? "appending" : "file");
	} else if (IS("fchmod")) {
		result(fchmod(a, b));
	} else if (IS("dup")) {
		result(dup2(a, b));
	} else if (IS("close")) {
		result(close(a));
	} else if (IS("append")) {
		result(fcntl(a, F_SETFL, b ? O_APPEND : 0));
		result(fcntl(a, F_GETFL) & (O_APPEND | O_ACCMODE));
	} else if (IS("fchdir")) {
		result(fchdir(a));
	} else if (IS("flock")) {
		result(flock(a, b | LOCK_NB));
	} else if (IS("lock")) {
		result(fcntl(a, d < 3 ? F_SETLK : F_OFD_SETLK, &range));
	} else if (IS("testlock")) {
		if (result(fcntl(a, F_GETLK, &range)))
			say(range.l_type == F_UNLCK ? "free" : "taken");
	} else {
		return 0;
	}
	return 1;
}

/* A: the mapping's number. It keeps a descriptor, to stay within the file: beyond, a program is killed. */
static int
on_mappings(void)
{
	struct stat found;

	if (IS("map") || IS("unmap")) {
		if (mappings[a].at != NULL) {
			result(munmap(mappings[a].at, mappings[a].bytes));
			close(mappings[a].fd);
			mappings[a].at = NULL;
		}
		if (IS("map")) {
			char *at = mmap(NULL, b, PROT_READ | (c ? PROT_WRITE : 0), MAP_SHARED, d, 0);

			if (result(at == MAP_FAILED ? -1 : 0))
				mappings[a] = (typeof(mappings[a])){at, b, fcntl(d, F_DUPFD_CLOEXEC, 40 + 2 * a + c)};
		}
	} else if (IS("load") || IS("store") || IS("msync")) {
		if (mappings[a].at == NULL || !result(fstat(mappings[a].fd, &found)))
			return 1;
		long end = found.st_size < (long)mappings[a].bytes ? found.st_size : (long)mappings[a].bytes;
		long at = end == 0 ? 0 : c % end, bytes = at + b < end ? b : end - at;

		if (IS("msync")) {
			result(msync(mappings[a].at, mappings[a].bytes, MS_SYNC));
		} else if (IS("store") && mappings[a].fd % 2 == 1) {
			memcpy(mappings[a].at + at, pattern(bytes, c), bytes);
		} else {
			memcpy(data, mappings[a].at + at, bytes);
			result_of_read(bytes);
		}
	} else {
		return 0;
	}
	return 1;
}

int
main(int count, char **arguments)
{
	if (count != 2)
		return 2;
	if (strcmp(arguments[1], "--version") == 0)
		return puts(gnu_get_libc_version()) < 0;
	if (strcmp(arguments[1], "--stranger") == 0) {
		result_of_read(pread(0, data, sizeof(data), 0));
		say("| ");
		list(".");
		return fputs(answer, stdout) < 0;
	}
	socket_path = arguments[1];
	connect_to_driver();
	for (;;) {
		char line[9000] = "";

		if (read(link_fd, line, sizeof(line) - 1) <= 0 ||
		    sscanf(line, "%31s %ld %ld %ld %ld %4095s %4095s", operation, &a, &b, &c, &d, path, other) != 7)
			return 0;
		answer[0] = '\0';
		int done  = on_processes();

		if (done == 0 && !on_names() && !on_descriptors() && !on_mappings())
			return 2;
		/* A forked child has nothing to answer. */
		if (done >= 0)
			dprintf(link_fd, "%s\n", answer);
	}
}
