/*
 * shared CLASS PIECES: threads write pieces of an odd size in turns to one file, as IO500's ior-hard does, so that they share chunks
 * and stripes. Each finds its piece and a size that covers it at once; in the end all is there, and the shards agree.
 */
#include <daos.h>
#include <daos_fs.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#define HOLDS(what)                                                                                                    \
	do {                                                                                                           \
		if (!(what)) {                                                                                         \
			fprintf(stderr, "line %d: %s\n", __LINE__, #what);                                             \
			exit(1);                                                                                       \
		}                                                                                                      \
	} while (0)

enum { THREADS = 6, WORDS = 5876, PIECE = WORDS * sizeof(uint64_t) };

static dfs_t *dfs;
static dfs_obj_t *file;
static uint64_t pieces;

/* Each word of the file is its own number. */
static void
check_piece(uint64_t piece)
{
	uint64_t words[WORDS] = {0};
	d_sg_list_t sgl = {.sg_nr = 1, .sg_iovs = &(d_iov_t){words, PIECE, PIECE}};
	daos_size_t got;

	HOLDS(dfs_read(dfs, file, &sgl, piece * PIECE, &got, NULL) == 0 && got == PIECE);
	for (int i = 0; i < WORDS; i++)
		HOLDS(words[i] == piece * WORDS + i);
}

static void *
write_pieces(void *first)
{
	uint64_t words[WORDS];
	d_sg_list_t sgl = {.sg_nr = 1, .sg_iovs = &(d_iov_t){words, PIECE, PIECE}};
	daos_size_t size;

	for (uint64_t piece = (uintptr_t)first; piece < pieces; piece += THREADS) {
		for (int i = 0; i < WORDS; i++)
			words[i] = piece * WORDS + i;
		HOLDS(dfs_write(dfs, file, &sgl, piece * PIECE, NULL) == 0);
		if (piece % 5 == 0)
			check_piece(piece);
		if (piece % 5 == 1)
			HOLDS(dfs_get_size(dfs, file, &size) == 0 && size >= (piece + 1) * PIECE);
	}
	return NULL;
}

int
main(int argc, char **argv)
{
	pthread_t threads[THREADS];
	daos_handle_t pool, cont;
	daos_obj_id_t oid;

	HOLDS(argc == 3 && daos_init() == 0);
	pieces = atoi(argv[2]);
	HOLDS(daos_pool_connect(getenv("DAOS_POOL"), NULL, DAOS_PC_RW, &pool, NULL, NULL) == 0);
	HOLDS(daos_cont_open(pool, getenv("DAOS_CONT"), DAOS_COO_RW, &cont, NULL, NULL) == 0);
	HOLDS(dfs_mount(pool, cont, O_RDWR, &dfs) == 0);
	HOLDS(dfs_open(dfs, NULL, argv[1], S_IFREG | 0644, O_CREAT | O_RDWR, daos_oclass_name2id(argv[1]), 0, NULL, &file) == 0);
	for (uintptr_t i = 0; i < THREADS; i++)
		HOLDS(pthread_create(&threads[i], NULL, write_pieces, (void *)i) == 0);
	for (int i = 0; i < THREADS; i++)
		HOLDS(pthread_join(threads[i], NULL) == 0);
	for (uint64_t piece = 0; piece < pieces; piece++)
		check_piece(piece);
	HOLDS(dfs_obj2id(file, &oid) == 0 && daos_obj_verify(cont, oid, DAOS_EPOCH_MAX) == 0);
	return 0;
}
