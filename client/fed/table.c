/*
 * table.c
 *		Prints JSON rows as a table that fits a terminal.
 */
#include "table.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/terminal.h"
#include "common/text.h"

#define GAP 2

/* Columns are dropped before a name gets narrower than this. */
#define READABLE_WIDTH 16
#define MIN_WIDTH 6

typedef struct Layout
{
	const FedColumn *columns;
	int			count;
	int			widths[FED_MAX_COLUMNS];	/* 0: not shown */
	bool		is_full[FED_MAX_COLUMNS];	/* it has room for the long form of its cells */
} Layout;

bool
fed_format_cell(const json_t *row, const FedColumn *column, bool is_brief, char *out)
{
	out[0] = '\0';
	column->format(row, column->key, is_brief, out);
	fed_text_clean(out);
	if (out[0] != '\0')
		return true;
	strcpy(out, "-");
	return false;
}

static int
measure_column(const json_t *rows, const FedColumn *column, bool is_brief)
{
	char		cell[FED_CELL_SIZE];
	int			width = (int) strlen(column->title);
	bool		is_shown = json_array_size(rows) == 0;

	for (size_t i = 0; i < json_array_size(rows); i++)
	{
		is_shown |= fed_format_cell(json_array_get(rows, i), column, is_brief, cell);
		width = MAX(width, fed_text_width(cell));
	}
	return is_shown ? width : 0;
}

static bool
is_flexible(const FedColumn *column)
{
	return column->fit == FED_COLUMN_SHORTEN || column->fit == FED_COLUMN_WRAP;
}

/* Returns the width of the table if no flexible column is wider than limit. */
static int
table_width(const Layout *layout, int limit)
{
	int			total = -GAP;

	for (int c = 0; c < layout->count; c++)
	{
		if (layout->widths[c] > 0)
			total += GAP + (is_flexible(&layout->columns[c]) ? MIN(layout->widths[c], limit) : layout->widths[c]);
	}
	return total;
}

static void
fit(Layout *layout, int width)
{
	int			limit = width;

	for (int c = layout->count - 1; c > 0 && table_width(layout, READABLE_WIDTH) > width; c--)
	{
		if (layout->columns[c].fit == FED_COLUMN_DROP)
			layout->widths[c] = 0;
	}
	for (int c = layout->count - 1; c > 0 && table_width(layout, MIN_WIDTH) > width; c--)
		layout->widths[c] = 0;
	while (limit > MIN_WIDTH && table_width(layout, limit) > width)
		limit--;
	for (int c = 0; c < layout->count; c++)
	{
		if (is_flexible(&layout->columns[c]))
			layout->widths[c] = MIN(layout->widths[c], limit);
	}
}

static Layout
lay_out(const json_t *rows, const FedColumn *columns, int width)
{
	Layout		layout = {columns};

	for (; columns[layout.count].title != NULL; layout.count++)
		layout.widths[layout.count] = measure_column(rows, &columns[layout.count], true);
	fit(&layout, width);
	for (int c = layout.count - 1; c >= 0; c--)
	{
		int			growth = measure_column(rows, &columns[c], false) - layout.widths[c];

		layout.is_full[c] = layout.widths[c] > 0 && table_width(&layout, width) + growth <= width;
		if (layout.is_full[c])
			layout.widths[c] += growth;
	}
	return layout;
}

/* Prints the header if row is NULL. */
static void
print_row(const Layout *layout, const json_t *row)
{
	char		cell[FED_CELL_SIZE];
	int			start = 0;
	int			padding = 0;

	for (int c = 0; c < layout->count; c++)
	{
		const FedColumn *column = &layout->columns[c];
		int			width = layout->widths[c];

		if (width == 0)
			continue;
		if (row == NULL)
			strcpy(cell, column->title);
		else
			fed_format_cell(row, column, !layout->is_full[c], cell);
		printf("%*s", padding, "");
		if (column->fit == FED_COLUMN_WRAP)
		{
			fed_print_wrapped(stdout, cell, start, start, start + width);
			return;
		}
		fed_text_shorten(cell, width);
		fputs(cell, stdout);
		padding = width - fed_text_width(cell) + GAP;
		start += width + GAP;
	}
	putchar('\n');
}

void
fed_print_table(const json_t *rows, const FedColumn *columns, int terminal_width)
{
	Layout		layout = lay_out(rows, columns, terminal_width);

	print_row(&layout, NULL);
	for (size_t i = 0; i < json_array_size(rows); i++)
		print_row(&layout, json_array_get(rows, i));
}
