/*
 * config.h
 *		The option --config, which the Python commands read in the same way.
 */
#ifndef FED_FED_CONFIG_H
#define FED_FED_CONFIG_H

#include <jansson.h>

#include "common/error.h"

/* The values of --config, merged in the order of the command line. The objects are NULL until there is a value. */
typedef struct FedConfigOption
{
	json_t	   *config;
	json_t	   *saved;			/* name, base_workload_id and total_rounds from the dashboard's settings files */
	json_t	   *pairs;			/* the settings that were given as KEY=VALUE */
	FedError	err;			/* the first invalid setting */
} FedConfigOption;

/* Adds a value of --config to a FedConfigOption. It is the "each" function of the option. */
extern void fed_config_add(void *option, const char *argument);

/* Returns the config as JSON text. malloc'd; NULL, and err filled, if any value was invalid. */
extern char *fed_config_text(const FedConfigOption *option, FedError *err);

extern void fed_config_free(FedConfigOption *option);

#endif							/* FED_FED_CONFIG_H */
