/*
 * warnings.c
 *		Passes the messages in a response on to a transport's listener, in the form that psql shows.
 */
#include "server/http/warnings.h"

#include <stdio.h>
#include <string.h>

#include "common/text.h"

#define MAX_LINE 2000

/* Writes at most MAX_LINE bytes, and returns the end of the text. */
static char *
put_line(char *out, const char *title, const char *text)
{
	if (text == NULL)
		return out;
	snprintf(out, MAX_LINE - 1, "%s:  %s", title, text);
	fed_text_clean(out);
	out += strlen(out);
	*out++ = '\n';
	*out = '\0';
	return out;
}

static void
report(const FedTransport *t, const char *severity, const char *message, const char *detail, const char *hint)
{
	char		text[3 * MAX_LINE];
	char	   *end;

	if (t->heard == NULL || message == NULL)
		return;
	end = put_line(text, severity, message);
	end = put_line(end, "DETAIL", detail);
	put_line(end, "HINT", hint);
	t->heard(text);
}

void
fed_http_report_warnings(const FedTransport *t, const char *document)
{
	json_t	   *object;
	const json_t *warnings;

	/* Most responses have none, and need not be parsed twice. */
	if (t->heard == NULL || strstr(document, "\"warnings\"") == NULL)
		return;
	object = json_loads(document, JSON_DECODE_INT_AS_REAL, NULL);
	warnings = json_object_get(object, "warnings");
	for (size_t i = 0; i < json_array_size(warnings); i++)
	{
		const json_t *w = json_array_get(warnings, i);

		report(t, "WARNING", fed_json_text(w, "message"), fed_json_text(w, "details"), fed_json_text(w, "hint"));
	}
	json_decref(object);
}

static bool
contains(const char *text, const char *part)
{
	return text != NULL && part != NULL && strstr(text, part) != NULL;
}

static bool
is_in_warnings(const json_t *warnings, const char *notice)
{
	for (size_t i = 0; i < json_array_size(warnings); i++)
	{
		const json_t *w = json_array_get(warnings, i);

		if (contains(fed_json_text(w, "message"), notice) || contains(fed_json_text(w, "details"), notice))
			return true;
	}
	return false;
}

void
fed_http_report_notices(const FedTransport *t, const json_t *session)
{
	const json_t *notices = json_object_get(session, "notices");
	const json_t *details = json_object_get(session, "notice_details");

	for (size_t i = 0; i < json_array_size(notices); i++)
		if (!is_in_warnings(json_object_get(session, "warnings"), fed_json_text(json_array_get(details, i), "text")))
			report(t, "NOTICE", json_string_value(json_array_get(notices, i)), NULL, NULL);
	report(t, "INFO", fed_json_text(json_object_get(session, "settings_note"), "text"), NULL, NULL);
	report(t, "INFO", fed_json_text(json_object_get(session, "expected_duration"), "text"), NULL, NULL);
}
