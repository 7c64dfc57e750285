/*
 * dtype.c
 *		The element types of safetensors.
 */
#include "core/model/internal.h"

#include <inttypes.h>
#include <string.h>

static const struct
{
	const char *name;
	unsigned	bits;
} dtypes[FED_DTYPES] = {
	[FED_DTYPE_F64] = {"F64", 64},
	[FED_DTYPE_F32] = {"F32", 32},
	[FED_DTYPE_F16] = {"F16", 16},
	[FED_DTYPE_BF16] = {"BF16", 16},
	[FED_DTYPE_I64] = {"I64", 64},
	[FED_DTYPE_I32] = {"I32", 32},
	[FED_DTYPE_I16] = {"I16", 16},
	[FED_DTYPE_I8] = {"I8", 8},
	[FED_DTYPE_U64] = {"U64", 64},
	[FED_DTYPE_U32] = {"U32", 32},
	[FED_DTYPE_U16] = {"U16", 16},
	[FED_DTYPE_U8] = {"U8", 8},
	[FED_DTYPE_BOOL] = {"BOOL", 8},
	[FED_DTYPE_F8_E4M3] = {"F8_E4M3", 8},
	[FED_DTYPE_F8_E5M2] = {"F8_E5M2", 8},
	[FED_DTYPE_F8_E8M0] = {"F8_E8M0", 8},
	[FED_DTYPE_F8_E4M3FNUZ] = {"F8_E4M3FNUZ", 8},
	[FED_DTYPE_F8_E5M2FNUZ] = {"F8_E5M2FNUZ", 8},
	[FED_DTYPE_F6_E2M3] = {"F6_E2M3", 6},
	[FED_DTYPE_F6_E3M2] = {"F6_E3M2", 6},
	[FED_DTYPE_F4] = {"F4", 4},
	[FED_DTYPE_C64] = {"C64", 64}
};

const char *
fed_dtype_name(FedDtype dtype)
{
	return dtypes[dtype].name;
}

bool
fed_dtype_parse(const char *name, FedDtype *out)
{
	for (int i = 0; i < FED_DTYPES; i++)
	{
		if (strcmp(name, dtypes[i].name) == 0)
		{
			*out = (FedDtype) i;
			return true;
		}
	}
	return false;
}

unsigned
fed_dtype_bits(FedDtype dtype)
{
	return dtypes[dtype].bits;
}

/* By eights, whose bits are as many bytes: the number of all bits could overflow before that of bytes. */
bool
fed_dtype_bytes(FedDtype dtype, uint64_t count, uint64_t *bytes)
{
	unsigned	bits = dtypes[dtype].bits;
	unsigned	rest = (unsigned) (count % 8) * bits;

	if (rest % 8 != 0 || count / 8 > (UINT64_MAX - rest / 8) / bits)
		return false;
	*bytes = count / 8 * bits + rest / 8;
	return true;
}

bool
fed_dtype_is_trainable(FedDtype dtype)
{
	return dtype == FED_DTYPE_F64 || dtype == FED_DTYPE_F32 ||
		dtype == FED_DTYPE_F16 || dtype == FED_DTYPE_BF16;
}

bool
fed_tensor_size(const char *name, FedDtype dtype, size_t rank, const uint64_t *shape,
				uint64_t *count, uint64_t *bytes, FedModelError *err)
{
	uint64_t	product = 1;
	bool		fits = true;
	bool		empty = false;

	/*
	 * A dimension of 0 does not excuse the others: whoever multiplies the
	 * strides of such a tensor would overflow.
	 */
	for (size_t i = 0; i < rank; i++)
	{
		if (shape[i] == 0)
			empty = true;
		else
			fits = fits && !__builtin_mul_overflow(product, shape[i], &product);
	}
	if (!fits || !fed_dtype_bytes(dtype, product - product % 8, bytes))
		return fed_model_fail(err, FED_MODEL_BAD_SHAPE,
							  "the shape of tensor \"%.*s\" overflows: more than %" PRIu64 " bytes of %s",
							  SHOW(name), UINT64_MAX, dtypes[dtype].name);
	*count = empty ? 0 : product;
	return fed_dtype_bytes(dtype, *count, bytes) ||
		fed_model_fail(err, FED_MODEL_BAD_SHAPE,
					   "tensor \"%.*s\" does not end on a byte boundary: it has %" PRIu64 " elements of %u bits",
					   SHOW(name), *count, dtypes[dtype].bits);
}
