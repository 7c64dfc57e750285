/*
 * terminal.c
 *		Fits text to the width of a terminal.
 */
#include "terminal.h"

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

/* Returns the length in bytes of the words that fit. A word that is wider than the line is split. */
static size_t
line_length(const char *text, int width)
{
	size_t		fitting = prefix_length(text, width);
	size_t		length = fitting;

	while (length > 0 && text[length] != ' ' && text[length] != '\0')
		length--;
	if (length > 0)
		return length;
	return fitting > 0 ? fitting : strlen(text);
}

int
fed_print_wrapped(FILE *stream, const char *text, int start, int indent, int width)
{
	for (int lines = 1;; lines++, start = indent)
	{
		size_t		length = width == 0 ? strlen(text) : line_length(text, width - start);

		fprintf(stream, "%.*s\n", (int) length, text);
		text += length + strspn(text + length, " ");
		if (*text == '\0')
			return lines;
		fprintf(stream, "%*s", indent, "");
	}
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
