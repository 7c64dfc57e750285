/*
 * hasher.c
 *		The digest of a vector, computed in a second thread while its slices arrive.
 */
#include "model/hasher.h"

#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdlib.h>
#include <string.h>

/* One is hashed while the other is filled. */
#define BUFFERS 2

struct FedHasher
{
	pthread_t	thread;
	sem_t		empty;			/* counts buffers */
	sem_t		full;
	uint64_t	added;
	bool		failed;			/* written by the thread, read after it has ended */
	size_t		lengths[BUFFERS];	/* 0 ends the thread */
	uint8_t		buffers[BUFFERS][FED_SLICE_BYTES];
	uint8_t		hashes[];
};

static void
take(sem_t *semaphore)
{
	while (sem_wait(semaphore) != 0 && errno == EINTR)
		continue;
}

static void *
hash_slices(void *arg)
{
	FedHasher  *hasher = arg;

	for (uint64_t slice = 0;; slice++)
	{
		size_t		buffer = slice % BUFFERS;

		take(&hasher->full);
		if (hasher->lengths[buffer] == 0)
			return NULL;
		if (!fed_sha256(hasher->buffers[buffer], hasher->lengths[buffer], hasher->hashes + slice * FED_SHA256_BYTES))
			hasher->failed = true;
		sem_post(&hasher->empty);
	}
}

static void
free_hasher(FedHasher *hasher)
{
	sem_destroy(&hasher->empty);
	sem_destroy(&hasher->full);
	free(hasher);
}

FedHasher *
fed_hasher_start(uint64_t slices, FedError *err)
{
	FedHasher  *hasher = malloc(sizeof(*hasher) + (size_t) slices * FED_SHA256_BYTES);

	if (hasher == NULL)
	{
		fed_error_memory(err);
		return NULL;
	}
	hasher->added = 0;
	hasher->failed = false;
	sem_init(&hasher->empty, 0, BUFFERS);
	sem_init(&hasher->full, 0, 0);
	errno = pthread_create(&hasher->thread, NULL, hash_slices, hasher);
	if (errno == 0)
		return hasher;
	fed_error_errno(err, "could not start a thread");
	free_hasher(hasher);
	return NULL;
}

static void
pass_on(FedHasher *hasher, const uint8_t *data, size_t len)
{
	size_t		buffer = hasher->added % BUFFERS;

	take(&hasher->empty);
	if (len > 0)
		memcpy(hasher->buffers[buffer], data, len);
	hasher->lengths[buffer] = len;
	sem_post(&hasher->full);
}

void
fed_hasher_add(FedHasher *hasher, const uint8_t *data, size_t len)
{
	pass_on(hasher, data, len);
	hasher->added++;
}

bool
fed_hasher_finish(FedHasher *hasher, uint8_t digest[FED_SHA256_BYTES], FedError *err)
{
	bool		ok;

	pass_on(hasher, NULL, 0);
	pthread_join(hasher->thread, NULL);
	ok = hasher->failed ? fed_digest_error(err) : fed_vector_digest(hasher->hashes, hasher->added, digest, err);
	free_hasher(hasher);
	return ok;
}
