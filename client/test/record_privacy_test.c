/*
 * record_privacy_test.c
 *		An Island pays for all that it trains in a session that chooses record-level privacy.
 */
#include <stdlib.h>
#include <string.h>

#include "check.h"
#include "common/file.h"
#include "round/record_privacy.h"

static char dir[] = "/tmp/fed-record-privacy-XXXXXX";

static FedTask
task_of(int64_t round, double sampling_rate, int64_t steps)
{
	return (FedTask) {
		.session_id = "00000000-0000-4000-8000-000000000001", .round = round, .record_rounds = 2, .record_noise = 2,
		.record_choice = {"row", sampling_rate, steps}
	};
}

/* Returns whether the Island trains the task. Unless it finishes, the task is taken back after the charge. */
static bool
trains(const char *host_id, double limit, FedTask task, bool finishes)
{
	FedError	err = {0};
	FedOwner	owner = {0};
	json_t	   *terms = fed_record_session_terms("row", limit, dir, host_id, &err);
	FedRecordRound round = {fed_record_terms_for(terms, &task), &owner, dir, &task, false};
	char	   *document;
	bool		ok;

	strcpy(owner.host_id, host_id);
	document = fed_record_begin(&round, "{}", &err);
	ok = document != NULL && fed_record_charge(&round, 0, 0, &err);
	if (ok && finishes)
	{
		json_t	   *given = json_loads(document, 0, NULL);
		FedResult	result = {.message = json_object(), .record_privacy = json_object_get(given, "record_privacy")};

		ok = fed_record_end(&round, document, &result, &err);
		json_decref(result.message);
		json_decref(given);
	}
	free(document);
	json_decref(round.terms);
	json_decref(terms);
	return ok;
}

int
main(void)
{
	if (mkdtemp(dir) == NULL)
		return 1;
	check(trains("limited", 1, task_of(1, 0.01, 1), false), "a cheap round fits the limit");
	check(!trains("limited", 1, task_of(1, 1, 1), true) && !trains("limited", 1, task_of(1, 0.01, 100000), true),
		  "its charge covers neither a higher sampling rate nor more steps");
	check(trains("limited", 1, task_of(1, 0.01, 1), true) && trains("limited", 1, task_of(2, 0.01, 1), true),
		  "an interrupted round is charged once");

	check(trains("free", 0, task_of(1, 0.2, 10), true) && trains("free", 0, task_of(1, 0.2, 10), true),
		  "a lost update is trained again");
	check(!trains("free", 0, task_of(2, 0.2, 10), true), "which costs the last round, also without a limit");
	fed_remove_tree(dir);
	return checks_done();
}
