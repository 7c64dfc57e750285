/*
 * lastwords.c
 *		The last line that a program writes on standard error.
 */
#include "trainer/lastwords.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/text.h"

/* A process that nobody could end may still have the pipe. */
#define WAIT_SECONDS 1

static void
keep_end(FedLastWords *words, const char *data, size_t len)
{
	const size_t room = sizeof(words->text) - 1;

	if (len > room)
	{
		data += len - room;
		len = room;
	}
	if (words->len + len > room)
	{
		size_t		dropped = words->len + len - room;

		memmove(words->text, words->text + dropped, words->len - dropped);
		words->len -= dropped;
	}
	memcpy(words->text + words->len, data, len);
	words->len += len;
}

static void *
pass_on(void *arg)
{
	FedLastWords *words = arg;
	char		data[4096];
	ssize_t		n;

	while ((n = read(words->from, data, sizeof(data))) > 0 || (n < 0 && errno == EINTR))
	{
		if (n > 0)
		{
			keep_end(words, data, (size_t) n);
			(void) !write(STDERR_FILENO, data, (size_t) n);
		}
	}
	return NULL;
}

bool
fed_last_words_begin(FedLastWords *words, FedError *err)
{
	int			ends[2];

	memset(words, 0, sizeof(*words));
	if (pipe2(ends, O_CLOEXEC) != 0)
		return fed_error_errno(err, "could not create a pipe");
	words->from = ends[0];
	errno = pthread_create(&words->thread, NULL, pass_on, words);
	if (errno == 0)
	{
		words->to = ends[1];
		return true;
	}
	fed_error_errno(err, "could not start a thread");
	close(ends[0]);
	close(ends[1]);
	return false;
}

void
fed_last_words_started(FedLastWords *words)
{
	close(words->to);
}

/* The last line that has something on it. A progress bar goes back to the beginning of its line. */
static void
cut_out_line(FedLastWords *words)
{
	char	   *text = words->text;
	size_t		end = words->len;
	size_t		begin;

	while (end > 0 && strchr("\r\n\t ", text[end - 1]) != NULL)
		end--;
	for (begin = end; begin > 0 && text[begin - 1] != '\n' && text[begin - 1] != '\r'; begin--)
		continue;
	memmove(text, text + begin, end - begin);
	text[end - begin] = '\0';
	fed_text_clean(text);
	fed_text_trim(text);
}

void
fed_last_words_end(FedLastWords *words)
{
	struct timespec until;

	clock_gettime(CLOCK_REALTIME, &until);
	until.tv_sec += WAIT_SECONDS;
	if (pthread_timedjoin_np(words->thread, NULL, &until) != 0)
	{
		pthread_cancel(words->thread);
		pthread_join(words->thread, NULL);
	}
	close(words->from);
	cut_out_line(words);
}
