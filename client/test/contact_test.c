/*
 * contact_test.c
 *		What the server hears of a task that could not be done.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "check.h"
#include "common/stop.h"
#include "island/contact.h"
#include "island/watch.h"

static char said[1024];			/* the reason that was given last; "": none */
static bool refuses;			/* what is said */
static double bears;			/* seconds that the last call may be without an answer */

static bool
yes(FedTransport *t)
{
	(void) t;
	return true;
}

static bool
named_call(FedTransport *t, const FedNamedCall *call, char **document, FedError *err)
{
	bears = t->silence;
	if (strcmp(call->function, "decline_task") == 0)
		snprintf(said, sizeof(said), "%s", (const char *) call->arguments[1].value);
	*document = NULL;
	return !refuses || fed_error_set(err, FED_ERR_SERVER, "there is no such round");
}

static const FedTransportOps ops = {.is_connected = yes, .named_call = named_call};
static FedTransport transport = {.ops = &ops};
static FedTransport region = {.ops = &ops};
static FedIsland island = {.t = &transport, .accepts.region = &region, .state_dir = "/srv/ward 7/fed", .model_dir = "/srv/ward 7/fed"};

/* Returns whether a task that failed with this error is declined with that text. */
static bool
declines(FedError why, const char *told)
{
	const FedTask task = {.round_id = 1, .session = "test"};
	FedError	err = {0};
	bool		ok;

	said[0] = '\0';
	ok = fed_island_give_back(&island, &task, &why, &err) && strcmp(said, told) == 0;
	if (!ok)
		printf("# the server hears: %s\n", said);
	return ok;
}

static bool
gives_back(FedErrorKind kind, const char *message, const char *told)
{
	FedError	why;

	fed_error_set(&why, kind, "%s", message);
	return declines(why, told);
}

static bool
withholds_values(FedErrorKind kind)
{
	FedError	why;

	said[0] = '\0';
	fed_error_set(&why, kind, "Ann is %d", 61);
	return fed_island_decline(&island, &(FedTask) {0}, why, NULL) && said[0] != '\0' && strstr(said, "61") == NULL;
}

static void
test_reasons(void)
{
	FedError	why;
	bool		withheld = true;

	for (FedErrorKind kind = FED_ERR_NONE; kind <= FED_ERR_STOPPED; kind++)
		withheld &= withholds_values(kind);
	check(withheld, "no kind of error sends its values");
	fed_error_set(&why, FED_ERR_TRAINER, "the update is missing");
	check(declines(why, "the update is missing"), "a message without values is sent");
	fed_error_public(&why, FED_ERR_POLICY, "the limit is %d", 2);
	check(declines(why, "the limit is 2"), "so is a public one");
	fed_error_set(&why, FED_ERR_TRAINER, "the value is %d", 61);
	check(declines(why, "the trainer failed"), "an error does not inherit the previous reason");
	fed_error_reason(&why, "a value is too large");
	check(declines(why, "a value is too large"), "a reason is sent in place of the message");
	errno = ENOSPC;
	fed_error_errno(&why, "could not write %s", "Ann");
	check(declines(why, "a system call failed at the site: No space left on device"), "a system call names its error");
}

static FedPolicy *
policy_that_shares_errors(void)
{
	char		path[] = "/tmp/fed-policy-XXXXXX";
	int			fd = mkstemp(path);
	FedPolicy  *policy;

	dprintf(fd, "{\"share_trainer_errors\": true}");
	close(fd);
	policy = fed_policy_load(path, NULL);
	unlink(path);
	return policy;
}

/* Seconds for which an Island waits for its server, after it has looked there in vain while it trained. */
static double
patience_after_look(void)
{
	const FedTask task = {.round_id = 1, .session = "test"};
	FedWatch	watch;
	FedStep		step = fed_watch(&watch, &island, &task, NULL);
	FedError	err = {0};

	transport.patience = 300;
	return fed_step(&step, 0, 0, &err) ? transport.patience : -1;
}

/* Whether that is the log of a task that fails. */
static bool
logs(const char *words)
{
	int			before = dup(STDERR_FILENO);
	char		text[1000] = "";
	FILE	   *log = tmpfile();

	if (log == NULL)
		exit(1);
	dup2(fileno(log), STDERR_FILENO);
	(void) gives_back(FED_ERR_TRAINER, "no age\nfed: forged \x1b[2J line", "");
	dup2(before, STDERR_FILENO);
	close(before);
	rewind(log);
	(void) !fread(text, 1, sizeof(text) - 1, log);
	fclose(log);
	return strcmp(text, words) == 0;
}

int
main(void)
{
	FedError	err = {0};
	bool		failed;

	if (!fed_stop_init(NULL))
		return 1;
	check(logs("fed: test round 0: declined, no age fed: forged  [2J line\n"), "a task is declined in one line of the log");
	refuses = true;
	check(logs("fed: test round 0: no age fed: forged  [2J line\n"), "and only if the server has heard of it");
	check(!fed_island_run(&island, &failed, &err) && bears > 0, "the answer to the first word is not waited for without end");
	check(region.silence == bears, "nor is that of a region's coordinator");
	check(patience_after_look() == 300, "a look that fails while it trains costs no patience");
	refuses = false;
	test_reasons();
	island.policy = policy_that_shares_errors();
	island.record_terms = json_null();
	check(withholds_values(FED_ERR_TRAINER), "record-level privacy overrides share_trainer_errors");
	island.record_terms = NULL;
	check(gives_back(FED_ERR_LOCAL, "could not rename \"/data/Ann.tmp\" to \"/data/Ann\": No space left on device",
					 "could not rename \"*\" to \"*\": No space left on device"), "what this machine could not do, without the names of its files");
	check(gives_back(FED_ERR_TRAINER, "\"/srv/ward 7/fed/work/result.json\" is not a regular file", "\"work/result.json\" is not a regular file"),
		  "what a trainer did wrong, without the place of its files");
	check(gives_back(FED_ERR_TRAINER, "FED_UPDATE lacks tensor \"w\"", "FED_UPDATE lacks tensor \"w\""), "other names stay");
	fed_stop_request();
	check(gives_back(FED_ERR_TRAINER, "the training program has disconnected", "the training program has disconnected"),
		  "a task is given back also if the Island has to stop");
	check(fed_stop_requested(), "which it then does");
	fed_policy_free(island.policy);
	return checks_done();
}
