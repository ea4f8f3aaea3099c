/*
 * What a pool is like after long use. Each part prints its figures, and fails at the first error or beyond its limit.
 *
 *   age churn POOL CONT OVERHEAD TIMES FRESH
 *                                        keeps 80 % of the usable space in use, and writes TIMES the pool's size at random. OVERHEAD:
 *                                        bytes stored for each byte of a file. FRESH: an empty pool with such a container
 *   age pieces POOL CONT                 writes a file of ten times the memory tier, in pieces of 1 KiB
 *   age small POOL CONT COPIES           measures the memory that files of 100 bytes take
 */
#include <daos.h>
#include <daos_fs.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define MIB ((size_t)1 << 20)
#define FILE_BYTES (2 * MIB)
#define LIVE_SHARE 0.8
#define SPACE_RATIO_MAX 1.15
#define READ_RATIO_MIN 0.7
#define SMALL_FILES 10000
#define SMALL_FILE_COST_MAX 450
#define IN_FLIGHT 16
/* Longer than aggregation stays behind. */
#define REST_S 45

#define MUST(call) must((call), #call)

static daos_handle_t pool, container, queue;
static dfs_t        *dfs;
static char          noise[8 * MIB], buffer[FILE_BYTES];

static void must(int rc, const char *call)
{
	if (rc == 0)
		return;
	printf("ageing: %s: %s\n", call, rc < 0 ? d_errstr(rc) : strerror(rc));
	exit(1);
}

static double now(void)
{
	struct timespec time;

	clock_gettime(CLOCK_MONOTONIC, &time);
	return time.tv_sec + time.tv_nsec / 1e9;
}

static struct daos_space space(void)
{
	daos_pool_info_t info = {.pi_bits = DPI_SPACE};

	MUST(daos_pool_query(pool, NULL, &info, NULL, NULL));
	return info.pi_space.ps_space;
}

static double free_bytes(void)
{
	struct daos_space tiers = space();

	return tiers.s_free[DAOS_MEDIA_SCM] + tiers.s_free[DAOS_MEDIA_NVME];
}

/* Waits until aggregation has nothing left to do. */
static void rest(void)
{
	double before;

	sleep(REST_S);
	do {
		before = free_bytes();
		sleep(10);
	} while (free_bytes() != before);
}

static const char *name_of(size_t number)
{
	static char name[32];

	snprintf(name, sizeof(name), "file%zu", number);
	return name;
}

static dfs_obj_t *open_file(dfs_t *in, size_t number, int flags)
{
	dfs_obj_t *file;

	MUST(dfs_open(in, NULL, name_of(number), S_IFREG | 0644, flags, 0, 0, NULL, &file));
	return file;
}

/* Reads into `buffer` in pieces of 1 MiB, and compares; the seconds that reading took. */
static double verify(dfs_t *in, dfs_obj_t *file, size_t offset, const char *expected)
{
	double began = now(), took;

	for (size_t at = 0; at < FILE_BYTES; at += MIB) {
		d_iov_t     iov;
		d_sg_list_t sgl = {.sg_nr = 1, .sg_iovs = &iov};
		daos_size_t got;

		d_iov_set(&iov, buffer + at, MIB);
		MUST(dfs_read(in, file, &sgl, offset + at, &got, NULL));
		MUST(got == MIB ? 0 : ENODATA);
	}
	took = now() - began;
	MUST(memcmp(buffer, expected, FILE_BYTES) ? EBADMSG : 0);
	return took;
}

static struct write {
	daos_event_t event;
	d_iov_t      iov;
	d_sg_list_t  sgl;
	bool         is_busy;
} writes[IN_FLIGHT];

static void await_write(struct write *write)
{
	while (write->is_busy) {
		daos_event_t *event;

		MUST(daos_eq_poll(queue, 1, DAOS_EQ_WAIT, 1, &event) == 1 ? event->ev_error : EIO);
		MUST(daos_event_fini(event));
		((struct write *)event)->is_busy = false;
	}
}

static void await_writes(void)
{
	for (int lane = 0; lane < IN_FLIGHT; lane++)
		await_write(&writes[lane]);
}

/* Writes of the same lane happen in their order. */
static void start_write(size_t lane, dfs_obj_t *file, size_t offset, char *bytes, size_t length)
{
	struct write *write = &writes[lane % IN_FLIGHT];

	await_write(write);
	*write = (struct write){.sgl = {.sg_nr = 1, .sg_iovs = &write->iov}, .is_busy = true};
	d_iov_set(&write->iov, bytes, length);
	MUST(daos_event_init(&write->event, queue, NULL));
	MUST(dfs_write(dfs, file, &write->sgl, offset, &write->event));
}

/* The files that are churned, each with what it has to hold. */
static struct file {
	dfs_obj_t *handle;
	char       bytes[FILE_BYTES];
} *files;
static size_t file_count;

static void overwrite(size_t number, size_t offset, size_t length)
{
	char *bytes = noise + random() % (sizeof(noise) - length);

	memcpy(files[number].bytes + offset, bytes, length);
	start_write(number, files[number].handle, offset, bytes, length);
}

static void create(size_t number)
{
	files[number].handle = open_file(dfs, number, O_RDWR | O_CREAT | O_EXCL);
	for (size_t at = 0; at < FILE_BYTES; at += MIB)
		overwrite(number, at, MIB);
}

/* Writes so many bytes. Each power of two up to 1 MiB is as likely a limit of a write's length; some files are replaced. */
static void write_at_random(double bytes)
{
	while (bytes > 0) {
		size_t number = random() % file_count, length = 1 + random() % (1 << random() % 21);

		if (random() % 100 == 0) {
			await_writes();
			MUST(dfs_release(files[number].handle));
			MUST(dfs_remove(dfs, NULL, name_of(number), false, NULL));
			create(number);
			length = FILE_BYTES;
		} else {
			overwrite(number, random() % (FILE_BYTES - length + 1), length);
		}
		bytes -= length;
	}
	await_writes();
}

/* The same while a snapshot exists, of which one file is verified. */
static void write_under_snapshot(double bytes)
{
	static char  kept[FILE_BYTES];
	size_t       number = random() % file_count;
	daos_epoch_t epoch;
	dfs_t       *snapshot;
	dfs_obj_t   *file;

	memcpy(kept, files[number].bytes, FILE_BYTES);
	MUST(daos_cont_create_snap(container, &epoch, NULL, NULL));
	write_at_random(bytes);
	MUST(dfs_mount_snap(pool, container, O_RDONLY, epoch, NULL, &snapshot));
	file = open_file(snapshot, number, O_RDONLY);
	verify(snapshot, file, 0, kept);
	MUST(dfs_release(file));
	MUST(dfs_umount(snapshot));
	MUST(daos_cont_destroy_snap(container, (daos_epoch_range_t){epoch, epoch}, NULL));
}

/* Copies the files to a fresh pool, and reads each from both in turn; the aged pool's rate divided by the other's. */
static double read_ratio(const char *fresh_pool, const char *label)
{
	double      aged_s = 0, fresh_s = 0;
	dfs_obj_t **copies = calloc(file_count, sizeof(*copies));
	dfs_t      *fresh;

	MUST(copies ? dfs_connect(fresh_pool, NULL, label, O_RDWR, NULL, &fresh) : ENOMEM);
	for (size_t number = 0; number < file_count; number++) {
		d_iov_t     iov;
		d_sg_list_t sgl = {.sg_nr = 1, .sg_iovs = &iov};

		d_iov_set(&iov, files[number].bytes, FILE_BYTES);
		copies[number] = open_file(fresh, number, O_RDWR | O_CREAT);
		MUST(dfs_write(fresh, copies[number], &sgl, 0, NULL));
	}
	for (size_t turn = 0; turn < 3 * file_count; turn++) {
		size_t number = turn % file_count;

		aged_s += verify(dfs, files[number].handle, 0, files[number].bytes);
		fresh_s += verify(fresh, copies[number], 0, files[number].bytes);
	}
	for (size_t number = 0; number < file_count; number++)
		MUST(dfs_release(copies[number]));
	free(copies);
	MUST(dfs_disconnect(fresh));
	return fresh_s / aged_s;
}

static bool churn(double overhead, double times, const char *fresh_pool, const char *label)
{
	struct daos_space tiers = space();
	double usable = tiers.s_free[DAOS_MEDIA_NVME] / overhead, empty = free_bytes(), rate, used, took;
	double total = times * (tiers.s_total[DAOS_MEDIA_SCM] + tiers.s_total[DAOS_MEDIA_NVME]);

	file_count = usable * LIVE_SHARE / FILE_BYTES + 1;
	MUST((files = calloc(file_count, sizeof(*files))) ? 0 : ENOMEM);
	for (size_t number = 0; number < file_count; number++)
		create(number);
	await_writes();
	took = now();
	/* What a snapshot keeps comes on top of the live data. */
	for (double written = 0; written < total; written += usable * 0.25) {
		write_under_snapshot(usable * 0.03);
		write_at_random(usable * 0.22);
	}
	took = now() - took;
	rest();
	used = (empty - free_bytes()) / (file_count * FILE_BYTES * overhead);
	rate = read_ratio(fresh_pool, label);
	printf("ageing: %.0f MiB written in %.0f s; %zu MiB of live data take %.3f times their space; reads reach %.2f of a fresh pool\n",
	       total / MIB, took, file_count * FILE_BYTES / MIB, used, rate);
	for (size_t number = 0; number < file_count; number++)
		MUST(dfs_release(files[number].handle));
	return used <= SPACE_RATIO_MAX && rate >= READ_RATIO_MIN;
}

static bool pieces(void)
{
	size_t     memory = space().s_total[DAOS_MEDIA_SCM], parts = 10 * memory / FILE_BYTES + 1;
	dfs_obj_t *file  = open_file(dfs, 0, O_RDWR | O_CREAT);
	double     began = now();

	for (size_t part = 0; part < parts; part++)
		for (size_t at = 0; at < FILE_BYTES; at += 1024)
			start_write(at / 1024, file, part * FILE_BYTES + at, noise + part + at, 1024);
	await_writes();
	for (size_t part = 0; part < parts; part++)
		verify(dfs, file, part * FILE_BYTES, noise + part);
	printf("ageing: %zu MiB in pieces of 1 KiB, with %zu MiB of memory, in %.0f s\n", parts * FILE_BYTES / MIB, memory / MIB,
	       now() - began);
	return dfs_release(file) == 0;
}

static bool small(int copies)
{
	double empty = free_bytes(), cost;

	for (size_t number = 0; number < SMALL_FILES; number++) {
		dfs_obj_t *file = open_file(dfs, number, O_RDWR | O_CREAT);

		start_write(0, file, 0, noise + number, 100);
		await_writes();
		MUST(dfs_release(file));
	}
	rest();
	cost = (empty - free_bytes()) / SMALL_FILES / copies;
	printf("ageing: a file of 100 B takes %.0f B for each copy\n", cost);
	return cost <= SMALL_FILE_COST_MAX;
}

int main(int argc, char **argv)
{
	bool passed = false;

	MUST(argc >= 4 ? dfs_init() : EINVAL);
	MUST(daos_pool_connect(argv[2], NULL, DAOS_PC_RW, &pool, NULL, NULL));
	MUST(daos_cont_open(pool, argv[3], DAOS_COO_RW, &container, NULL, NULL));
	MUST(dfs_mount(pool, container, O_RDWR, &dfs));
	MUST(daos_eq_create(&queue));
	for (size_t at = 0; at < sizeof(noise); at++)
		noise[at] = random();
	if (!strcmp(argv[1], "churn") && argc == 7)
		passed = churn(atof(argv[4]), atof(argv[5]), argv[6], argv[3]);
	else if (!strcmp(argv[1], "pieces"))
		passed = pieces();
	else if (!strcmp(argv[1], "small") && argc == 5)
		passed = small(atoi(argv[4]));
	else
		MUST(EINVAL);
	MUST(daos_eq_destroy(queue, 0));
	MUST(dfs_umount(dfs));
	MUST(daos_cont_close(container, NULL));
	MUST(daos_pool_disconnect(pool, NULL));
	MUST(dfs_fini());
	return !passed;
}
