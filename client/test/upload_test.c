/*
 * upload_test.c
 *		Uploads to a server that has some slices already, loses them, or rejects them.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "check.h"
#include "round/upload.h"
#include "server/sqlstate.h"

#define BEGUN(present)	 "{\"status\": \"uploading\", \"update_id\": 7, \"present\": " present "}"
#define STORED			 "{\"status\": \"stored\"}"
#define ACCEPTED		 "{\"status\": \"accepted\"}"
#define REJECTED(reason) "{\"status\": \"rejected\", \"reason\": \"" reason "\"}"

static const char *const *script;	/* the next answers: a document, or the SQLSTATE of an error */
static char calls[200];			/* b: begin, c: commit, a digit: the answer to that slice, a capital: slice 0, 1 … is sent ahead, x: those are dropped */
static bool pipelined;

static bool
answer(char call, char **document, FedError *err)
{
	const char *next = *script == NULL ? "22023" : *script++;

	strncat(calls, &call, 1);
	if (next[0] != '{')
		return fed_server_error(err, FED_ERR_SERVER, next, "refused", NULL, NULL);
	*document = strdup(next);
	return true;
}

static bool
named_call(FedTransport *t, const FedNamedCall *call, char **document, FedError *err)
{
	(void) t;
	return answer(call->function[0], document, err);
}

static bool
put_slice(FedTransport *t, const FedOutgoing *slice, char **document, FedError *err)
{
	(void) t;
	return answer((char) ('0' + slice->slice), document, err);
}

static bool
send_slice(FedTransport *t, const FedOutgoing *slice, FedError *err)
{
	(void) t, (void) err;
	strncat(calls, &(char) {(char) ('A' + slice->slice)}, 1);
	return true;
}

static void
drop_slices(FedTransport *t)
{
	(void) t;
	strcat(calls, "x");
}

static bool
is_connected(FedTransport *t)
{
	(void) t;
	return true;
}

/* Whether an update of two slices takes these calls and ends so: "accepted", the reason of a rejection, or a SQLSTATE. */
static bool
upload(const char *const *answers, const char *expected_calls, const char *outcome)
{
	const FedTransportOps ops = {.is_connected = is_connected, .named_call = named_call, .put_slice = put_slice,
	.send_slice = pipelined ? send_slice : NULL, .slice_answer = put_slice, .drop_slices = drop_slices};
	static uint8_t delta[FED_SLICE_BYTES + 4];
	static uint8_t hashes[2 * FED_SHA256_BYTES];
	static char metrics[] = "{}";
	FedTransport t = {.ops = &ops};
	FedSpool	spool = {.round_id = 1, .metrics = metrics, .delta = {.data = delta, .len = sizeof(delta)}, .hashes = hashes};
	FedError	err = {0};
	FedReply	reply;
	const char *got;

	script = answers;
	calls[0] = '\0';
	got = !fed_upload_update(&t, &spool, NULL, &reply, &err) ? err.sqlstate : reply.status == FED_REPLY_ACCEPTED ? "accepted" : reply.reason;
	if (strcmp(calls, expected_calls) == 0 && strcmp(got, outcome) == 0)
		return true;
	printf("# calls %s, outcome %s\n", calls, got);
	return false;
}

#define ANSWERS(...) ((const char *const[]) {__VA_ARGS__, NULL})

int
main(void)
{
	check(upload(ANSWERS(BEGUN("[0]"), STORED, ACCEPTED), "b1c", "accepted"), "a slice that the server has is not sent again");
	check(upload(ANSWERS(ACCEPTED), "b", "accepted"), "nor is an update whose acknowledgement was lost");
	check(upload(ANSWERS(BEGUN("[]"), STORED, "P0002", BEGUN("[]"), STORED, STORED, ACCEPTED), "b01b01c", "accepted"),
		  "an update that a failover has lost is begun again");
	check(upload(ANSWERS(BEGUN("[]"), STORED, STORED, REJECTED("incomplete"), BEGUN("[1]"), STORED, ACCEPTED), "b01cb0c", "accepted"),
		  "a slice that is missing at the commit is sent again");
	check(upload(ANSWERS(BEGUN("[]"), REJECTED("stale_round"), BEGUN("[]"), STORED, STORED, ACCEPTED), "b0b01c", "accepted"),
		  "so are slices that a crash has emptied");
	check(upload(ANSWERS(BEGUN("[]"), REJECTED("stale_round"), REJECTED("stale_round")), "b0b", "stale_round"), "unless the round is over");
	check(upload(ANSWERS(BEGUN("[]"), REJECTED("non_finite")), "b0", "non_finite"), "a slice with a bad value ends the upload");
	check(upload(ANSWERS(BEGUN("[]"), "22004"), "b0", "22004"), "so does any other error");
	check(upload(ANSWERS("P0002"), "b", "P0002"), "a round that the server does not know is not tried again");
	check(upload(ANSWERS(BEGUN("[]"), "P0002", BEGUN("[]"), "P0002", BEGUN("[]"), "P0002", BEGUN("[]")), "b0b0b0", "P0002"),
		  "a server that keeps losing the update gets three attempts");

	pipelined = true;
	check(upload(ANSWERS(BEGUN("[]"), STORED, STORED, ACCEPTED), "bAB01c", "accepted"), "a pipeline is emptied before the commit");
	check(upload(ANSWERS(BEGUN("[]"), STORED, "40P01", STORED, ACCEPTED), "bAB01x1c", "accepted"),
		  "after an error in it, only the unanswered slices are sent again");
	check(upload(ANSWERS(BEGUN("[]"), "22004", "22004"), "bAB0x0x", "22004"), "an error that repeats ends the upload");
	check(upload(ANSWERS(BEGUN("[]"), REJECTED("non_finite"), STORED), "bAB0x", "non_finite"), "a later answer does not hide a rejection");
	return checks_done();
}
