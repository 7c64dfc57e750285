/*
 * resting.c
 *		Tensors that a round does not train: nothing of them is sent.
 */
#include "round/resting.h"

#include <jansson.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "common/json.h"

/* bfloat16 moves a tensor by less than 0.4 % of its norm. */
#define ROUNDING 0.01

static bool
lists(const json_t *names, const char *name)
{
	for (size_t i = 0; i < json_array_size(names); i++)
	{
		const char *listed = json_string_value(json_array_get(names, i));

		if (listed != NULL && strcmp(listed, name) == 0)
			return true;
	}
	return false;
}

static bool
find(const json_t *active, const FedModel *model, FedResting *out, FedError *err)
{
	out->tensors = calloc(model->n_tensors + 1, sizeof(FedRestingTensor));
	if (out->tensors == NULL)
		return fed_error_memory(err);
	for (size_t i = 0; i < model->n_tensors; i++)
	{
		const FedTensor *tensor = &model->tensors[i];

		if (tensor->vector_offset != FED_NO_OFFSET && !lists(active, tensor->name))
			out->tensors[out->n++] = (FedRestingTensor) {tensor->name, tensor->vector_offset, tensor->vector_offset + tensor->count, 0, 0};
	}
	return true;
}

bool
fed_resting_find(const char *task, const FedModel *model, FedResting *out, FedError *err)
{
	json_t	   *document = fed_json_parse(task, "the task", FED_ERR_PROTOCOL, err);
	const json_t *active = json_object_get(document, "active");
	bool		ok;

	memset(out, 0, sizeof(*out));
	ok = document != NULL && (!json_is_array(active) || find(active, model, out, err));
	json_decref(document);
	return ok;
}

void
fed_resting_free(FedResting *resting)
{
	free(resting->tensors);
	memset(resting, 0, sizeof(*resting));
}

void
fed_resting_clear(FedResting *resting, uint64_t first, size_t n, const float *base, float *delta)
{
	for (size_t t = 0; t < resting->n; t++)
	{
		FedRestingTensor *tensor = &resting->tensors[t];
		uint64_t	begin = tensor->first > first ? tensor->first : first;
		uint64_t	end = tensor->end < first + n ? tensor->end : first + n;

		for (uint64_t i = begin; i < end; i++)
		{
			tensor->moved += (double) delta[i - first] * delta[i - first];
			tensor->size += (double) base[i - first] * base[i - first];
			delta[i - first] = 0;
		}
	}
}

void
fed_resting_put(const FedResting *resting, uint64_t first, size_t n, const float *values, float *out)
{
	for (size_t t = 0; resting != NULL && t < resting->n; t++)
	{
		const FedRestingTensor *tensor = &resting->tensors[t];
		uint64_t	begin = tensor->first > first ? tensor->first : first;
		uint64_t	end = tensor->end < first + n ? tensor->end : first + n;

		for (uint64_t i = begin; i < end; i++)
			out[i - first] = values == NULL ? 0 : values[i - first];
	}
}

bool
fed_resting_check(const FedResting *resting, FedError *err)
{
	for (size_t t = 0; t < resting->n; t++)
	{
		const FedRestingTensor *tensor = &resting->tensors[t];

		if (sqrt(tensor->moved) > ROUNDING * sqrt(tensor->size))
		{
			fed_error_set(err, FED_ERR_TRAINER, "the trainer changed tensor \"%s\", which is frozen in this round;"
						  " \"active\" in FED_TASK lists the tensors to train", tensor->name);
			return fed_error_reason(err, "the trainer changed a tensor that is frozen in this round");
		}
	}
	return true;
}
