/*
 * log.c
 *		What the user is told: text on stderr, or JSON lines on stdout.
 */
#include "common/log.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/json.h"
#include "common/terminal.h"
#include "common/text.h"

#define FED_MESSAGE_LEN 1400

static bool with_timestamps = false;
static bool with_json = false;
static const char *scope = NULL;

void
fed_log_configure(bool timestamps, bool json)
{
	with_timestamps = timestamps;
	with_json = json;
}

void
fed_log_scope(const char *host_id)
{
	scope = host_id;
}

void
fed_timestamp(char out[FED_TIMESTAMP_LEN])
{
	struct timespec now;
	struct tm	utc;
	char		seconds[24];

	clock_gettime(CLOCK_REALTIME, &now);
	gmtime_r(&now.tv_sec, &utc);
	strftime(seconds, sizeof(seconds), "%Y-%m-%dT%H:%M:%S", &utc);
	snprintf(out, FED_TIMESTAMP_LEN, "%s.%03dZ", seconds,
			 (int) (now.tv_nsec / 1000000));
}

static void
print_json(const char *time, const char *level, const char *event,
		   const char *message, json_t *fields)
{
	json_t	   *line = json_pack("{s:s, s:s, s:s, s:o}", "time", time,
								 "level", level, "event", event,
								 "message", fed_json_message(message));
	char	   *text;

	if (line != NULL && scope != NULL)
		json_object_set_new(line, "host_id", json_string(scope));
	if (line != NULL && fields != NULL)
		json_object_update_missing(line, fields);
	text = line == NULL ? NULL : json_dumps(line, JSON_COMPACT);
	if (text != NULL)
		fprintf(stdout, "%s\n", text);
	fflush(stdout);
	free(text);
	json_decref(line);
}

static void
print(const char *level, const char *event, json_t *fields, const char *message)
{
	char		time[FED_TIMESTAMP_LEN];

	fed_timestamp(time);
	if (with_timestamps)
		fed_print_message(stderr, "%s fed: %s\n", time, message);
	else
		fed_print_message(stderr, "fed: %s\n", message);
	if (with_json)
		print_json(time, level, event, message, fields);
}

/* A line has names and texts of others, which must not make another one. */
static void
say(const char *level, const char *event, json_t *fields,
	const char *format, va_list args)
{
	char		message[FED_MESSAGE_LEN];
	size_t		used = scope == NULL ? 0 : (size_t) snprintf(message, sizeof(message), "%.200s: ", scope);

	vsnprintf(message + used, sizeof(message) - used, format, args);
	fed_text_clean(message);
	print(level, event, fields, message);
}

void
fed_log_info(const char *format,...)
{
	va_list		args;

	va_start(args, format);
	say("info", "message", NULL, format, args);
	va_end(args);
}

void
fed_log_warning(const char *format,...)
{
	va_list		args;

	va_start(args, format);
	say("warning", "message", NULL, format, args);
	va_end(args);
}

void
fed_log_warning_with(json_t *fields, const char *format,...)
{
	va_list		args;

	va_start(args, format);
	say("warning", "message", fields, format, args);
	va_end(args);
	json_decref(fields);
}

void
fed_log_error(const char *context, const FedError *err)
{
	char		lines[FED_MESSAGE_LEN];
	char		hint[sizeof(err->hint)];
	size_t		length;

	snprintf(lines, sizeof(lines) - sizeof(hint) - 20, "%s%s%s", context == NULL ? "" : context,
			 context == NULL ? "" : ": ", err->message);
	fed_text_clean(lines);
	memcpy(hint, err->hint, sizeof(hint));
	fed_text_clean(hint);
	length = strlen(lines);
	if (hint[0] != '\0')
		snprintf(lines + length, sizeof(lines) - length, "\n     hint: %s", hint);
	print("error", "message", NULL, lines);
}

void
fed_log_event(const char *event, json_t *fields, const char *format,...)
{
	va_list		args;

	va_start(args, format);
	say("info", event, fields, format, args);
	va_end(args);
	json_decref(fields);
}
