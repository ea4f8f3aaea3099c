/* Aim: data of every size arrives whole, from and to the heap and shared mappings, and a fetch leaves the bytes of holes as they are. */
#include "../../check.h"
#include <daos.h>
#include <sys/mman.h>

enum { LARGEST = 9 << 20, PARTS = 3, UNTOUCHED = 0xee };

extern const char *daos_failure_reason(int rc);

static void must(int rc)
{
	if (rc != 0) {
		fprintf(stderr, "%s: %s\n", d_errstr(rc), daos_failure_reason(rc));
		exit(1);
	}
}

/* Moves `len` bytes at `index` of an array, from or to memory that is given as so many parts. */
static void transfer(bool writes, daos_handle_t oh, uint64_t dkey_number, uint64_t index, char *memory, size_t len, int parts)
{
	daos_recx_t recx = {.rx_idx = index, .rx_nr = len};
	daos_iod_t  iod  = {.iod_type = DAOS_IOD_ARRAY, .iod_size = 1, .iod_nr = 1, .iod_recxs = &recx};
	d_iov_t     dkey, iovs[PARTS];
	d_sg_list_t sgl = {.sg_nr = parts, .sg_iovs = iovs};

	d_iov_set(&dkey, &dkey_number, sizeof(dkey_number));
	d_iov_set(&iod.iod_name, "a", 1);
	for (int i = 0; i < parts; i++)
		d_iov_set(&iovs[i], memory + len * i / parts, len * (i + 1) / parts - len * i / parts);
	if (writes)
		must(daos_obj_update(oh, DAOS_TX_NONE, 0, &dkey, 1, &iod, &sgl, NULL));
	else
		must(daos_obj_fetch(oh, DAOS_TX_NONE, 0, &dkey, 1, &iod, &sgl, NULL, NULL));
}

int main(void)
{
	char         *memories[] = {malloc(2 * LARGEST), mmap(NULL, 2 * LARGEST, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0)};
	size_t        sizes[]    = {100, 20000, 300000, LARGEST};
	uint64_t      round      = 0;
	daos_obj_id_t oid        = {.lo = getpid()};
	daos_handle_t poh, coh, oh;

	CHECK(memories[0] != NULL && memories[1] != MAP_FAILED);
	must(daos_init());
	must(daos_pool_connect(getenv("DAOS_POOL"), NULL, DAOS_PC_RW, &poh, NULL, NULL));
	must(daos_cont_open(poh, getenv("DAOS_CONT"), DAOS_COO_RW, &coh, NULL, NULL));
	must(daos_obj_generate_oid(coh, &oid, DAOS_OT_MULTI_HASHED, OC_RP_2G1, 0, 0));
	must(daos_obj_open(coh, oid, DAOS_OO_RW, &oh, NULL));
	for (int kind = 0; kind < 2; kind++) {
		for (size_t size = 0; size < sizeof(sizes) / sizeof(sizes[0]); size++, round++) {
			char  *memory = memories[kind];
			size_t len = sizes[size], hole = len / 2;

			for (size_t at = 0; at < len; at++)
				memory[at] = (char)(at * 7 + at / 251 + round);
			transfer(true, oh, round, hole, memory, len, 1 + round % PARTS);
			memset(memory, UNTOUCHED, 2 * len);
			transfer(false, oh, round, 0, memory, 2 * len, 1 + (round + 1) % PARTS);
			for (size_t at = 0; at < 2 * len; at++) {
				size_t index = at - hole;

				CHECK(memory[at] == (char)(at < hole || index >= len ? UNTOUCHED : index * 7 + index / 251 + round));
			}
		}
	}
	must(daos_obj_punch(oh, DAOS_TX_NONE, 0, NULL));
	must(daos_obj_close(oh, NULL));
	must(daos_cont_close(coh, NULL));
	must(daos_pool_disconnect(poh, NULL));
	must(daos_fini());
	free(memories[0]);
	return 0;
}
