/*
 * cards.c
 *		A session as a person sees it: a bar, and a card per participant.
 */
#include "cards.h"

#include <inttypes.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "common/text.h"

/* Without a terminal, a line counts the participants if there are more. */
#define MOST_IN_A_LINE 12

/* As the dashboard shows it. */
static const char *
status_words(const char *status)
{
	return strcmp(status, "gradient_sent") == 0 ? "update sent" : status;
}

static int
terminal_width(void)
{
	struct winsize size;

	if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col >= 20)
		return size.ws_col;
	return 80;
}

static bool
fits_terminal(size_t lines)
{
	struct winsize size;

	return ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0 || size.ws_row == 0 || lines < size.ws_row;
}

/* Appends to a line as far as there is room. */
static void
append(char *line, size_t size, const char *format,...)
{
	size_t		used = strlen(line);
	va_list		args;

	va_start(args, format);
	vsnprintf(line + used, size - used, format, args);
	va_end(args);
}

/* One line, cut to the terminal, the rest of what stood there erased. Without cards it is printed plainly. */
static void
put_line(FedCards *cards, int width, const char *text)
{
	char		line[1024];

	snprintf(line, sizeof(line), "%.*s", width - 1, text);
	fed_text_clean(line);
	printf(cards == NULL ? "%s\n" : "%s\033[K\n", line);
	if (cards != NULL)
		cards->lines++;
}

static void
put_bar(FedCards *cards, int width, const FedSession *session)
{
	char		line[512];
	char		bar[64];
	int			cells = width > 70 ? 30 : 10;
	int			full = session->total_rounds == 0 ? 0
		: (int) (cells * session->current_round / session->total_rounds);

	memset(bar, '.', (size_t) cells);
	memset(bar, '#', (size_t) full);
	bar[cells] = '\0';
	snprintf(line, sizeof(line), "[%s] round %" PRId64 "/%" PRId64 "  %s  %s%s", bar, session->current_round,
			 session->total_rounds, session->status, session->recruiting, session->metrics);
	put_line(cards, width, line);
}

static void
put_labelled(FedCards *cards, int width, const char *label, const char *text)
{
	char		line[700];

	if (text[0] == '\0')
		return;
	snprintf(line, sizeof(line), "%s: %s", label, text);
	put_line(cards, width, line);
}

static void
put_card(FedCards *cards, int width, const FedParticipant *p)
{
	char		line[512];

	if (strcmp(p->status, FED_MISSING) == 0)
		snprintf(line, sizeof(line), "  %-20.20s %-13s %s", p->host_id, p->status, p->reason);
	else
		snprintf(line, sizeof(line), "  %-20.20s %-13s %4" PRId64 " rounds %8" PRId64 " samples  %s", p->host_id,
				 status_words(p->status), p->rounds_completed, p->total_samples, p->reason[0] != '\0' ? p->reason : p->metrics);
	put_line(cards, width, line);
}

static void
append_counts(char *line, size_t size, const FedSession *session)
{
	static const char *const statuses[] = {"training", "gradient_sent", "completed", "invited", "dropped", FED_MISSING};
	const char *separator = "";

	for (size_t s = 0; s < sizeof(statuses) / sizeof(*statuses); s++)
	{
		size_t		count = 0;

		for (size_t i = 0; i < session->n_participants; i++)
			count += strcmp(session->participants[i].status, statuses[s]) == 0;
		if (count == 0)
			continue;
		append(line, size, "%s%zu %s", separator, count, status_words(statuses[s]));
		separator = ", ";
	}
}

static void
put_counts(FedCards *cards, int width, const FedSession *session)
{
	char		line[256] = "";

	append_counts(line, sizeof(line), session);
	put_labelled(cards, width, "Islands", line);
	put_line(cards, width, "\"fed session show\" lists them");
}

static void
put_session(FedCards *cards, int width, const FedSession *session)
{
	put_line(cards, width, session->name);
	put_bar(cards, width, session);
	put_labelled(cards, width, "privacy", session->privacy);
	put_labelled(cards, width, "secure aggregation", session->secagg);
	put_labelled(cards, width, "notice", session->notices);
	/* Lines that have scrolled off the screen cannot be redrawn. */
	if (cards != NULL && !fits_terminal((size_t) cards->lines + session->n_participants))
		put_counts(cards, width, session);
	else
	{
		for (size_t i = 0; i < session->n_participants; i++)
			put_card(cards, width, &session->participants[i]);
	}
}

static void
draw(FedCards *cards, const FedSession *session)
{
	if (cards->lines > 0)
		printf("\033[%dA", cards->lines);
	cards->lines = 0;
	put_session(cards, terminal_width(), session);
	/* The previous drawing may have been longer. */
	fputs("\033[J", stdout);
	fflush(stdout);
}

void
fed_cards_print(const FedSession *session)
{
	put_session(NULL, INT_MAX, session);
	fflush(stdout);
}

/* Reasons may say for how long, so they alone are no change. */
static void
print_change(FedCards *cards, const FedSession *session)
{
	char		state[sizeof(cards->last)] = "";
	char		reasons[1024] = "";
	bool		are_many = session->n_participants > MOST_IN_A_LINE;
	bool		has_notice = session->notices[0] != '\0' && strcmp(session->notices, cards->notices) != 0;

	append(state, sizeof(state), "round %" PRId64 "/%" PRId64 " %s %s%s", session->current_round, session->total_rounds,
		   session->status, session->recruiting, session->metrics);
	if (session->privacy[0] != '\0')
		append(state, sizeof(state), " | %s", session->privacy);
	if (session->secagg[0] != '\0')
		append(state, sizeof(state), " | secure aggregation: %s", session->secagg);
	if (are_many)
	{
		append(state, sizeof(state), " | Islands: ");
		append_counts(state, sizeof(state), session);
	}
	for (size_t i = 0, explained = 0; i < session->n_participants; i++)
	{
		const FedParticipant *p = &session->participants[i];

		if (!are_many)
			append(state, sizeof(state), " | %s %s", p->host_id, status_words(p->status));
		if (p->reason[0] != '\0' && explained++ < MOST_IN_A_LINE)
			append(reasons, sizeof(reasons), "\n  %s: %s", p->host_id, p->reason);
	}
	if (strcmp(state, cards->last) == 0 && !has_notice)
		return;
	printf("%s%s%s%s\n", state, has_notice ? "\n  notice: " : "", has_notice ? session->notices : "", reasons);
	fflush(stdout);
	memcpy(cards->last, state, sizeof(state));
	snprintf(cards->notices, sizeof(cards->notices), "%s", session->notices);
}

void
fed_cards_show(FedCards *cards, const FedSession *session)
{
	if (isatty(STDOUT_FILENO))
		draw(cards, session);
	else
		print_change(cards, session);
}
