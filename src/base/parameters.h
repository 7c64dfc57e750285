/*
 * parameters.h
 *		Keeps an untyped parameter an id where a function also takes a name.
 */
#ifndef FED_BASE_PARAMETERS_H
#define FED_BASE_PARAMETERS_H

extern void fed_parameters_init(void);

#endif							/* FED_BASE_PARAMETERS_H */
