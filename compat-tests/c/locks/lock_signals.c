/*
 * Aim: a signal ends the lock wait of the thread that handles it, and of no other: for each kind of lock, with and without
 * SA_RESTART, whoever gets it. Arguments: one file, by two mounts.
 */
#define _GNU_SOURCE
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/wait.h>
#include <unistd.h>

#define WORKERS 3

enum receiver { MAIN_THREAD, NAMED_WORKER, ONLY_UNBLOCKED_WORKER, ANY_WORKER, RECEIVERS };

static const char *path;
static int command, flags, holder;
static enum receiver receiver;
static pthread_t workers[WORKERS];
static _Atomic int handled;
static _Thread_local volatile sig_atomic_t handled_here;

static void handle(int signal)
{
	handled_here = 1;
	handled++;
}

/* Command 0 stands for flock. */
static int lock(int file, int type)
{
	if (command == 0)
		return flock(file, type == F_UNLCK ? LOCK_UN : type == F_RDLCK ? LOCK_SH : LOCK_EX);
	return fcntl(file, command, &(struct flock){.l_type = type});
}

static void mask(int how)
{
	sigset_t set;

	sigemptyset(&set);
	sigaddset(&set, SIGUSR1);
	pthread_sigmask(how, &set, NULL);
}

static void *wait_for_lock(void *accepts)
{
	int file = open(path, O_RDWR);

	handled_here = 0;
	mask(accepts ? SIG_UNBLOCK : SIG_BLOCK);
	while (lock(file, F_RDLCK) != 0) {
		if (errno != EINTR || flags == SA_RESTART || !handled_here) {
			fprintf(stderr, "command %d, flags %x, receiver %d: errno %d\n", command, flags, receiver, errno);
			_exit(1);
		}
	}
	mask(SIG_BLOCK);
	close(file);
	return NULL;
}

static void *signal_and_unlock(void *unused)
{
	usleep(40000);
	handled = 0;
	assert((receiver == NAMED_WORKER ? pthread_kill(workers[0], SIGUSR1) : kill(getpid(), SIGUSR1)) == 0);
	do
		usleep(40000);
	while (!handled && receiver != ANY_WORKER);
	assert(lock(holder, F_UNLCK) == 0);
	return NULL;
}

static void one_round(void)
{
	pthread_t sender;

	sigaction(SIGUSR1, &(struct sigaction){.sa_handler = handle, .sa_flags = flags}, NULL);
	assert(lock(holder, F_WRLCK) == 0);
	for (int i = 0; i < WORKERS; i++)
		pthread_create(&workers[i], NULL, wait_for_lock, i == 0 || receiver != ONLY_UNBLOCKED_WORKER ? "" : NULL);
	pthread_create(&sender, NULL, signal_and_unlock, NULL);
	wait_for_lock(receiver <= NAMED_WORKER ? "" : NULL);
	pthread_join(sender, NULL);
	for (int i = 0; i < WORKERS; i++)
		pthread_join(workers[i], NULL);
}

int main(int argc, char **argv)
{
	const int commands[] = {0, F_SETLKW, F_OFD_SETLKW};
	int status;

	alarm(120);
	path = argv[1];
	holder = open(argv[2], O_CREAT | O_RDWR, 0600);
	mask(SIG_BLOCK);
	for (int i = 0; i < 6; i++) {
		command = commands[i / 2];
		flags = i % 2 ? SA_RESTART : 0;
		for (receiver = 0; receiver < RECEIVERS; receiver++)
			one_round();
	}
	/* A fatal signal ends every wait. */
	assert(lock(holder, F_WRLCK) == 0);
	if (fork() == 0) {
		ualarm(100000, 0);
		pthread_create(&workers[0], NULL, wait_for_lock, NULL);
		wait_for_lock(NULL);
		_exit(1);
	}
	assert(wait(&status) > 0 && WTERMSIG(status) == SIGALRM);
	return 0;
}
