/*
 * workload_screen.h
 *		Prints the coordinator's document of a workload for people.
 */
#ifndef FED_FED_WORKLOAD_SCREEN_H
#define FED_FED_WORKLOAD_SCREEN_H

#include <jansson.h>

#define FED_LINE_SIZE 4096

/* Lists who may start sessions, from the keys owner, shared_with and shared_with_all. out has FED_LINE_SIZE bytes. */
extern void fed_describe_starters(const json_t *workload, char *out);

/* Prints only the parts that the workload uses. */
extern void fed_print_workload(const json_t *workload);

#endif							/* FED_FED_WORKLOAD_SCREEN_H */
