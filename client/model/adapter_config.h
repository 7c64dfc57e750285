/*
 * adapter_config.h
 *		Compares the settings of two PEFT adapters, as adapter_config.json has them.
 */
#ifndef FED_MODEL_ADAPTER_CONFIG_H
#define FED_MODEL_ADAPTER_CONFIG_H

#include "common/json.h"

/* The built-in recipes set lora_alpha to this multiple of the rank. */
#define FED_RECIPE_SCALE 2.0

/* Returns the factor of LoRA's product. It is not finite if the settings are invalid. */
extern double fed_adapter_scale(const json_t *config);

/* Returns a new config, with which a built-in recipe would train an adapter of this rank and these layers. */
extern json_t *fed_adapter_recipe_config(const json_t *config);

/*
 * Returns a setting with which the same tensors would give other outputs, or NULL. If is_recipe is true, wanted has
 * PEFT's defaults, and the caller converts the scale.
 */
extern const char *fed_adapter_difference(json_t *config, json_t *wanted, bool is_recipe);

/* Returns the setting that most likely explains why two adapters have different tensors. */
extern const char *fed_adapter_layer_difference(const json_t *config, const json_t *wanted);

#endif							/* FED_MODEL_ADAPTER_CONFIG_H */
