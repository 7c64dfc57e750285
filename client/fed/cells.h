/*
 * cells.h
 *		The text of the cells in fed's lists. Each function is a FedCellFormat.
 */
#ifndef FED_FED_CELLS_H
#define FED_FED_CELLS_H

#include "table.h"

/* Formats a string, an integer or a Boolean. */
extern void fed_cell_value(const json_t *row, const char *key, bool is_brief, char *out);

extern void fed_cell_time(const json_t *row, const char *key, bool is_brief, char *out);

/* The brief form is a prefix, which every session command accepts. */
extern void fed_cell_session_id(const json_t *row, const char *key, bool is_brief, char *out);

/* Formats status, progress and verdict. The brief form of a completed session has only the verdict. */
extern void fed_cell_session_status(const json_t *row, const char *key, bool is_brief, char *out);

/* The versions of a cross-validation show their kind instead of "ready", so that nobody takes them for models. */
extern void fed_cell_version_status(const json_t *row, const char *key, bool is_brief, char *out);

/* Formats an evaluation. The brief form has its main metric. */
extern void fed_cell_metrics(const json_t *row, const char *key, bool is_brief, char *out);

/* Formats the coordinator's verdict on a version. */
extern void fed_cell_verdict(const json_t *row, const char *key, bool is_brief, char *out);

/* Formats the figure that a workload's versions share, or else that of the verdict, or else the evaluation. */
extern void fed_cell_figure(const json_t *row, const char *key, bool is_brief, char *out);

/* Returns whether a version belongs to a cross-validation. */
extern bool fed_is_validation_version(const json_t *row);

/* Like the status, but a version is "usable" only if it can become current. */
extern void fed_cell_version_use(const json_t *row, const char *key, bool is_brief, char *out);

/* Names the workload's current version, and the session's result if that is another. */
extern void fed_cell_version_in_use(const json_t *row, const char *key, bool is_brief, char *out);

#endif							/* FED_FED_CELLS_H */
