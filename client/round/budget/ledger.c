/*
 * ledger.c
 *		A site's own account of record-level differential privacy.
 */
#include "round/budget/ledger.h"

#include <errno.h>
#include <fcntl.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/file.h"
#include "common/json.h"
#include "core/privacy/accountant.h"

static const char *const same_session[] = {"host_id", "workload", "session_id", NULL};
static const char *const same_dataset[] = {"dataset", NULL};
static const char *const same_cost[] = {"noise_multiplier", "sampling_rate", NULL};

static double
number(const json_t *entry, const char *key)
{
	return json_number_value(json_object_get(entry, key));
}

static bool
is_round(const json_t *entry)
{
	return json_object_get(entry, "steps") != NULL;
}

bool
fed_entry_is_valid(const json_t *entry)
{
	return number(entry, "noise_multiplier") > 0 &&
		(!is_round(entry) || (number(entry, "steps") >= 1 && number(entry, "sampling_rate") > 0 && number(entry, "sampling_rate") <= 1));
}

bool
fed_entries_agree(const json_t *one, const json_t *other, const char *const *keys)
{
	for (; *keys != NULL; keys++)
	{
		if (!json_equal(json_object_get(one, *keys), json_object_get(other, *keys)))
			return false;
	}
	return true;
}

/* A last line without its end was cut off by a crash before anything was sent. Any other damage could hide a charge. */
static bool
read_entries(FedLedger *ledger, const char *text, size_t size, FedError *err)
{
	size_t		done = 0;

	for (const char *end; (end = memchr(text + done, '\n', size - done)) != NULL; done = (size_t) (end - text) + 1)
	{
		json_t	   *entry = json_loadb(text + done, (size_t) (end - text) - done, 0, NULL);

		if (json_array_append_new(ledger->entries, entry) != 0 || !fed_entry_is_valid(entry))
		{
			fed_error_set(err, FED_ERR_LOCAL, "line %zu of the privacy ledger \"%s\" is damaged; restore the file from a backup",
						  json_array_size(ledger->entries) + (entry == NULL), ledger->path);
			return fed_error_reason(err, "the site's privacy ledger is damaged; the site must restore it from a backup");
		}
	}
	return done == size || ftruncate(ledger->fd, (off_t) done) == 0 ||
		fed_error_errno(err, "could not write the privacy ledger \"%s\"", ledger->path);
}

/* Erasing a tenant replaces the file, perhaps while this process waits for the lock of the old one. */
static bool
open_locked(FedLedger *ledger)
{
	struct stat held;
	struct stat named;

	for (;;)
	{
		ledger->fd = open(ledger->path, O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
		if (ledger->fd < 0 || TEMP_FAILURE_RETRY(flock(ledger->fd, LOCK_EX)) != 0 || fstat(ledger->fd, &held) != 0 ||
			stat(ledger->path, &named) != 0)
			return false;
		if (held.st_dev == named.st_dev && held.st_ino == named.st_ino)
			return true;
		close(ledger->fd);
	}
}

bool
fed_ledger_open(FedLedger *ledger, const char *path, FedError *err)
{
	off_t		size;
	char	   *text;
	bool		ok;

	*ledger = (FedLedger) {path, -1, json_array()};
	if (!open_locked(ledger) || (size = lseek(ledger->fd, 0, SEEK_END)) < 0)
		return fed_error_errno(err, "could not open the privacy ledger \"%s\"", path);
	text = malloc((size_t) size + 1);
	ok = ((text != NULL && ledger->entries != NULL) || fed_error_memory(err)) &&
		(pread(ledger->fd, text, (size_t) size, 0) == size || fed_error_errno(err, "could not read the privacy ledger \"%s\"", path)) &&
		read_entries(ledger, text, (size_t) size, err);
	free(text);
	return ok;
}

void
fed_ledger_close(FedLedger *ledger)
{
	if (ledger->fd >= 0)
		close(ledger->fd);
	json_decref(ledger->entries);
}

bool
fed_ledger_append(FedLedger *ledger, const json_t *entry, FedError *err)
{
	char	   *line = json_dumps(entry, JSON_COMPACT);
	size_t		length = line == NULL ? 0 : strlen(line) + 1;
	bool		ok;

	if (line == NULL)
		return fed_error_memory(err);
	line[length - 1] = '\n';
	ok = (write(ledger->fd, line, length) == (ssize_t) length && fsync(ledger->fd) == 0) ||
		fed_error_errno(err, "could not write the privacy ledger \"%s\"", ledger->path);
	free(line);
	return ok && fed_sync_parent(ledger->path, err);
}

static void
add_steps(FedAccountant *accountant, const json_t *like, double steps)
{
	double		rate = number(like, "sampling_rate");

	if (steps > 0)
		fed_accountant_add(accountant, number(like, "noise_multiplier"), rate, rate < 1 ? FED_SAMPLING_POISSON : FED_SAMPLING_NONE, steps);
}

static const char *
text_of(const json_t *entry, const char *key)
{
	const char *text = fed_json_text(entry, key);

	return text == NULL ? "" : text;
}

static bool
is_tenant(const json_t *entry)
{
	return strncmp(text_of(entry, "dataset"), "tenant ", strlen("tenant ")) == 0;
}

/*
 * Whether a person of one dataset may belong to any tenant of this entry's division. A tenant's entry without a column
 * counts only for that tenant.
 */
static bool
divides_otherwise(const json_t *entry, const json_t *person)
{
	const char *by = text_of(entry, "by");

	return is_tenant(entry) && (!is_tenant(person) || (by[0] != '\0' && strcmp(by, text_of(person, "by")) != 0));
}

bool
fed_entries_overlap(const json_t *one, const json_t *other)
{
	return strcmp(text_of(one, "unit"), text_of(other, "unit")) == 0 &&
		(text_of(one, "dataset")[0] == '\0' || text_of(other, "dataset")[0] == '\0' ||
		 fed_entries_agree(one, other, same_dataset) || divides_otherwise(one, other) || divides_otherwise(other, one));
}

/* Tenants are disjoint, so a session costs what its busiest tenant has spent. Returns by how much that rises. */
static double
further_steps(json_t *totals, const json_t *entry)
{
	char		session[300];
	char		member[512];
	double		steps;
	double		most;

	snprintf(session, sizeof(session), "%.40s %a %a %.150s", text_of(entry, "session_id"), number(entry, "noise_multiplier"),
			 number(entry, "sampling_rate"), text_of(entry, "by"));
	snprintf(member, sizeof(member), "%s\n%.200s", session, text_of(entry, "dataset"));
	steps = number(totals, member) + number(entry, "steps");
	most = number(totals, session);
	if (json_object_set_new_nocheck(totals, member, json_real(steps)) != 0 ||
		json_object_set_new_nocheck(totals, session, json_real(fmax(most, steps))) != 0)
		return number(entry, "steps");
	return fmax(0, steps - most);
}

/* The epsilon of somebody who is in the datasets of the entries "next" and "other", and in all data without a name. */
static double
person_epsilon(const FedLedger *ledger, const json_t *next, const json_t *other, const char *const *keys, double delta)
{
	FedAccountant accountant;
	json_t	   *totals = json_object();
	const json_t *like = next;
	double		steps = number(next, "steps");

	fed_accountant_start(&accountant);
	for (size_t i = json_array_size(ledger->entries); i-- > 0;)
	{
		const json_t *entry = json_array_get(ledger->entries, i);
		bool		is_divided = divides_otherwise(entry, next);

		if (!is_round(entry) || !fed_entries_agree(entry, next, keys) ||
			!(is_divided || text_of(entry, "dataset")[0] == '\0' || fed_entries_agree(entry, next, same_dataset) ||
			  fed_entries_agree(entry, other, same_dataset)))
			continue;
		/* The accountant takes milliseconds for each call, so equal rounds are added together. */
		if (!fed_entries_agree(entry, like, same_cost))
		{
			add_steps(&accountant, like, steps);
			like = entry;
			steps = 0;
		}
		steps += is_divided ? further_steps(totals, entry) : number(entry, "steps");
	}
	json_decref(totals);
	add_steps(&accountant, like, steps);
	return is_round(like) ? fed_accountant_epsilon(&accountant, delta, true).epsilon : 0;
}

double
fed_ledger_epsilon(const FedLedger *ledger, const json_t *next, const char *const *keys, double delta)
{
	double		epsilon = person_epsilon(ledger, next, next, keys, delta);
	json_t	   *seen = json_object();
	bool		is_unnamed = text_of(next, "dataset")[0] == '\0' || is_tenant(next);

	/* Data without a name, such as a tenant's, may overlap with each dataset, but nobody is in two of those. */
	for (size_t i = 0; is_unnamed && i < json_array_size(ledger->entries); i++)
	{
		const json_t *entry = json_array_get(ledger->entries, i);
		const char *dataset = text_of(entry, "dataset");

		if (dataset[0] == '\0' || is_tenant(entry) || json_object_get(seen, dataset) != NULL)
			continue;
		json_object_set_new(seen, dataset, json_true());
		epsilon = fmax(epsilon, person_epsilon(ledger, next, entry, keys, delta));
	}
	json_decref(seen);
	return epsilon;
}

/*
 * At every order a, a step with sampling rate q has a Renyi divergence of at least
 * a q^2 / (2 z^2), by Jensen's inequality. One Gaussian release with 1 / z^2 equal to the
 * sum of the steps' q^2 / z^2 therefore costs no more than they do. A unit is either
 * trained on or held out, so the rounds' charges cover both.
 */
double
fed_ledger_evaluation_noise(const FedLedger *ledger, const json_t *evaluation)
{
	double		precision = 0;

	for (size_t i = 0; i < json_array_size(ledger->entries); i++)
	{
		const json_t *entry = json_array_get(ledger->entries, i);

		if (fed_entries_agree(entry, evaluation, same_session))
			precision = !is_round(entry) ? 0
				: precision + number(entry, "steps") * pow(number(entry, "sampling_rate") / number(entry, "noise_multiplier"), 2);
	}
	return precision > 0 ? 1 / sqrt(precision) : 0;
}
