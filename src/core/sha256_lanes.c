/*
 * sha256_lanes.c
 *		SHA-256 of eight messages at once, one in each lane of a SIMD register.
 *
 * Names and section numbers are those of FIPS 180-4.
 */
#include "core/sha256_batch.h"

#ifdef __x86_64__

#include <cpuid.h>
#include <immintrin.h>
#include <string.h>

#include <openssl/evp.h>

#include "core/sha256_constants.h"

#define LANES FED_BATCH_SLICES

/* Inlined into one function for each instruction set. */
#define INLINE static inline __attribute__((always_inline, target("avx2")))

/* One word of each message. */
typedef uint32_t Words __attribute__((vector_size(4 * LANES)));

/* Four big-endian words of two messages. */
INLINE __m256i
load_pair(const uint8_t *low, const uint8_t *high)
{
	const __m128i swap = _mm_setr_epi8(3, 2, 1, 0, 7, 6, 5, 4, 11, 10, 9, 8, 15, 14, 13, 12);

	return _mm256_shuffle_epi8(_mm256_loadu2_m128i((const __m128i *) high, (const __m128i *) low), _mm256_broadcastsi128_si256(swap));
}

/* Transposes the block at an offset in each message: w[t] gets word t of all of them. */
INLINE void
load_blocks(Words w[16], const uint8_t *const data[LANES], size_t at)
{
#pragma GCC unroll 4
	for (int t = 0; t < 16; t += 4, at += 16)
	{
		__m256i		a = load_pair(data[0] + at, data[4] + at), b = load_pair(data[1] + at, data[5] + at);
		__m256i		c = load_pair(data[2] + at, data[6] + at), d = load_pair(data[3] + at, data[7] + at);

		w[t] = (Words) _mm256_unpacklo_epi64(_mm256_unpacklo_epi32(a, b), _mm256_unpacklo_epi32(c, d));
		w[t + 1] = (Words) _mm256_unpackhi_epi64(_mm256_unpacklo_epi32(a, b), _mm256_unpacklo_epi32(c, d));
		w[t + 2] = (Words) _mm256_unpacklo_epi64(_mm256_unpackhi_epi32(a, b), _mm256_unpackhi_epi32(c, d));
		w[t + 3] = (Words) _mm256_unpackhi_epi64(_mm256_unpackhi_epi32(a, b), _mm256_unpackhi_epi32(c, d));
	}
}

/* 6.2.2, step 1: replaces 16 words of the schedule with the next 16. */
INLINE void
advance_schedule(Words w[16])
{
#pragma GCC unroll 16
	for (int t = 0; t < 16; t++)
	{
		Words		x = w[(t + 1) % 16], y = w[(t + 14) % 16];

		w[t] += (ROTR(x, 7) ^ ROTR(x, 18) ^ x >> 3) + w[(t + 9) % 16] + (ROTR(y, 17) ^ ROTR(y, 19) ^ y >> 10);
	}
}

/* 6.2.2, steps 2 to 4. All 64 rounds unrolled would outgrow the CPU's cache of decoded instructions. */
INLINE void
compress(Words state[8], Words w[16])
{
	Words		a = state[0], b = state[1], c = state[2], d = state[3], e = state[4], f = state[5], g = state[6], h = state[7];

#pragma GCC unroll 1
	for (const uint32_t *k = K; k < K + 64; k += 16)
	{
		if (k > K)
			advance_schedule(w);
#pragma GCC unroll 16
		for (int t = 0; t < 16; t++)
		{
			Words		t1 = h + k[t] + w[t] + ((e & f) ^ (~e & g)) + (ROTR(e, 6) ^ ROTR(e, 11) ^ ROTR(e, 25));
			Words		t2 = (ROTR(a, 2) ^ ROTR(a, 13) ^ ROTR(a, 22)) + ((a & b) ^ (a & c) ^ (b & c));

			h = g, g = f, f = e, e = d + t1;
			d = c, c = b, b = a, a = t1 + t2;
		}
	}
	state[0] += a, state[1] += b, state[2] += c, state[3] += d;
	state[4] += e, state[5] += f, state[6] += g, state[7] += h;
}

/* 5.1.1: the messages end with a block, so their padding is a block of its own. */
INLINE void
load_padding(Words w[16], uint64_t bits)
{
	memset(w, 0, 16 * sizeof(Words));
	w[0] += 0x80000000;
	w[14] += (uint32_t) (bits >> 32);
	w[15] += (uint32_t) bits;
}

INLINE void
store_hashes(uint8_t *hashes, const Words state[8], size_t n)
{
	for (size_t i = 0; i < 8 * n; i++)
	{
		uint32_t	word = __builtin_bswap32(state[i % 8][i / 8]);

		memcpy(hashes + i * sizeof(word), &word, sizeof(word));
	}
}

INLINE void
hash(const FedBatch *batch, size_t n, uint8_t *hashes)
{
	Words		state[8];
	Words		w[16];

	for (int i = 0; i < 8; i++)
		state[i] = (Words) {0} + initial_state[i];
	for (size_t done = 0; done < batch->slice_bytes; done += batch->part_bytes)
	{
		const uint8_t *parts[LANES];

		for (size_t i = 0; i < LANES; i++)
			parts[i] = i < n ? batch->next_part(batch->arg, i) : parts[0];
		for (size_t at = 0; at < batch->part_bytes; at += BLOCK_BYTES)
		{
			load_blocks(w, parts, at);
			compress(state, w);
		}
	}
	load_padding(w, 8 * (uint64_t) batch->slice_bytes);
	compress(state, w);
	store_hashes(hashes, state, n);
}

__attribute__((target("avx2")))
static void
hash_avx2(const FedBatch *batch, size_t n, uint8_t *hashes)
{
	hash(batch, n, hashes);
}

/* The registers are as wide as AVX2's. The gain comes from rotations and logic with three operands. */
__attribute__((target("avx512vl")))
static void
hash_avx512(const FedBatch *batch, size_t n, uint8_t *hashes)
{
	hash(batch, n, hashes);
}

FedSha256Lanes
fed_sha256_lanes_avx2(void)
{
	return __builtin_cpu_supports("avx2") ? hash_avx2 : NULL;
}

FedSha256Lanes
fed_sha256_lanes_avx512(void)
{
	return __builtin_cpu_supports("avx512vl") ? hash_avx512 : NULL;
}

/* Older compilers do not know __builtin_cpu_supports("sha"). The answer is kept, since a virtual machine traps CPUID. */
static bool
cpu_has_sha(void)
{
	static _Atomic int known = -1;
	unsigned	eax, ebx, ecx, edx;

	if (known < 0)
		known = __get_cpuid_count(7, 0, &eax, &ebx, &ecx, &edx) && (ebx & bit_SHA) != 0;
	return known;
}

FedSha256Lanes
fed_sha256_lanes_best(void)
{
	if (cpu_has_sha() || EVP_default_properties_is_fips_enabled(NULL))
		return NULL;
	return fed_sha256_lanes_avx512() != NULL ? hash_avx512 : fed_sha256_lanes_avx2();
}

#else

FedSha256Lanes
fed_sha256_lanes_avx2(void)
{
	return NULL;
}

FedSha256Lanes
fed_sha256_lanes_avx512(void)
{
	return NULL;
}

FedSha256Lanes
fed_sha256_lanes_best(void)
{
	return NULL;
}

#endif
