/*
 * score.c
 *		Prints the sites' score of a version. The coordinator words all of it.
 */
#include "score.h"

#include "common/json.h"
#include "common/terminal.h"
#include "common/text.h"

#define MAX_COLUMNS 6
#define MAX_CELL_WIDTH 26
#define CELL_BYTES 256
#define GAP 2

/* Line 0 is the header. A path comes from a site, so every cell is cleaned. */
static void
read_cell(const json_t *table, size_t line, size_t column, char cell[CELL_BYTES])
{
	const json_t *cells = line == 0 ? json_object_get(table, "header") :
		json_array_get(json_object_get(table, "rows"), line - 1);
	const char *text = json_string_value(json_array_get(cells, column));

	snprintf(cell, CELL_BYTES, "%s", text == NULL ? "" : text);
	fed_text_clean(cell);
	if (column == 0)
		fed_text_shorten(cell, MAX_CELL_WIDTH);
}

static int
column_width(const json_t *table, size_t lines, size_t column)
{
	char		cell[CELL_BYTES];
	int			width = 0;

	for (size_t line = 0; line < lines; line++)
	{
		read_cell(table, line, column, cell);
		if (fed_text_width(cell) > width)
			width = fed_text_width(cell);
	}
	return width;
}

/* Prints the first column, which names the rows, and the columns from first to before end. */
static void
print_columns(FILE *stream, const json_t *table, size_t lines, const int *widths, size_t first, size_t end)
{
	char		cell[CELL_BYTES];

	for (size_t line = 0; line < lines; line++)
	{
		size_t		previous = 0;

		read_cell(table, line, 0, cell);
		fprintf(stream, "%*s%s", GAP, "", cell);
		for (size_t column = first; column < end; previous = column++)
		{
			int			padding = widths[previous] - fed_text_width(cell) + GAP;

			read_cell(table, line, column, cell);
			fprintf(stream, "%*s%s", padding, "", cell);
		}
		fputc('\n', stream);
	}
}

/* A narrow terminal gets the table in parts, each with as many columns as fit. */
static void
print_table(FILE *stream, const json_t *table)
{
	size_t		lines = 1 + json_array_size(json_object_get(table, "rows"));
	size_t		columns = json_array_size(json_object_get(table, "header"));
	int			room = fed_terminal_width(stream);
	int			widths[MAX_COLUMNS];
	size_t		end;

	if (columns > MAX_COLUMNS)
		columns = MAX_COLUMNS;
	for (size_t column = 0; column < columns; column++)
		widths[column] = column_width(table, lines, column);
	for (size_t first = 1; first < columns; first = end)
	{
		int			used = GAP + widths[0] + GAP + widths[first];

		for (end = first + 1; end < columns && (room == 0 || used + GAP + widths[end] <= room); end++)
			used += GAP + widths[end];
		print_columns(stream, table, lines, widths, first, end);
	}
}

void
fed_print_score(FILE *stream, const json_t *score)
{
	const char *note = fed_json_text(score, "note");
	json_t	   *table;
	size_t		i;

	if (note == NULL)
		return;
	fputc('\n', stream);
	json_array_foreach(json_object_get(score, "tables"), i, table)
	{
		if (fed_json_text(table, "title") != NULL)
			fed_print_lines(stream, fed_json_text(table, "title"), 0);
		print_table(stream, table);
	}
	fed_print_lines(stream, note, 0);
}
