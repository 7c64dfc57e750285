/*
 * score.h
 *		Prints the sites' score of a version.
 */
#ifndef FED_FED_SCORE_H
#define FED_FED_SCORE_H

#include <jansson.h>
#include <stdio.h>

/* Prints the tables and the note of a judgement's "score", which may be NULL. */
extern void fed_print_score(FILE *stream, const json_t *score);

#endif							/* FED_FED_SCORE_H */
