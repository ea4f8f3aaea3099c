/*
 * Work for the service of the pool "tank": records VERB CONT COUNT. Prints the first error, and ends there.
 *
 *   opens        opens and closes the container
 *   snapshots    takes named snapshots
 *   attributes   sets 4,096 small attributes in each step
 *   fill         sets an attribute of 32 KiB in each step
 */
#include <daos.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { BATCH = 4096 };

static daos_handle_t pool, cont;

static int set_attributes(int step, int count, size_t bytes)
{
	static char texts[BATCH][24], value[32 << 10];
	const char *names[BATCH];
	const void *values[BATCH];
	size_t sizes[BATCH];

	for (int i = 0; i < count; i++) {
		sprintf(texts[i], "%d.%d", step, i);
		names[i] = texts[i], values[i] = value, sizes[i] = bytes;
	}
	return daos_cont_set_attr(cont, count, names, values, sizes, NULL);
}

static int work(const char *verb, const char *label, int step)
{
	daos_handle_t other;
	daos_epoch_t epoch;
	char name[100];

	if (!strcmp(verb, "opens"))
		return daos_cont_open(pool, label, DAOS_COO_RW, &other, NULL, NULL) ?: daos_cont_close(other, NULL);
	if (!strcmp(verb, "snapshots")) {
		sprintf(name, "%080d", step);
		return daos_cont_create_snap(cont, &epoch, name, NULL);
	}
	return strcmp(verb, "fill") ? set_attributes(step, BATCH, 1) : set_attributes(step, 1, 32 << 10);
}

int main(int argc, char **argv)
{
	int rc = argc == 4 ? daos_init() : -DER_INVAL;

	rc = rc ?: daos_pool_connect("tank", NULL, DAOS_PC_RW, &pool, NULL, NULL);
	rc = rc ?: daos_cont_open(pool, argv[2], DAOS_COO_RW, &cont, NULL, NULL);
	for (int step = 0; !rc && step < atoi(argv[3]); step++)
		rc = work(argv[1], argv[2], step);
	if (rc)
		puts(d_errstr(rc));
	return daos_cont_close(cont, NULL) || daos_pool_disconnect(pool, NULL) || rc;
}
