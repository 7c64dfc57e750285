/*
 * cmd_gate.c
 *		fed island gate: gives the Python package the same gate that an Island uses.
 */
#include <stdio.h>
#include <stdlib.h>

#include "commands.h"
#include "common/json.h"
#include "options.h"
#include "round/gate.h"

static const char usage[] =
"usage: fed island gate\n"
"  Shows what a policy lets an Island send. Reads one JSON object from each line\n"
"  of standard input, with the optional keys policy, task, message and journal.\n"
"  Prints what is left of the message, or else the table of all contents.\n"
"  With \"keys\": {\"metrics\": [\"auc\"]}, the table says which of these may leave.\n"
"  With \"conditions\": true, the message also gets the conditions that the policy states.\n";

/* Appends to released those of a content's keys that may leave, and returns the mildest action among them. */
static FedAction
preview_keys(const FedGate *gate, const FedDisclosure *content, const json_t *keys, json_t *released)
{
	FedAction	mildest = FED_DECLINE;
	FedDisclosure single = *content;
	size_t		i;
	json_t	   *key;

	json_array_foreach(keys, i, key)
	{
		json_t	   *path = json_is_string(key) ? json_sprintf("part.%s", json_string_value(key)) : NULL;
		FedAction	action;

		single.fields[0] = json_string_value(path);
		single.fields[1] = NULL;
		action = fed_gate_preview(gate, &single);
		if (action < FED_OMIT)
			json_array_append(released, key);
		mildest = action < mildest ? action : mildest;
		json_decref(path);
	}
	return mildest;
}

static json_t *
table(const FedGate *gate, const json_t *keys)
{
	static const char *const actions[] = {"allow", "mask", "omit", "decline"};
	json_t	   *rows = json_array();

	for (const FedDisclosure *content = fed_disclosures; content->name != NULL; content++)
	{
		const json_t *given = json_object_get(keys, content->name);
		json_t	   *released = json_array();
		FedAction	action = json_array_size(given) > 0 ?
			preview_keys(gate, content, given, released) : fed_gate_preview(gate, content);

		json_array_append_new(rows, json_pack("{s:s, s:s, s:s, s:s?, s:s?, s:s, s:b, s:[s*, s*], s:o}",
											  "name", content->name, "when", content->when, "label", content->label,
											  "note", content->note, "share", content->share, "action", actions[action],
											  "is_total", content->is_total,
											  "includes", content->includes[0], content->includes[1],
											  "keys", released));
	}
	return json_pack("{s:o}", "contents", rows);
}

static json_t *
reply_to(const json_t *request, const FedPolicy *policy, FedError *err)
{
	const FedJournal journal = {.path = fed_json_text(request, "journal"), .stream = -1};
	const json_t *task = json_object_get(request, "task");
	const FedGate gate = {policy, json_object_get(task, "record_privacy") != NULL,
	journal.path == NULL ? NULL : &journal, task};
	json_t	   *message = json_object_get(request, "message");

	if (message == NULL)
		return table(&gate, json_object_get(request, "keys"));
	if (!json_is_object(message))
	{
		fed_error_set(err, FED_ERR_USAGE, "\"message\" must be a JSON object");
		return NULL;
	}
	if (json_is_true(json_object_get(request, "conditions")))
		json_object_set_new(message, "conditions", fed_policy_conditions(policy));
	if (fed_gate_release(&gate, message, err))
		return json_pack("{s:O}", "message", message);
	return err->kind == FED_ERR_POLICY ? json_pack("{s:s}", "declined", err->message) : NULL;
}

static bool
answer(const char *line, FedError *err)
{
	json_t	   *request = fed_json_parse(line, "the request", FED_ERR_USAGE, err);
	json_t	   *rules = json_object_get(request, "policy");
	FedPolicy  *policy = rules == NULL ? NULL : fed_policy_of(rules, err);
	json_t	   *reply = request != NULL && (rules == NULL || policy != NULL) ? reply_to(request, policy, err) : NULL;
	bool		ok = reply != NULL && ((json_dumpf(reply, stdout, JSON_ENSURE_ASCII) == 0 && putchar('\n') != EOF) ||
									   fed_error_errno(err, "could not write the reply"));

	json_decref(reply);
	fed_policy_free(policy);
	json_decref(request);
	return ok;
}

int
fed_cmd_island_gate(int argc, char **argv)
{
	FedCommon	common = {0};
	FedError	err = {0};
	char	   *line = NULL;
	size_t		room = 0;
	bool		ok = true;

	fed_options_parse(argc, argv, usage, fed_no_options, &common, NULL, 0);
	while (ok && getline(&line, &room, stdin) > 0)
		ok = answer(line, &err);
	free(line);
	return ok ? FED_EXIT_OK : fed_fail(NULL, &err);
}
