/*
 * spent.c
 *		What all updates that were sent have cost in privacy.
 */
#include "round/spent.h"

#include <errno.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/json.h"

#define KEY_BYTES 160

/* What tells one update from another. */
static void
make_key(char key[KEY_BYTES], const char *session, int64_t round_id, const char *digest)
{
	snprintf(key, KEY_BYTES, "%.40s %lld %.64s", session == NULL ? "" : session, (long long) round_id,
			 digest == NULL ? "" : digest);
}

/* Unless it was counted before. */
static void
add_record(FedSum *sum, const json_t *record)
{
	int64_t		round_id = 0;
	double		epsilon = 0;
	double		local = INFINITY;
	double		distributed = INFINITY;
	char		key[KEY_BYTES];

	fed_json_int(record, "round_id", &round_id);
	make_key(key, fed_json_text(record, "session_id"), round_id, fed_json_text(record, "digest"));
	fed_json_number(record, "epsilon", &epsilon);
	fed_json_number(record, "local_noise_multiplier", &local);
	fed_json_number(record, "distributed_noise_multiplier", &distributed);
	if ((epsilon <= 0 && local == INFINITY && distributed == INFINITY) || json_object_get(sum->updates, key) != NULL)
		return;
	sum->spent.stated += epsilon;
	sum->spent.local += 1 / (local * local);
	sum->spent.distributed += 1 / (distributed * distributed);
	json_object_set_new(sum->updates, key, json_true());
	sum->kept = false;
}

/* A line that a crash cut off was never synced, so nothing followed it. */
static bool
read_journal(FedSum *sum, const char *path, FedError *err)
{
	FILE	   *file = fopen(path, "re");
	char	   *line = NULL;
	size_t		size = 0;

	if (file == NULL)
		return errno == ENOENT || fed_error_errno(err, "could not read the journal \"%s\"", path);
	while (getline(&line, &size, file) > 0)
	{
		json_t	   *record = json_loads(line, 0, NULL);

		add_record(sum, record);
		json_decref(record);
	}
	free(line);
	fclose(file);
	return true;
}

/*
 * The journal may have been rotated, and the file may lack its latest entries.
 * Whether the file has all of the value.
 */
static bool
take_larger(const json_t *kept, const char *name, double *value)
{
	double		before = 0;

	fed_json_number(kept, name, &before);
	if (before < *value)
		return false;
	*value = before;
	return true;
}

static void
read_kept(FedSum *sum)
{
	json_t	   *all = fed_json_load(sum->path);
	const json_t *kept = json_object_get(all, sum->journal);

	sum->kept = take_larger(kept, "stated", &sum->spent.stated);
	sum->kept &= take_larger(kept, "local", &sum->spent.local);
	sum->kept &= take_larger(kept, "distributed", &sum->spent.distributed);
	json_decref(all);
}

/* Unless the file has it, or there is none. */
static bool
save(FedSum *sum, FedError *err)
{
	json_t	   *all;

	if (sum->kept || sum->path == NULL || sum->journal == NULL)
		return true;
	all = fed_json_load(sum->path);
	if (all == NULL)
		all = json_object();
	sum->kept = (json_object_set_new(all, sum->journal, json_pack("{s:f, s:f, s:f}", "stated", sum->spent.stated, "local", sum->spent.local,
																  "distributed", sum->spent.distributed)) == 0 || fed_error_memory(err)) &&
		fed_json_save(sum->path, all, err);
	json_decref(all);
	return sum->kept;
}

FedSum *
fed_sum_open(const char *path, const char *journal, FedError *err)
{
	FedSum	   *sum = calloc(1, sizeof(*sum));
	bool		ok = sum != NULL && (sum->updates = json_object()) != NULL && (path == NULL || (sum->path = strdup(path)) != NULL) &&
		(journal == NULL || (sum->journal = strdup(journal)) != NULL);

	ok = (ok || fed_error_memory(err)) && (journal == NULL || read_journal(sum, journal, err));
	if (ok && path != NULL && journal != NULL)
		read_kept(sum);
	/* The journal may be rotated before the next update. */
	if (ok && save(sum, err))
		return sum;
	fed_sum_close(sum);
	return NULL;
}

void
fed_sum_close(FedSum *sum)
{
	if (sum == NULL)
		return;
	json_decref(sum->updates);
	free(sum->path);
	free(sum->journal);
	free(sum);
}

/* Called before the journal has the line: what is never sent counts rather than what is sent does not. */
bool
fed_sum_charge(FedSum *sum, const json_t *record, FedError *err)
{
	add_record(sum, record);
	return save(sum, err);
}

bool
fed_sum_has(const FedSum *sum, const char *session_id, int64_t round_id, const uint8_t digest[FED_SHA256_BYTES])
{
	char		hex[FED_SHA256_HEX + 1];
	char		key[KEY_BYTES];

	fed_hex_encode(digest, FED_SHA256_BYTES, hex);
	make_key(key, session_id, round_id, hex);
	return json_object_get(sum->updates, key) != NULL;
}
