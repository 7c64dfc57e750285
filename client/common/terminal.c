/*
 * terminal.c
 *		Fits text to the width of a terminal.
 */
#include "common/terminal.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <unistr.h>
#include <uniwidth.h>

#include "common/text.h"

#define ELLIPSIS "…"
#define DEFAULT_WIDTH 80
#define MIN_WIDTH 20
#define HANGING_INDENT 2
#define USAGE_INDENT 11
#define DESCRIPTION_INDENT 24
/* A longer quotation is prose, unless it is a path. */
#define MAX_QUOTATION 60

int
fed_terminal_width(FILE *stream)
{
	struct winsize size;

	if (!isatty(fileno(stream)))
		return 0;
	return ioctl(fileno(stream), TIOCGWINSZ, &size) == 0 && size.ws_col >= MIN_WIDTH ? size.ws_col : DEFAULT_WIDTH;
}

int
fed_text_width(const char *text)
{
	return u8_strwidth((const uint8_t *) text, "UTF-8");
}

/* Returns the length in bytes of the longest prefix that fits. */
static size_t
prefix_length(const char *text, int width)
{
	size_t		length = 0;
	ucs4_t		character;
	int			bytes;

	while ((bytes = u8_strmbtouc(&character, (const uint8_t *) text + length)) > 0 &&
		   (width -= uc_width(character, "UTF-8")) >= 0)
		length += (size_t) bytes;
	return length;
}

static bool
is_in_number(char c)
{
	return c != '\0' && strchr("0123456789.", c) != NULL;
}

void
fed_text_shorten(char *text, int width)
{
	size_t		length;

	if (fed_text_width(text) <= width)
		return;
	length = prefix_length(text, width - 1);
	/* The ellipsis has more bytes than columns. */
	while (length > 0 && length + strlen(ELLIPSIS) > strlen(text))
		length = prefix_length(text, --width - 1);
	/* "0.9…" would misstate 0.972. */
	while (length > 0 && is_in_number(text[length]) && is_in_number(text[length - 1]))
		length--;
	strcpy(text + length, strlen(text) >= strlen(ELLIPSIS) ? ELLIPSIS : "");
}

static bool
starts_with_any(const char *text, const char *const *prefixes)
{
	for (; *prefixes != NULL; prefixes++)
	{
		if (strncmp(text, *prefixes, strlen(*prefixes)) == 0)
			return true;
	}
	return false;
}

static const char *
word_end(const char *text)
{
	return text + strcspn(text, " ");
}

/* Returns the end of the argument that follows the word before end, or end if the command stops there. */
static const char *
argument_end(const char *end)
{
	static const char *const connectives[] = {
		"and ", "or ", "to ", "in ", "on ", "of ", "for ", "with ", "if ", "is ", "the ", "that ", NULL
	};
	const char *next = end + 1;
	const char *closing;

	if (*end == '\0' || (strchr(",.;:)", end[-1]) != NULL && end[-2] != ' '))
		return end;
	if (*next == '\0' || strchr(" [(#", *next) != NULL || starts_with_any(next, connectives))
		return end;
	while ((*next == '\'' || *next == '"') && (closing = strchr(next + 1, *next)) != NULL)
		next = closing + 1;
	return word_end(next);
}

/* A command ends with its clause, or before an English word that continues the sentence. */
static const char *
command_end(const char *end)
{
	for (const char *next; (next = argument_end(end)) != end;)
		end = next;
	return end;
}

/* Returns the end of a run of options, each with its value. */
static const char *
options_end(const char *text)
{
	for (const char *end = word_end(text);; end = word_end(end + 1))
	{
		if (strncmp(end, " --", 3) != 0)
			end = argument_end(end);
		if (strncmp(end, " --", 3) != 0 || strchr(",.;:)", end[-1]) != NULL)
			return end;
	}
}

static const char *
statement_end(const char *text)
{
	const char *end = word_end(text);

	while (*end != '\0' && end[-1] != '.' && end[-1] != ';')
		end = word_end(end + 1);
	return end;
}

/* Returns the end of the word, command or quotation at text. python/federated/_util/terminal.py has the same rules. */
static const char *
unbreakable_end(const char *text)
{
	static const char *const statements[] = {"SELECT ", "ALTER ", "GRANT ", NULL};
	static const char *const programs[] = {
		"fed ", "pip ", "ollama ", "systemctl ", "loginctl ", "apt-get ", "chmod ", "cd ", NULL
	};
	const char *start = text + (*text == '(');
	const char *end = word_end(text);
	const char *closing = *start == '"' ? strchr(start + 1, '"') : NULL;
	bool		has_short_option = end - text > 1 && strncmp(end, " -", 2) == 0 && isalpha((unsigned char) end[2]);

	if (starts_with_any(start, statements))
		return statement_end(start);
	if (closing != NULL && (start[1] == '/' || closing - start <= MAX_QUOTATION + 1))
		return word_end(closing);
	if (starts_with_any(start, programs) || has_short_option)
		return command_end(end);
	return strncmp(start, "--", 2) == 0 ? options_end(start) : end;
}

/* Returns the length in bytes of the words that fit, or of the first one. */
static size_t
line_length(const char *text, int width)
{
	const char *limit = text + prefix_length(text, width);
	const char *end = text;

	if (*limit == '\0')
		return strlen(text);
	for (;;)
	{
		const char *next = unbreakable_end(end + strspn(end, " "));

		if (next > limit)
			return (size_t) ((end == text ? next : end) - text);
		end = next;
	}
}

/* Prints no final line feed, and returns the number of lines. */
static int
put_wrapped(FILE *stream, const char *text, int start, int indent, int width)
{
	for (int lines = 1;; lines++, start = indent)
	{
		size_t		length = width == 0 ? strlen(text) : line_length(text, width - start);
		const char *rest = text + length + strspn(text + length, " ");

		if (*rest == '\0')
		{
			fputs(text, stream);
			return lines;
		}
		fprintf(stream, "%.*s\n%*s", (int) length, text, indent, "");
		text = rest;
	}
}

int
fed_print_wrapped(FILE *stream, const char *text, int start, int indent, int width)
{
	int			lines = put_wrapped(stream, text, start, indent, width);

	fputc('\n', stream);
	return lines;
}

void
fed_print_lines(FILE *stream, const char *text, int indent)
{
	char	   *copy = strdup(text);
	char	   *rest = copy;
	char	   *line;

	while (copy != NULL && (line = strtok_r(rest, "\n", &rest)) != NULL)
	{
		fed_text_clean(line);
		fed_print_wrapped(stream, line, 0, indent, fed_terminal_width(stream));
	}
	free(copy);
}

/* Overwrites the line feeds of text. indent_of() says where the continuation of a line begins. */
static void
put_lines(FILE *stream, char *text, int (*indent_of) (const char *line))
{
	int			width = fed_terminal_width(stream);

	for (char *line; (line = strsep(&text, "\n")) != NULL;)
	{
		put_wrapped(stream, line, 0, indent_of(line), width);
		if (text != NULL)
			fputc('\n', stream);
	}
}

static int
message_indent(const char *line)
{
	return (int) strspn(line, " ") + HANGING_INDENT;
}

void
fed_print_message(FILE *stream, const char *format,...)
{
	va_list		args;
	char	   *text;

	va_start(args, format);
	/* A single write keeps the message whole in a log that several processes share. */
	if (fed_terminal_width(stream) == 0)
		vfprintf(stream, format, args);
	else if (vasprintf(&text, format, args) >= 0)
	{
		put_lines(stream, text, message_indent);
		free(text);
	}
	va_end(args);
}

static int
help_indent(const char *line)
{
	size_t		margin = strspn(line, " ");

	if (strncmp(line, "usage: ", 7) == 0 || margin == 7)
		return USAGE_INDENT;
	if (strncmp(line, "  --", 4) == 0 || strstr(line + margin, "  ") != NULL)
		return DESCRIPTION_INDENT;
	return (int) margin;
}

/* Joins the lines of each option's description, which are broken for a wider screen. */
static void
join_descriptions(char *text)
{
	for (char *end = strchr(text, '\n'); end != NULL; end = strchr(end + 1, '\n'))
	{
		const char *line = memrchr(text, '\n', (size_t) (end - text));
		const char *gap = line == NULL ? NULL : line + DESCRIPTION_INDENT;

		/* The description of a long option begins on the next line. */
		if (strspn(end + 1, " ") == DESCRIPTION_INDENT && gap != NULL && gap < end && *gap == ' ')
			memmove(end, end + DESCRIPTION_INDENT, strlen(end + DESCRIPTION_INDENT) + 1);
	}
}

void
fed_print_help(FILE *stream, const char *text)
{
	char	   *copy = fed_terminal_width(stream) == 0 ? NULL : strdup(text);

	if (copy == NULL)
	{
		fputs(text, stream);
		return;
	}
	join_descriptions(copy);
	put_lines(stream, copy, help_indent);
	free(copy);
}
