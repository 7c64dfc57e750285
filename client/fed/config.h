/*
 * config.h
 *		The option --config, which the Python commands read in the same way.
 */
#ifndef FED_FED_CONFIG_H
#define FED_FED_CONFIG_H

#include <jansson.h>

#include "common/error.h"

/* The values of --config in the order of the command line. */
typedef struct FedConfigOption
{
	const char *object;			/* the last JSON object or file; NULL if there is none */
	json_t	   *defaults;		/* the KEY=VALUE settings before it */
	json_t	   *overrides;		/* those after it */
	FedError	err;			/* the first invalid setting */
} FedConfigOption;

/* Adds a value of --config to a FedConfigOption. It is the "each" function of the option. */
extern void fed_config_add(void *option, const char *argument);

/* Returns the JSON text of the object, or "{}". malloc'd; NULL, and err filled, if any value was invalid. */
extern char *fed_config_read_object(const FedConfigOption *option, FedError *err);

/* Merges the KEY=VALUE settings into *config, which is malloc'd JSON text. */
extern bool fed_config_merge(const FedConfigOption *option, char **config, FedError *err);

extern void fed_config_free(FedConfigOption *option);

#endif							/* FED_FED_CONFIG_H */
