/*
 * small_files SECONDS POOL CONT, or small_files SECONDS DIRECTORY: creates small files for that long, through libdfs or in a new directory.
 * Then it stats, reads and unlinks all in scattered order, and prints the four rates in files per second.
 *
 * With libdfs each phase has a new mount. It uses only upstream's API.
 */
#include <daos.h>
#include <daos_fs.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/stat.h>
#include <unistd.h>

#include "measure.h"

/* As in IO500's mdtest-hard. */
#define FILE_BYTES 3901
/* A prime above any number of files, so that its multiples visit each once. */
#define STRIDE     15485863

enum phase { CREATE, STAT, READ, UNLINK, PHASES };

static char       data[FILE_BYTES];
static dfs_t     *dfs;
static dfs_obj_t *directory;
static char      *prefix;

static void by_libdfs(enum phase phase, const char *name)
{
	d_iov_t     iov = {.iov_buf = data, .iov_buf_len = FILE_BYTES, .iov_len = FILE_BYTES};
	d_sg_list_t sgl = {.sg_nr = 1, .sg_iovs = &iov};
	struct stat status;
	daos_size_t moved;
	dfs_obj_t  *file;

	if (phase == CREATE) {
		CHECK(dfs_open(dfs, directory, name, S_IFREG | 0644, O_RDWR | O_CREAT | O_EXCL, 0, 0, NULL, &file));
		CHECK(dfs_write(dfs, file, &sgl, 0, NULL) || dfs_release(file));
	} else if (phase == STAT) {
		CHECK(dfs_stat(dfs, directory, name, &status) || status.st_size != FILE_BYTES);
	} else if (phase == READ) {
		CHECK(dfs_open(dfs, directory, name, S_IFREG, O_RDONLY, 0, 0, NULL, &file));
		CHECK(dfs_read(dfs, file, &sgl, 0, &moved, NULL) || moved != FILE_BYTES || dfs_release(file));
	} else {
		CHECK(dfs_remove(dfs, directory, name, false, NULL));
	}
}

static void by_posix(enum phase phase, const char *name)
{
	struct stat status;
	char        path[PATH_MAX];
	int         file;

	snprintf(path, sizeof(path), "%s/%s", prefix, name);
	if (phase == CREATE) {
		file = open(path, O_WRONLY | O_CREAT | O_EXCL, 0644);
		CHECK(write(file, data, FILE_BYTES) != FILE_BYTES || close(file));
	} else if (phase == STAT) {
		CHECK(stat(path, &status) || status.st_size != FILE_BYTES);
	} else if (phase == READ) {
		file = open(path, O_RDONLY);
		CHECK(read(file, data, FILE_BYTES) != FILE_BYTES || close(file));
	} else {
		CHECK(unlink(path));
	}
}

static void run(void (*call)(enum phase, const char *), enum phase phase, double seconds)
{
	static long files;
	double      start;
	char        name[24];
	long        done;

	/* The first call may have to connect. */
	call(phase, "first");
	start = now();
	for (done = 0; phase == CREATE ? now() < start + seconds : done < files; done++) {
		snprintf(name, sizeof(name), "%ld", phase == CREATE ? done : done * STRIDE % files);
		call(phase, name);
	}
	files = done;
	printf("%f\n", done / (now() - start));
}

int main(int argc, char **argv)
{
	CHECK(argc != 3 && argc != 4);
	if (argc == 3) {
		CHECK(mkdir(argv[2], 0755));
		prefix = argv[2];
		for (enum phase phase = CREATE; phase < PHASES; phase++)
			run(by_posix, phase, atof(argv[1]));
		return 0;
	}

	CHECK(dfs_init());
	for (enum phase phase = CREATE; phase < PHASES; phase++) {
		CHECK(dfs_connect(argv[2], NULL, argv[3], O_RDWR, NULL, &dfs));
		CHECK(dfs_open(dfs, NULL, "small", S_IFDIR | 0755, O_RDWR | (phase == CREATE ? O_CREAT : 0), 0, 0, NULL, &directory));
		run(by_libdfs, phase, atof(argv[1]));
		CHECK(dfs_release(directory) || dfs_disconnect(dfs));
	}
	return dfs_fini();
}
