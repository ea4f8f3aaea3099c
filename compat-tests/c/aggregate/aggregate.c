/* aggregate.c: has the engines drop the old versions of the container DAOS_CONT now, instead of in 20 seconds. */
#include <daos.h>
#include <stdlib.h>

int main(void)
{
	daos_handle_t poh, coh;

	return daos_init() || daos_pool_connect(getenv("DAOS_POOL"), NULL, DAOS_PC_RW, &poh, NULL, NULL) ||
	       daos_cont_open(poh, getenv("DAOS_CONT"), DAOS_COO_RW, &coh, NULL, NULL) ||
	       daos_cont_aggregate(coh, 0, NULL) || daos_cont_close(coh, NULL) || daos_pool_disconnect(poh, NULL) ||
	       daos_fini();
}
