/*
 * record_privacy_test.c
 *		An Island pays for all that it trains in a session that chooses record-level privacy.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "check.h"
#include "common/file.h"
#include "round/budget/account.h"
#include "round/record_privacy.h"
#include "round/budget/shared.h"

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

/* Returns whether an Island is charged for the task under a shared cap. With a cap of 0 it has no file of terms. */
static bool
pays(const char *ledger, const char *host_id, double cap, FedTask task)
{
	char		path[200];
	FedError	err = {0};
	FedOwner	owner = {0};
	json_t	   *linked = fed_record_session_terms("row", 0, dir, host_id, &err);
	json_t	   *terms = fed_record_terms_for(linked, &task);
	json_t	   *shared = json_pack("{s:s++, s:s, s:{s:s}, s:f}", "ledger", dir, "/", ledger, "workload", host_id,
								   "datasets", host_id, "", "site_epsilon", cap);
	bool		ok;

	strcpy(owner.host_id, host_id);
	snprintf(path, sizeof(path), "%s/%s.json", dir, host_id);
	ok = (cap == 0 || json_dump_file(shared, path, 0) == 0) && fed_shared_link(terms, path, host_id, &err) &&
		fed_budget_account(terms, &owner, &task, task.record_noise, &err) > 0;
	json_decref(shared);
	json_decref(terms);
	json_decref(linked);
	return ok;
}

/* Two rounds cost epsilon 2.4, and four cost 3.4. */
static void
test_shared_cap(void)
{
	FedTask		longer = task_of(2, 0.2, 10);
	FedTask		weaker = longer;
	int			admitted = 0;
	int			status;

	for (char name[] = "a"; name[0] < 'i'; name[0]++)
	{
		if (fork() == 0)
			_exit(pays("race", name, 3, task_of(1, 0.2, 10)) ? 0 : 1);
	}
	while (wait(&status) > 0)
		admitted += status == 0;
	check(admitted == 1, "of eight concurrent workloads, the cap admits one");
	check(!pays("race", "unknown", 0, task_of(1, 0.01, 1)), "an Island that cannot read the cap declines");

	weaker.record_noise = 1;
	longer.record_rounds = 50;
	check(pays("lowered", "first", 100, task_of(1, 0.2, 10)) && !pays("lowered", "first", 1, weaker),
		  "a reservation covers no round with less noise");
	check(pays("lowered", "first", 1, longer), "a reserved round finishes after the cap was lowered");
	longer.round = 3;
	check(!pays("lowered", "first", 1, longer), "but the session cannot add rounds");
}

static void
test_lowered_cap(void)
{
	char		path[200];
	FedError	err = {0};
	FedOwner	owner = {.host_id = "running"};
	FedTask		task = task_of(1, 0.2, 10);
	json_t	   *session = fed_record_session_terms("row", 100, dir, owner.host_id, &err);
	json_t	   *terms = fed_record_terms_for(session, &task);
	json_t	   *caps = json_pack("{s:{s:f}}", "row", "ward", 1.0);

	snprintf(path, sizeof(path), "%s/caps.json", dir);
	json_object_set_new(terms, "cap", json_pack("{s:s, s:s}", "file", path, "dataset", "ward"));
	check(fed_budget_account(terms, &owner, &task, 2, &err) > 0, "without a stored cap, the terms decide");
	task.round = 2;
	check(json_dump_file(caps, path, 0) == 0 && fed_budget_account(terms, &owner, &task, 2, &err) > 0,
		  "a session that has begun outlasts a lower cap");
	task.session_id[0] = '1';
	check(fed_budget_account(terms, &owner, &task, 0, &err) == 0, "the next one meets it without a restart");
	json_decref(caps);
	json_decref(terms);
	json_decref(session);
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
	test_shared_cap();
	test_lowered_cap();
	fed_remove_tree(dir);
	return checks_done();
}
