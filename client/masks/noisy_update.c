/*
 * noisy_update.c
 *		An update as integers that are clipped and noised on the Island.
 */
#include "masks/noisy_update.h"

#include <stdlib.h>
#include <string.h>

#include <openssl/crypto.h>

#include "common/slices.h"
#include "core/secagg/quantiser.h"

/* What a slice needs on its way. */
typedef struct Buffers
{
	float	   *x;
	uint32_t   *q;
	int64_t    *noise;
	uint8_t    *out;
} Buffers;

static bool
make_buffers(Buffers *buffers, FedError *err)
{
	buffers->x = malloc(FED_SLICE_BYTES);
	buffers->q = malloc(FED_SLICE_BYTES);
	buffers->noise = malloc(FED_SLICE_VALUES * sizeof(int64_t));
	buffers->out = malloc(FED_SLICE_BYTES);
	return (buffers->x != NULL && buffers->q != NULL && buffers->noise != NULL && buffers->out != NULL) || fed_error_memory(err);
}

/* With the noise known, so would be what it hides. */
static void
free_buffers(Buffers *buffers)
{
	if (buffers->noise != NULL)
		OPENSSL_cleanse(buffers->noise, FED_SLICE_VALUES * sizeof(int64_t));
	free(buffers->x);
	free(buffers->q);
	free(buffers->noise);
	free(buffers->out);
}

static bool
no_random_numbers(FedError *err)
{
	return fed_error_set(err, FED_ERR_LOCAL, "libcrypto could not generate random numbers");
}

bool
fed_noisy_update_begin(FedNoisyUpdate *noisy, const FedNoiseTerms *terms, const FedStep *alive, FedError *err)
{
	memset(noisy, 0, sizeof(*noisy));
	noisy->terms = *terms;
	noisy->alive = alive;
	noisy->noise = fed_noise_new(NULL);
	return noisy->noise != NULL || no_random_numbers(err);
}

void
fed_noisy_update_end(FedNoisyUpdate *noisy)
{
	fed_noise_free(noisy->noise);
	memset(noisy, 0, sizeof(*noisy));
}

static void
read_delta(const FedMapping *delta, uint64_t first, size_t n, float *out)
{
	memcpy(out, delta->data + 4 * first, 4 * n);
	fed_floats_to_wire(out, n);
}

/* A delta that is read from its begin to its end to find the scale. */
typedef struct Source
{
	const FedMapping *delta;
	const FedStep *alive;
} Source;

static bool
read_source(void *arg, uint64_t first, size_t n, float *out)
{
	const Source *source = arg;

	read_delta(source->delta, first, n, out);
	return fed_step(source->alive, 0, 0, NULL);
}

/* Modulo 2^32, as everything that is summed. */
static bool
write_slice(FedNoisyUpdate *noisy, const FedMapping *delta, uint64_t slice, Buffers *buffers, int fd, const char *path,
			FedError *err)
{
	size_t		bytes = fed_slice_length(delta->len, slice);
	size_t		n = bytes / 4;

	if (!fed_noise_fill(noisy->noise, buffers->noise, n, noisy->terms.noise_var))
		return no_random_numbers(err);
	read_delta(delta, slice * FED_SLICE_VALUES, n, buffers->x);
	fed_private_steps(&noisy->scale, buffers->x, n, buffers->q);
	for (size_t i = 0; i < n; i++)
		buffers->q[i] += (uint32_t) buffers->noise[i];
	fed_words_pack(buffers->q, n, buffers->out);
	return fed_write_at(fd, buffers->out, bytes, slice * FED_SLICE_BYTES, path, err) && fed_step(noisy->alive, 0, 0, err);
}

bool
fed_noisy_update_write(FedNoisyUpdate *noisy, const FedMapping *delta, int fd, const char *path, FedError *err)
{
	Source		source = {delta, noisy->alive};
	Buffers		buffers = {0};
	FedSecaggError why;
	bool		ok;

	if (!fed_private_scale(read_source, &source, delta->len / 4, noisy->terms.clip, noisy->terms.Q, &noisy->scale, &why))
		return fed_error_set(err, why.code == FED_SECAGG_MALFORMED ? FED_ERR_TRAINER : FED_ERR_LOCAL, "%s", why.message);
	ok = make_buffers(&buffers, err);
	for (uint64_t slice = 0; ok && slice < fed_slice_count(delta->len); slice++)
		ok = write_slice(noisy, delta, slice, &buffers, fd, path, err);
	free_buffers(&buffers);
	return ok;
}

bool
fed_noisy_update_aux(FedNoisyUpdate *noisy, uint32_t *aux, FedError *err)
{
	int64_t		noise;
	bool		ok = fed_noise_fill(noisy->noise, &noise, 1, noisy->terms.aux_noise_var);

	if (ok)
		*aux = fed_private_aux(noisy->scale.within) + (uint32_t) noise;
	OPENSSL_cleanse(&noise, sizeof(noise));
	return ok || no_random_numbers(err);
}
