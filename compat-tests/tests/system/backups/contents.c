/* contents.c: changes and shows the objects of a container by the public API, for tests that keep a model of them.
 *
 * contents POOL CONTAINER DATA    carries out the lines of standard input; DATA is a file that values are taken from
 *
 * object HI LO                           the object of the next lines
 * punch [DKEY [AKEY]]                    keys are hexadecimal
 * value DKEY AKEY SIZE OFFSET            a single value from that offset of DATA; size 0 removes it
 * extent DKEY AKEY SIZE OFFSET IDX NR    likewise records
 * aggregate
 * show EPOCH                             prints "HI LO DKEY AKEY value|extent SIZE IDX NR" and the bytes for all that the object
 *                                        has at a snapshot, or now (0)
 */
#include <daos.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

enum { KEY_MAX = 1024, LISTED = 64 };

#define OK(call)                                                                                                                   \
	do {                                                                                                                       \
		int rc = (call);                                                                                                   \
		if (rc != 0) {                                                                                                     \
			fprintf(stderr, "%s: %d\n", #call, rc);                                                                    \
			exit(1);                                                                                                   \
		}                                                                                                                  \
	} while (0)

static daos_handle_t coh, oh;
static daos_obj_id_t oid;
static char         *data;

static uint64_t number(void)
{
	return strtoull(strtok(NULL, " \n"), NULL, 10);
}

/* The next word as a key; whether there is one. */
static bool key(d_iov_t *iov, unsigned char *room)
{
	char  *word = strtok(NULL, " \n");
	size_t len  = word == NULL ? 0 : strlen(word) / 2;

	for (size_t i = 0; i < len; i++)
		sscanf(word + 2 * i, "%2hhx", &room[i]);
	d_iov_set(iov, room, len);
	return word != NULL;
}

static void update(d_iov_t *dkey, d_iov_t *akey, daos_iod_type_t type)
{
	daos_recx_t recx = {0, 1};
	daos_iod_t  iod  = {.iod_name = *akey, .iod_type = type, .iod_size = number(), .iod_nr = 1};
	char       *from = data + number();
	d_iov_t     iov;
	d_sg_list_t sgl = {.sg_nr = 1, .sg_iovs = &iov};

	if (type == DAOS_IOD_ARRAY) {
		recx.rx_idx   = number();
		recx.rx_nr    = number();
		iod.iod_recxs = &recx;
	}
	d_iov_set(&iov, from, iod.iod_size * recx.rx_nr);
	OK(daos_obj_update(oh, DAOS_TX_NONE, 0, dkey, 1, &iod, &sgl, NULL));
}

static void show_key(d_iov_t *iov)
{
	for (size_t i = 0; i < iov->iov_len; i++)
		printf("%02x", ((unsigned char *)iov->iov_buf)[i]);
	putchar(' ');
}

static void show_data(daos_handle_t th, d_iov_t *dkey, daos_iod_t *iod, daos_recx_t recx)
{
	size_t      bytes = iod->iod_size * recx.rx_nr;
	d_iov_t     iov;
	d_sg_list_t sgl = {.sg_nr = 1, .sg_iovs = &iov};

	d_iov_set(&iov, calloc(1, bytes), bytes);
	iod->iod_recxs = iod->iod_type == DAOS_IOD_ARRAY ? &recx : NULL;
	OK(daos_obj_fetch(oh, th, 0, dkey, 1, iod, &sgl, NULL, NULL));
	printf("%" PRIu64 " %" PRIu64 " ", oid.hi, oid.lo);
	show_key(dkey);
	show_key(&iod->iod_name);
	printf("%s %" PRIu64 " %" PRIu64 " %" PRIu64 "\n", iod->iod_type == DAOS_IOD_ARRAY ? "extent" : "value", iod->iod_size,
	       recx.rx_idx, recx.rx_nr);
	fwrite(iov.iov_buf, 1, bytes, stdout);
	free(iov.iov_buf);
}

static void show_akey(daos_handle_t th, d_iov_t *dkey, d_iov_t *akey)
{
	daos_iod_t    iod    = {.iod_name = *akey, .iod_type = DAOS_IOD_SINGLE, .iod_nr = 1};
	daos_anchor_t anchor = {0};

	OK(daos_obj_fetch(oh, th, 0, dkey, 1, &iod, NULL, NULL, NULL));
	if (iod.iod_size != 0) {
		show_data(th, dkey, &iod, (daos_recx_t){0, 1});
		return;
	}
	iod.iod_type = DAOS_IOD_ARRAY;
	while (!daos_anchor_is_eof(&anchor)) {
		daos_recx_t        recxs[LISTED];
		daos_epoch_range_t epochs[LISTED];
		uint32_t           nr = LISTED;

		OK(daos_obj_list_recx(oh, th, dkey, akey, &iod.iod_size, &nr, recxs, epochs, &anchor, true, NULL));
		for (uint32_t i = 0; i < nr; i++)
			show_data(th, dkey, &iod, recxs[i]);
	}
}

/* Shows the object, or one dkey of it. */
static void show(daos_handle_t th, d_iov_t *dkey)
{
	daos_anchor_t anchor = {0};

	while (!daos_anchor_is_eof(&anchor)) {
		char            room[LISTED * KEY_MAX], *at = room;
		daos_key_desc_t found[LISTED];
		uint32_t        nr = LISTED;
		d_iov_t         iov;
		d_sg_list_t     sgl = {.sg_nr = 1, .sg_iovs = &iov};

		d_iov_set(&iov, room, sizeof(room));
		if (dkey == NULL)
			OK(daos_obj_list_dkey(oh, th, &nr, found, &sgl, &anchor, NULL));
		else
			OK(daos_obj_list_akey(oh, th, dkey, &nr, found, &sgl, &anchor, NULL));
		for (uint32_t i = 0; i < nr; at += found[i++].kd_key_len) {
			d_iov_set(&iov, at, found[i].kd_key_len);
			if (dkey == NULL)
				show(th, &iov);
			else
				show_akey(th, dkey, &iov);
		}
	}
}

static void carry_out(const char *verb)
{
	unsigned char rooms[2][KEY_MAX];
	d_iov_t       dkey, akey;

	if (strcmp(verb, "object") == 0) {
		if (daos_handle_is_valid(oh))
			OK(daos_obj_close(oh, NULL));
		oid.hi = number();
		oid.lo = number();
		OK(daos_obj_open(coh, oid, DAOS_OO_RW, &oh, NULL));
	} else if (strcmp(verb, "aggregate") == 0) {
		OK(daos_cont_aggregate(coh, 0, NULL));
	} else if (strcmp(verb, "show") == 0) {
		daos_epoch_t  epoch = number();
		daos_handle_t th    = DAOS_TX_NONE;

		if (epoch != 0)
			OK(daos_tx_open_snap(coh, epoch, &th, NULL));
		show(th, NULL);
		if (epoch != 0)
			OK(daos_tx_close(th, NULL));
	} else if (!key(&dkey, rooms[0])) {
		OK(daos_obj_punch(oh, DAOS_TX_NONE, 0, NULL));
	} else if (!key(&akey, rooms[1])) {
		OK(daos_obj_punch_dkeys(oh, DAOS_TX_NONE, 0, 1, &dkey, NULL));
	} else if (strcmp(verb, "punch") == 0) {
		OK(daos_obj_punch_akeys(oh, DAOS_TX_NONE, 0, &dkey, 1, &akey, NULL));
	} else {
		update(&dkey, &akey, strcmp(verb, "value") == 0 ? DAOS_IOD_SINGLE : DAOS_IOD_ARRAY);
	}
}

int main(int argc, char **argv)
{
	char          line[5 * KEY_MAX];
	daos_handle_t poh;
	int           fd = argc == 4 ? open(argv[3], O_RDONLY) : -1;

	data = mmap(NULL, lseek(fd, 0, SEEK_END), PROT_READ, MAP_PRIVATE, fd, 0);
	if (data == MAP_FAILED) {
		fprintf(stderr, "usage: contents POOL CONTAINER DATA\n");
		return 2;
	}
	OK(daos_init());
	OK(daos_pool_connect(argv[1], NULL, DAOS_PC_RW, &poh, NULL, NULL));
	OK(daos_cont_open(poh, argv[2], DAOS_COO_RW, &coh, NULL, NULL));
	while (fgets(line, sizeof(line), stdin) != NULL)
		carry_out(strtok(line, " \n"));
	if (daos_handle_is_valid(oh))
		OK(daos_obj_close(oh, NULL));
	OK(daos_cont_close(coh, NULL));
	OK(daos_pool_disconnect(poh, NULL));
	OK(daos_fini());
	return 0;
}
