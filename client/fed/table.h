/*
 * table.h
 *		Prints JSON rows as a table that fits a terminal.
 */
#ifndef FED_FED_TABLE_H
#define FED_FED_TABLE_H

#include <stdbool.h>

#include <jansson.h>

#define FED_MAX_COLUMNS 8
#define FED_CELL_SIZE 1024

/* Writes the text of a cell, which is initially "". With is_brief, it prefers a shorter form. */
typedef void (*FedCellFormat) (const json_t *row, const char *key, bool is_brief, char *out);

/* What happens to a column when the terminal is too narrow for the brief forms. */
typedef enum FedColumnFit
{
	FED_COLUMN_KEEP,
	FED_COLUMN_DROP,			/* from right to left */
	FED_COLUMN_SHORTEN,
	FED_COLUMN_WRAP				/* only for the last column */
} FedColumnFit;

typedef struct FedColumn
{
	const char *title;			/* NULL ends the list */
	const char *key;
	FedCellFormat format;
	FedColumnFit fit;
} FedColumn;

/* Writes a cell that is safe to print, or "-" if it is empty. Returns whether it has a value. */
extern bool fed_format_cell(const json_t *row, const FedColumn *column, bool is_brief, char *out);

/* Prints a header and the rows. It omits a column that is empty in every row. */
extern void fed_print_table(const json_t *rows, const FedColumn *columns, int terminal_width);

#endif							/* FED_FED_TABLE_H */
