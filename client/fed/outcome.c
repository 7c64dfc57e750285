/*
 * outcome.c
 *		Prints how a session has ended: its reason, its result with the coordinator's verdict, and the next commands.
 */
#include "outcome.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/json.h"
#include "common/terminal.h"
#include "common/text.h"
#include "score.h"

static void __attribute__((format(printf, 3, 4)))
print_paragraph(FILE *stream, int indent, const char *format,...)
{
	va_list		args;
	char	   *text;

	va_start(args, format);
	if (vasprintf(&text, format, args) >= 0)
	{
		fed_text_clean(text);
		fed_print_wrapped(stream, text, 0, indent, fed_terminal_width(stream));
		free(text);
	}
	va_end(args);
}

/* The verdict's caveat replaces the part of the reason that explains the decision, which could contradict it. */
static void
print_other_reasons(const FedSession *session)
{
	const json_t *decision = json_object_get(json_object_get(session->document, "outcome"), "code");
	json_t	   *reason;
	size_t		i;

	json_array_foreach(json_object_get(session->document, "reason_details"), i, reason)
	{
		if (!json_equal(json_object_get(reason, "code"), decision) && fed_json_text(reason, "text") != NULL)
			print_paragraph(stdout, 2, "%s: %s", session->status, fed_json_text(reason, "text"));
	}
}

/* Joins the parts as the coordinator does for "reason", but advises commands where that text advises SQL. */
static void
print_whole_reason(const FedSession *session)
{
	char	   *text = NULL;
	size_t		length;
	FILE	   *joined = open_memstream(&text, &length);
	bool		has_command = false;
	json_t	   *part;
	size_t		i;

	if (joined == NULL)
		return;
	json_array_foreach(json_object_get(session->document, "reason_details"), i, part)
	{
		const char *command = fed_json_text(part, "fed_hint");
		const char *hint = command != NULL ? command : fed_json_text(part, "hint");

		if (fed_json_text(part, "text") == NULL)
			continue;
		fprintf(joined, "%s%s", ftell(joined) == 0 ? "" : "; ", fed_json_text(part, "text"));
		if (hint != NULL)
			fprintf(joined, ". %s", hint);
		has_command |= command != NULL;
	}
	/* Without a command, "reason" is preferred: only that tells an Island why it has dropped out. */
	if (fclose(joined) == 0)
		print_paragraph(stdout, 2, "%s: %s", session->status,
						has_command ? text : fed_json_text(session->document, "reason"));
	free(text);
}

static void
print_version(FILE *stream, const json_t *document)
{
	const json_t *became_current = json_object_get(json_object_get(document, "outcome"), "became_current");
	int64_t		version;

	if (fed_json_int(document, "result_version", &version))
		print_paragraph(stream, 2, "published: version %" PRId64 "%s", version,
						json_is_true(became_current) ? ", which became the current version" : "");
}

/* A retraining is usually judged by its loss, which alone does not tell a reader how good the model is. */
static const char *
other_tracked_figure(const json_t *judgement)
{
	const json_t *figure = json_object_get(judgement, "figure");
	const json_t *tracked = json_object_get(judgement, "tracked");

	if (json_equal(json_object_get(figure, "metric"), json_object_get(tracked, "metric")))
		return NULL;
	return fed_json_text(tracked, "text");
}

static void
print_verdict(FILE *stream, const json_t *judgement, bool with_details)
{
	const char *headline = fed_json_text(judgement, "headline");
	const char *figure = fed_json_text(json_object_get(judgement, "figure"), "text");
	const char *interval = fed_json_text(json_object_get(judgement, "interval"), "text");
	const char *test = fed_json_text(json_object_get(judgement, "creator_test"), "text");
	const char *caveat = fed_json_text(json_object_get(judgement, "caveat"), "text");
	const char *tracked = other_tracked_figure(judgement);
	const json_t *details = json_object_get(judgement, "details");
	bool		test_leads = fed_json_text(judgement, "test_verdict") != NULL;

	if (headline == NULL)
		return;
	fputc('\n', stream);
	print_paragraph(stream, 0, "%s.", headline);
	if (test != NULL && test_leads)
		print_paragraph(stream, 0, "%s.", test);
	if (tracked != NULL)
		print_paragraph(stream, 0, "%s.", tracked);
	if (figure != NULL)
		print_paragraph(stream, 0, "%s.", figure);
	if (interval != NULL)
		print_paragraph(stream, 0, "%s.", interval);
	if (caveat != NULL)
		print_paragraph(stream, 0, "%s", caveat);
	if (test != NULL && !test_leads)
		print_paragraph(stream, 0, "%s.", test);
	fed_print_score(stream, json_object_get(judgement, "score"));
	if (!with_details || json_array_size(details) == 0)
		return;
	fputs("\nDetails:\n", stream);
	for (size_t i = 0; i < json_array_size(details); i++)
	{
		if (json_is_string(json_array_get(details, i)))
			print_paragraph(stream, 2, "- %s", json_string_value(json_array_get(details, i)));
	}
}

/* A command is never wrapped or cut, so that it can be copied. */
static void
print_command(FILE *stream, const char *command)
{
	char	   *line = strdup(command);

	if (line == NULL)
		return;
	fed_text_clean(line);
	fprintf(stream, "  %s\n", line);
	free(line);
}

static void
print_ending(FILE *stream, const json_t *ending)
{
	json_t	   *step;
	size_t		i;

	if (fed_json_text(ending, "text") == NULL)
		return;
	fputc('\n', stream);
	print_paragraph(stream, 0, "%s.", fed_json_text(ending, "text"));
	json_array_foreach(json_object_get(ending, "next_steps"), i, step)
	{
		if (fed_json_text(step, "text") == NULL || fed_json_text(step, "command") == NULL)
			continue;
		print_paragraph(stream, 0, "%s:", fed_json_text(step, "text"));
		print_command(stream, fed_json_text(step, "command"));
	}
}

/* Once a session has ended, its ending names its parts. */
static void
print_earlier_part(const json_t *document)
{
	const char *earlier = fed_json_text(document, "continues");

	if (earlier != NULL && fed_json_text(json_object_get(document, "ending"), "text") == NULL)
		print_paragraph(stdout, 2, "continues: session %s", earlier);
}

void
fed_print_outcome(const FedSession *session, bool with_details)
{
	bool		is_terminal = fed_terminal_width(stdout) > 0;
	FILE	   *stream = is_terminal ? stdout : stderr;
	const char *settings = fed_json_text(json_object_get(session->document, "settings_note"), "text");

	print_earlier_part(session->document);
	if (is_terminal && session->judgement != NULL)
		print_other_reasons(session);
	else if (session->reason[0] != '\0')
		print_whole_reason(session);
	if (session->privacy_said != NULL)
		fed_print_lines(stdout, session->privacy_said, 0);
	fflush(stdout);
	if (with_details && settings != NULL)
		print_paragraph(stream, 2, "Settings: %s", settings);
	print_version(stream, session->document);
	print_verdict(stream, session->judgement, with_details);
	print_ending(stream, json_object_get(session->document, "ending"));
}
