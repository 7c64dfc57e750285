/*
 * session_test.c
 *		What a session's document says about privacy and secure aggregation, for a person who watches.
 */
#include <string.h>

#include "check.h"
#include "common/json.h"
#include "server/session.h"

static FedSession *
parse(const char *privacy)
{
	char		document[2048];
	FedError	err = {0};

	snprintf(document, sizeof(document), "{\"id\": \"x\", \"name\": \"s\", \"status\": \"training\", \"participants\": []%s}", privacy);
	return fed_session_parse(document, &err);
}

/* Is said, and with these words at the end; both "" where there is none. */
static bool
says(const char *privacy, const char *words, const char *statement)
{
	FedSession *session = parse(privacy);
	bool		ok = session != NULL && strcmp(session->privacy, words) == 0 &&
		strcmp(session->privacy_said == NULL ? "" : session->privacy_said, statement) == 0;

	if (!ok && session != NULL)
		printf("# %s\n# %s\n", session->privacy, session->privacy_said == NULL ? "(nothing)" : session->privacy_said);
	fed_session_free(session);
	return ok;
}

static bool
shows_only_mode(const char *status)
{
	char		document[256];
	FedError	err = {0};
	FedSession *session;
	bool		ok;

	snprintf(document, sizeof(document), "{\"status\": \"%s\", \"secure_aggregation\": {\"mode\": \"active\","
			 " \"round\": 3, \"attempt\": 1, \"state\": \"mask\"}}", status);
	session = fed_session_parse(document, &err);
	ok = session != NULL && strcmp(session->secagg, "mode active") == 0;
	fed_session_free(session);
	return ok;
}

/* The same of secure aggregation; what is given are members of the document. */
static bool
tells(const char *members, const char *words)
{
	FedSession *session = parse(members);
	bool		ok = session != NULL && strcmp(session->secagg, words) == 0;

	if (!ok && session != NULL)
		printf("# %s\n", session->secagg);
	fed_session_free(session);
	return ok;
}

/* Whom a session waits for, and why. */
static void
test_missing(void)
{
	FedError	err = {0};
	FedSession *session = fed_session_parse(
		"{\"id\": \"x\", \"name\": \"s\", \"status\": \"recruiting\", \"participants\": ["
		"{\"host_id\": \"a\", \"status\": \"invited\"}, {\"host_id\": \"b\", \"status\": \"invited\"}],"
		" \"recruiting\": {\"needed\": 3, \"ready\": 1, \"missing\": [{\"host_id\": \"b\", \"reason\": \"silent\"},"
		" {\"host_id\": \"c\", \"reason\": \"has not accepted the workload\"}]}, \"notices\": [\"one\", \"two\"]}", &err);
	const FedParticipant *p = session == NULL ? NULL : session->participants;

	check(session != NULL && strcmp(session->recruiting, "1 of 3 Islands ready") == 0 && session->n_participants == 3,
		  "how many Islands a session waits for");
	check(p != NULL && strcmp(p[0].status, "invited") == 0 && p[0].reason[0] == '\0', "one that is ready");
	check(p != NULL && strcmp(p[1].status, FED_MISSING) == 0 && strcmp(p[1].reason, "silent") == 0, "one that was");
	check(p != NULL && strcmp(p[2].host_id, "c") == 0 && strcmp(p[2].reason, "has not accepted the workload") == 0, "one that never was");
	check(session != NULL && strcmp(session->notices, "one; two") == 0, "notices");
	fed_session_free(session);

	session = parse(", \"expected_duration\": {\"end\": {\"text\": \"at noon\"}}");
	check(session != NULL && strcmp(session->expected_end, "at noon") == 0, "the expected end");
	fed_session_free(session);

	session = parse(", \"recruiting\": {\"needed\": 2, \"ready\": 2, \"missing\": [{\"host_id\": \"b\", \"reason\": \"suspended\"},"
					" {\"host_id\": \"c\", \"reason\": \"has not accepted the workload\"}]}");
	check(session != NULL && session->n_participants == 1 && strcmp(session->participants[0].host_id, "b") == 0,
		  "with enough Islands, those of other workloads are not missing");
	fed_session_free(session);
}

static bool
shows(const char *rounds, const char *words)
{
	FedSession *session = parse(rounds);
	bool		ok = session != NULL && strcmp(session->metrics, words) == 0;

	if (!ok && session != NULL)
		printf("# %s\n", session->metrics);
	fed_session_free(session);
	return ok;
}

static void
test_metrics(void)
{
	check(shows(", \"rounds\": [{\"round\": 2, \"kind\": \"train\", \"evaluation\": {\"loss\": 0.25, \"accuracy\": 0.5}},"
				" {\"round\": 3, \"kind\": \"train\", \"evaluation\": {}}]", "[after round 1: loss 0.25, accuracy 0.5]"),
		  "a round that trains evaluates the model of the round before");
	check(shows(", \"rounds\": [{\"round\": 3, \"kind\": \"evaluate\", \"evaluation\": {\"accuracy\": 0.5, \"num_examples\": 100},"
				" \"accuracy_interval\": [0.404, 0.596]}]",
				"[after round 3: 100 examples, accuracy 0.5 (95% CI 0.404 to 0.596)]"), "the final evaluation, with its count and interval");
	check(shows(", \"rounds\": [{\"round\": 1, \"kind\": \"train\", \"evaluation\": {\"accuracy\": 86, \"num_examples\": 1},"
				" \"accuracy_interval\": null}]",
				"[after round 0: 1 example, accuracy 86]"), "a percentage has no interval");
	check(shows(", \"privacy\": {\"mode\": \"record\"},"
				" \"rounds\": [{\"round\": 3, \"kind\": \"evaluate\", \"evaluation\": {\"accuracy\": 0.5, \"num_examples\": 44}}]",
				""), "a noisy accuracy is left to the judgement, which has its interval");
}

int
main(void)
{
	test_metrics();
	test_missing();
	check(says("", "", ""), "a server that says nothing of privacy");
	check(says(", \"privacy\": {\"mode\": \"none\", \"statement\": \"None.\"}", "", ""), "a session without");
	check(says(", \"privacy\": {\"mode\": \"central\", \"epsilon\": 3.1412, \"epsilon_budget\": 8, \"delta\": 1e-5, \"noise_multiplier\": 2.1,"
			   " \"clip_norms\": [0.1, 0.5], \"statement\": \"Said.\", \"warning\": null}",
			   "epsilon 3.142 of 8, delta 1e-05, noise multiplier 2.1, clip norm 0.5, noise added by the coordinator", "Said."),
		  "central noise and a budget; the last clip norm counts");
	check(says(", \"privacy\": {\"mode\": \"local\", \"epsilon\": 0, \"epsilon_budget\": null, \"delta\": null, \"noise_multiplier\": 4,"
			   " \"clip_norms\": null, \"statement\": \"Said.\", \"warning\": \"Weak.\"}",
			   "epsilon 0, noise multiplier 4, noise added by each Island", "Said.\nwarning: Weak."),
		  "local noise before the first round, with a warning");

	check(tells("", "") && tells(", \"secure_aggregation\": null", ""), "a session without secure aggregation");
	check(tells(", \"secure_aggregation\": {\"mode\": \"semi_honest\", \"round\": null, \"attempt\": null, \"state\": null}", "mode semi_honest"),
		  "before the first round there is the mode");
	check(tells(", \"config\": {\"secagg_max_attempts\": 3}, \"secure_aggregation\": {\"mode\": \"active\", \"round\": 2, \"attempt\": 1,"
				" \"state\": \"advertise\", \"islands\": null, \"threshold\": null}", "mode active, round 2, attempt 1 of 3: advertise"),
		  "while keys come in nobody knows how many Islands there will be");
	check(tells(", \"config\": {}, \"secure_aggregation\": {\"mode\": \"active\", \"round\": 2, \"attempt\": 2, \"state\": \"mask\","
				" \"islands\": 5, \"threshold\": 4}", "mode active, round 2, attempt 2: mask, 5 Islands, 4 needed"),
		  "then it is told, and how many are needed");
	check(shows_only_mode("completed") && shows_only_mode("failed") && shows_only_mode("cancelled"),
		  "a session that has ended has no attempt under way");
	return checks_done();
}
