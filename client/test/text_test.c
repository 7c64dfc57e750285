/*
 * text_test.c
 *		One policy, however an editor has saved it, and names however they are typed.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "check.h"
#include "common/file.h"
#include "common/text.h"

#define TEXT "{\n \"workloads\": [\"Größe\"]\n}\n"

static char path[] = "/tmp/fed-text-XXXXXX";

static bool
decodes(const char *bytes, size_t len, const char *expected)
{
	FedError	err = {0};
	char	   *copy = malloc(len + 1);
	char	   *text;
	bool		same;

	memcpy(copy, bytes, len);
	text = fed_text_decode(copy, len, "it", &err);
	same = text != NULL && strcmp(text, expected) == 0;
	if (!same)
		printf("# %s\n", text == NULL ? err.message : text);
	free(text);
	free(copy);
	return same;
}

/* TEXT in units of 2 or 4 bytes, which needs no character beyond U+00FF. */
static size_t
widen(char *out, size_t width, bool big_endian, bool mark)
{
	static const unsigned char latin[] = "{\n \"workloads\": [\"Gr\xf6\xdf" "e\"]\n}\n";
	size_t		n = 0;

	memset(out, 0, width * (sizeof(latin) + 1));
	if (mark)
	{
		out[big_endian ? width - 2 : 0] = big_endian ? '\xfe' : '\xff';
		out[big_endian ? width - 1 : 1] = big_endian ? '\xff' : '\xfe';
		n++;
	}
	for (const unsigned char *c = latin; *c != '\0'; c++)
		out[width * n++ + (big_endian ? width - 1 : 0)] = (char) *c;
	return width * n;
}

static void
test_encodings(void)
{
	char		wide[400];

	check(decodes(TEXT, strlen(TEXT), TEXT) && decodes("\xef\xbb\xbf" TEXT, 3 + strlen(TEXT), TEXT), "UTF-8, with and without a mark");
	check(decodes("a\r\nb\rc\n\r\n", 9, "a\nb\nc\n\n"), "the line ends of other systems");
	for (size_t width = 2; width <= 4; width += 2)
	{
		for (int how = 0; how < 4; how++)
		{
			char		what[64];

			snprintf(what, sizeof(what), "UTF-%zu, %s endian, %s mark", 8 * width, how & 1 ? "big" : "little", how & 2 ? "with" : "without a");
			check(decodes(wide, widen(wide, width, how & 1, how & 2), TEXT), what);
		}
	}
	check(decodes("\xff\xfe\x3d\xd8\xa2\xde", 6, "🚢") && decodes("", 0, "") && decodes("\xff\xfe", 2, ""), "also beyond the first plane, and nothing at all");
}

static bool
refuses(const char *bytes, size_t len, const char *words)
{
	FedError	err = {0};
	char	   *text = fed_text_decode(bytes, len, "it", &err);
	bool		refused = text == NULL && strstr(err.message, words) != NULL;

	if (!refused)
		printf("# %s\n", text == NULL ? err.message : text);
	free(text);
	return refused;
}

static void
test_cleaning(void)
{
	char		text[] = "a\nb\x1b[2J\xc2\x9b" "c\xe2\x80\x8f\xe2\x80\xae" "d\xe2\x81\xa6" "e \xc3\xa9\xe2\x80\x9c \xf0\x9f";

	fed_text_clean(text);
	check(strcmp(text, "a b [2J  c      d   e é“ ") == 0, "what is printed ends no line, steers no terminal, and is whole characters");
}

static void
test_refusals(void)
{
	check(refuses("{\n\"Gr\xf6\xdf" "e\"}", 10, "it is not valid UTF-8: line 2 contains the byte 0xf6"), "a code page is not guessed");
	check(refuses("abcde\0", 6, "it is not a text file: line 1 contains a null byte"), "nor are bytes taken for text");
	check(refuses("\xff\xfe\x3d\xd8", 4, "not valid UTF-16") && refuses("\xff\xfe\x3d", 3, "not valid UTF-16") &&
		  refuses("\xff\xfe\0\0\0\0\x11\0", 8, "not valid UTF-32"), "half a character is refused");
}

static void
test_files(void)
{
	FedError	err = {0};
	char	   *text;
	char		argument[64];

	if (!fed_write_file(path, "\xef\xbb\xbfone\r\n", 8, &err))
		exit(1);
	snprintf(argument, sizeof(argument), "@%s", path);
	text = fed_text_argument(argument, 100, &err);
	check(text != NULL && strcmp(text, "one\n") == 0, "an argument may name a file");
	free(text);
	text = fed_text_argument("{\"a\": 1}", 100, &err);
	check(text != NULL && strcmp(text, "{\"a\": 1}") == 0, "or be the text");
	free(text);
	check(fed_text_read(path, 7, &err) == NULL && strstr(err.message, "size limit of 7 bytes") != NULL, "a file that is too long is refused");
	check(chmod(path, 0604) == 0 && fed_text_read_secret(path, 100, &err) == NULL && err.kind == FED_ERR_POLICY, "and a secret that others can read");
}

static void
test_names(void)
{
	char	   *composed = fed_accented_name("Gro\xcc\x88\xc3\x9f" "e", true);
	char	   *apart = fed_accented_name(composed, false);
	char		trimmed[] = " \r\n a b\t\n";

	check(fed_same_name("Gr\xc3\xb6\xc3\x9f" "e", "Gro\xcc\x88\xc3\x9f" "e") && strcmp(composed, "Größe") == 0 &&
		  strcmp(apart, "Gro\xcc\x88\xc3\x9f" "e") == 0, "an accent is the same in two parts or in one");
	check(!fed_same_name("Größe", "Grosse") && !fed_same_name("a", "A") && !fed_same_name("\xff", "\xfe"), "other letters are others");
	free(apart);
	free(composed);
	fed_text_trim(trimmed);
	check(strcmp(trimmed, "a b") == 0, "white space around a text is none of it");
}

int
main(void)
{
	close(mkstemp(path));
	test_encodings();
	test_refusals();
	test_cleaning();
	test_files();
	test_names();
	unlink(path);
	return checks_done();
}
