/*
 * clock.c
 *		A simulated clock for a PostgreSQL server, loaded with LD_PRELOAD.
 *
 * The file that FEDERATED_TEST_CLOCK names holds the time in microseconds. It stands still until the test writes it.
 */
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/time.h>
#include <unistd.h>

static const volatile int64_t *microseconds;

__attribute__((constructor)) static void
map_clock(void)
{
	int			file = open(getenv("FEDERATED_TEST_CLOCK"), O_RDONLY);

	microseconds = mmap(NULL, sizeof(int64_t), PROT_READ, MAP_SHARED, file, 0);
	if (microseconds == MAP_FAILED)
		abort();
	close(file);
}

int
gettimeofday(struct timeval *restrict time, void *restrict zone)
{
	int64_t		now = *microseconds;

	(void) zone;
	*time = (struct timeval) {.tv_sec = now / 1000000, .tv_usec = now % 1000000};
	return 0;
}
