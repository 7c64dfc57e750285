/*
 * text.c
 *		Text as people save, paste and name things.
 */
#include "common/text.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <openssl/crypto.h>
#include <uninorm.h>
#include <unistr.h>

#include "common/file.h"
#include "core/utf8.h"

/* How the bytes of a text are to be read: in units of 1, 2 or 4. */
typedef struct Encoding
{
	size_t		mark;			/* bytes of the byte-order mark */
	size_t		width;
	bool		big_endian;
} Encoding;

/*
 * By the mark. Without one a text that begins with two ASCII characters, as all
 * of ours do, still shows its encoding by where its zeros are.
 */
static Encoding
recognise(const uint8_t *b, size_t len)
{
	if (len >= 4 && memcmp(b, "\xff\xfe\0\0", 4) == 0)
		return (Encoding) {4, 4, false};
	if (len >= 4 && memcmp(b, "\0\0\xfe\xff", 4) == 0)
		return (Encoding) {4, 4, true};
	if (len >= 2 && memcmp(b, "\xff\xfe", 2) == 0)
		return (Encoding) {2, 2, false};
	if (len >= 2 && memcmp(b, "\xfe\xff", 2) == 0)
		return (Encoding) {2, 2, true};
	if (len >= 3 && memcmp(b, "\xef\xbb\xbf", 3) == 0)
		return (Encoding) {3, 1, false};
	if (len >= 4 && b[0] == 0 && b[1] == 0 && b[2] == 0 && b[3] != 0)
		return (Encoding) {0, 4, true};
	if (len >= 4 && b[0] != 0 && b[1] == 0 && b[2] == 0 && b[3] == 0)
		return (Encoding) {0, 4, false};
	if (len >= 4 && b[0] == 0 && b[1] != 0 && b[2] == 0 && b[3] != 0)
		return (Encoding) {0, 2, true};
	if (len >= 4 && b[0] != 0 && b[1] == 0 && b[2] != 0 && b[3] == 0)
		return (Encoding) {0, 2, false};
	return (Encoding) {0, 1, false};
}

/* Units of 2 or 4 bytes in this machine's order. malloc'd; NULL: no memory. */
static void *
load_units(const uint8_t *bytes, size_t n, const Encoding *encoding)
{
	size_t		width = encoding->width;
	uint8_t    *units = malloc(n * width + 1);
	bool		swap = encoding->big_endian != (__BYTE_ORDER__ == __ORDER_BIG_ENDIAN__);

	for (size_t i = 0; units != NULL && i < n * width; i++)
		units[i] = bytes[swap ? i / width * width + (width - 1 - i % width) : i];
	return units;
}

/* From units of 2 or 4 bytes to UTF-8. malloc'd, not terminated; NULL: they are no text. */
static uint8_t *
narrow(const uint8_t *bytes, size_t n, const Encoding *encoding, size_t *len)
{
	void	   *units = load_units(bytes, n, encoding);
	uint8_t    *text = units == NULL ? NULL
		: encoding->width == 2 ? u16_to_u8(units, n, NULL, len) : u32_to_u8(units, n, NULL, len);

	if (units != NULL)
		OPENSSL_cleanse(units, n * encoding->width);
	free(units);
	return text;
}

/* Line ends of Windows and of old Macs. In place; the text gets its end. */
static void
end_lines(char *text, size_t len)
{
	char	   *out = text;

	for (size_t i = 0; i < len; i++)
	{
		if (text[i] == '\r' && i + 1 < len && text[i + 1] == '\n')
			continue;
		*out++ = text[i] == '\r' ? '\n' : text[i];
	}
	*out = '\0';
}

static bool
not_text(const uint8_t *text, const uint8_t *wrong, const char *name, FedError *err)
{
	size_t		line = 1;

	for (const uint8_t *c = text; c < wrong; c++)
		line += *c == '\n';
	if (*wrong == 0)
		return fed_error_set(err, FED_ERR_USAGE, "%s is not a text file: line %zu contains a null byte", name, line);
	fed_error_set(err, FED_ERR_USAGE, "%s is not valid UTF-8: line %zu contains the byte 0x%02x", name, line, *wrong);
	return fed_error_hint(err, "save the file as UTF-8");
}

char *
fed_text_decode(const char *bytes, size_t len, const char *name, FedError *err)
{
	const uint8_t *start = (const uint8_t *) bytes;
	Encoding	encoding = recognise(start, len);
	size_t		left = len - encoding.mark;
	uint8_t    *wide = NULL;
	const uint8_t *wrong;
	char	   *text;

	start += encoding.mark;
	if (encoding.width > 1)
	{
		wide = left % encoding.width != 0 ? NULL : narrow(start, left / encoding.width, &encoding, &left);
		if (wide == NULL)
		{
			fed_error_set(err, FED_ERR_USAGE, "%s is not valid UTF-%zu", name, 8 * encoding.width);
			return NULL;
		}
		start = wide;
	}
	wrong = memchr(start, 0, left);
	if (wrong == NULL)
		wrong = u8_check(start, left);
	text = wrong != NULL ? NULL : malloc(left + 1);
	if (wrong != NULL)
		not_text(start, wrong, name, err);
	else if (text == NULL)
		fed_error_memory(err);
	else
	{
		memcpy(text, start, left);
		end_lines(text, left);
	}
	if (wide != NULL)
		OPENSSL_cleanse(wide, left);
	free(wide);
	return text;
}

/* The file's bytes are released. */
static char *
decode_file(char *bytes, size_t len, const char *path, FedError *err)
{
	char		name[300];
	char	   *text;

	if (bytes == NULL)
		return NULL;
	snprintf(name, sizeof(name), "\"%.250s\"", path);
	text = fed_text_decode(bytes, len, name, err);
	OPENSSL_cleanse(bytes, len);
	free(bytes);
	return text;
}

char *
fed_text_read(const char *path, size_t max, FedError *err)
{
	size_t		len;
	char	   *bytes = fed_read_file(path, max, &len, err);

	return decode_file(bytes, len, path, err);
}

char *
fed_text_read_secret(const char *path, size_t max, FedError *err)
{
	size_t		len;
	char	   *bytes = fed_read_secret(path, max, &len, err);

	return decode_file(bytes, len, path, err);
}

char *
fed_text_argument(const char *argument, size_t max, FedError *err)
{
	if (strcmp(argument, "-") == 0)
	{
		size_t		len;
		char	   *bytes = fed_read_descriptor(STDIN_FILENO, "standard input", max, &len, err);

		return decode_file(bytes, len, "standard input", err);
	}
	if (argument[0] == '@')
		return fed_text_read(argument + 1, max, err);
	return fed_text_decode(argument, strlen(argument), "the argument", err);
}

void
fed_text_trim(char *text)
{
	static const char white[] = " \t\r\n\v\f";
	char	   *start = text + strspn(text, white);
	size_t		len = strlen(start);

	while (len > 0 && strchr(white, start[len - 1]) != NULL)
		len--;
	memmove(text, start, len);
	text[len] = '\0';
}

bool
fed_same_name(const char *a, const char *b)
{
	const uint8_t *ua = (const uint8_t *) a;
	const uint8_t *ub = (const uint8_t *) b;
	size_t		a_len = strlen(a);
	size_t		b_len = strlen(b);
	int			order;

	if (strcmp(a, b) == 0)
		return true;
	/* All bytes that are no UTF-8 would be the same. */
	return u8_check(ua, a_len) == NULL && u8_check(ub, b_len) == NULL &&
		u8_normcmp(ua, a_len, ub, b_len, UNINORM_NFC, &order) == 0 && order == 0;
}

char *
fed_accented_name(const char *name, bool composed)
{
	const uint8_t *text = (const uint8_t *) name;
	size_t		len = strlen(name) + 1;
	uint8_t    *written = u8_check(text, len) != NULL ? NULL
		: u8_normalize(composed ? UNINORM_NFC : UNINORM_NFD, text, len, NULL, &len);

	/* What is not UTF-8 stays as it is. */
	return written != NULL ? (char *) written : strdup(name);
}

void
fed_text_mend(char *text)
{
	size_t		len = strlen(text);
	char	   *to = text;

	for (size_t i = 0, n; i < len; i += n > 0 ? n : 1)
	{
		n = fed_utf8_sequence((const unsigned char *) text + i, len - i);
		memmove(to, text + i, n);
		to += n;
	}
	*to = '\0';
}

/* How many bytes of a character there are that ends a line, steers a terminal or turns the direction of what follows; 0: it does not. */
static size_t
steering(const unsigned char *c)
{
	if (*c < ' ' || *c == 0x7f)
		return 1;
	if (c[0] == 0xc2 && c[1] < 0xa0)	/* U+0080 to U+009F */
		return 2;
	if (c[0] == 0xe2 && c[1] == 0x80 && ((c[2] >= 0xa8 && c[2] <= 0xae) || (c[2] | 1) == 0x8f)) /* U+2028 to U+202E, U+200E, U+200F */
		return 3;
	return c[0] == 0xe2 && c[1] == 0x81 && c[2] >= 0xa6 && c[2] <= 0xa9 ? 3 : 0; /* U+2066 to U+2069 */
}

void
fed_text_clean(char *text)
{
	fed_text_mend(text);
	for (char *c = text; *c != '\0'; c++)
		memset(c, ' ', steering((unsigned char *) c));
}
