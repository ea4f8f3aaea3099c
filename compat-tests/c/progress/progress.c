/*
 * Aim: a program that asks daos_progress again and again for 1 us, as the HDF5 connector does, sleeps or yields while the engine
 * has not answered: it must not keep the core from the engine.
 *	progress ENGINE_PID
 */
#include "../../../libdaos/tests/c/check.h"
#include <daos_task.h>
#include <signal.h>
#include <sys/resource.h>
#include <time.h>

#define STOPPED_MS 500

/* How often the core went to others. The kernel counts a sched_yield that another process takes as an involuntary switch. */
static long
switches(void)
{
	struct rusage usage;

	OK(getrusage(RUSAGE_SELF, &usage));
	return usage.ru_nvcsw + usage.ru_nivcsw;
}

static long
now_ms(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

int
main(int argc, char **argv)
{
	daos_handle_t      poh, coh;
	tse_sched_t        sched;
	tse_task_t        *task;
	daos_cont_info_t   info;
	daos_cont_query_t *args;
	bool               empty = false;
	long               calls = 0, switched, began;
	pid_t              engine;

	CHECK(argc == 2 && (engine = atoi(argv[1])) > 0);
	OK(daos_init());
	check_open(&poh, &coh);
	OK(tse_sched_init(&sched, NULL, NULL));
	OK(daos_task_create(DAOS_OPC_CONT_QUERY, &sched, 0, NULL, &task));
	args       = daos_task_get_args(task);
	args->coh  = coh;
	args->info = &info;

	OK(kill(engine, SIGSTOP));
	OK(tse_task_schedule(task, true));
	switched = switches();
	for (began = now_ms(); now_ms() < began + STOPPED_MS; calls++)
		CHECK(daos_progress(&sched, 1, &empty) == -DER_TIMEDOUT && !empty);
	switched = switches() - switched;
	OK(kill(engine, SIGCONT));
	printf("%ld calls, %ld context switches\n", calls, switched);
	CHECK(switched * 2 > calls);

	while (!empty)
		daos_progress(&sched, 1, &empty);
	tse_sched_complete(&sched, 0, false);
	tse_sched_fini(&sched);
	OK(daos_cont_close(coh, NULL));
	OK(daos_pool_disconnect(poh, NULL));
	OK(daos_fini());
	return 0;
}
