/*
 * terminal.h
 *		Fits text to the width of a terminal.
 */
#ifndef FED_COMMON_TERMINAL_H
#define FED_COMMON_TERMINAL_H

#include <stdio.h>

/* Returns the number of columns of a terminal, or 0 if the stream is a pipe or a file. */
extern int	fed_terminal_width(FILE *stream);

/* Returns the number of columns that UTF-8 text takes. */
extern int	fed_text_width(const char *text);

/* Shortens text in place to at most width columns. It then ends with an ellipsis, and never inside a number. */
extern void fed_text_shorten(char *text, int width);

/*
 * Prints text and a line feed, from the column start on. It breaks lines between words, and indents the
 * following lines. A command, path or URL stays whole, even if it is wider than the line. With a width of 0 it
 * prints a single line. Returns the number of lines.
 */
extern int	fed_print_wrapped(FILE *stream, const char *text, int start, int indent, int width);

/* Prints each line of untrusted text, wrapped to the width of the stream. */
extern void fed_print_lines(FILE *stream, const char *text, int indent);

/* Like fprintf(), but wraps each line on a terminal. All messages go through this. */
extern void fed_print_message(FILE *stream, const char *format,...) __attribute__((format(printf, 2, 3)));

/* Prints a help text. On a terminal it refills the paragraphs and the descriptions of the options. */
extern void fed_print_help(FILE *stream, const char *text);

#endif							/* FED_COMMON_TERMINAL_H */
