/*
 * cards.c
 *		A session as a person sees it: a bar, and a card per participant.
 */
#include "cards.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/terminal.h"
#include "common/text.h"

/* Without a terminal, a line counts the participants if there are more. */
#define MOST_IN_A_LINE 12

#define MAX_NAME 20
#define LINE_SIZE 2100

typedef struct Canvas
{
	int			width;			/* of the terminal; 0 for a pipe */
	bool		wraps;			/* otherwise long lines are shortened */
	int			lines;			/* printed so far */
} Canvas;

/* As the dashboard shows it. */
static const char *
status_words(const char *status)
{
	return strcmp(status, "gradient_sent") == 0 ? "update sent" : status;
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

static void
put_line(Canvas *canvas, const char *text)
{
	char		line[LINE_SIZE];

	snprintf(line, sizeof(line), "%s", text);
	fed_text_clean(line);
	if (canvas->width == 0)
		puts(line);
	else if (canvas->wraps)
		canvas->lines += fed_print_wrapped(stdout, line, 0, 4, canvas->width);
	else
	{
		fed_text_shorten(line, canvas->width - 1);
		printf("%s\033[K\n", line);
		canvas->lines++;
	}
}

/* The published version need not be the last round's, and a second figure would compete with the verdict's. */
static bool
shows_metrics(const Canvas *canvas, const FedSession *session)
{
	return canvas->width == 0 || session->judgement == NULL;
}

static void
put_bar(Canvas *canvas, const FedSession *session)
{
	char		line[512];
	char		bar[64];
	int			cells = canvas->width == 0 || canvas->width > 100 ? 30 : 10;
	int			full = session->total_rounds == 0 ? 0
		: (int) (cells * session->current_round / session->total_rounds);

	memset(bar, '.', (size_t) cells);
	memset(bar, '#', (size_t) full);
	bar[cells] = '\0';
	snprintf(line, sizeof(line), "[%s] round %" PRId64 "/%" PRId64 "  %s  %s%s", bar, session->current_round,
			 session->total_rounds, session->status, session->recruiting,
			 shows_metrics(canvas, session) ? session->metrics : "");
	put_line(canvas, line);
}

static void
put_labelled(Canvas *canvas, const char *label, const char *text)
{
	char		line[LINE_SIZE];

	if (text[0] == '\0')
		return;
	snprintf(line, sizeof(line), "%s: %s", label, text);
	put_line(canvas, line);
}

static void
append_work(char *line, size_t size, const FedParticipant *p)
{
	if (p->rounds_completed >= 0)
		append(line, size, "%4" PRId64 " round%s ", p->rounds_completed, p->rounds_completed == 1 ? " " : "s");
	if (p->total_samples > 0)
		append(line, size, "%8" PRId64 " sample%s  ", p->total_samples, p->total_samples == 1 ? " " : "s");
}

static void
put_cards(Canvas *canvas, const FedSession *session)
{
	int			name_width = canvas->width == 0 ? MAX_NAME : 0;

	for (size_t i = 0; i < session->n_participants; i++)
		name_width = MAX(name_width, (int) strnlen(session->participants[i].host_id, MAX_NAME));
	for (size_t i = 0; i < session->n_participants; i++)
	{
		const FedParticipant *p = &session->participants[i];
		char		line[512] = "";

		append(line, sizeof(line), "  %-*.*s %-13s ", name_width, MAX_NAME, p->host_id, status_words(p->status));
		if (strcmp(p->status, FED_MISSING) != 0)
			append_work(line, sizeof(line), p);
		if (p->reason[0] != '\0')
			append(line, sizeof(line), "%s", p->reason);
		else if (strcmp(p->status, FED_MISSING) != 0 && shows_metrics(canvas, session))
			append(line, sizeof(line), "%s", p->metrics);
		put_line(canvas, line);
	}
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
put_counts(Canvas *canvas, const FedSession *session)
{
	char		line[256] = "";

	append_counts(line, sizeof(line), session);
	put_labelled(canvas, "Islands", line);
	put_line(canvas, "\"fed session show\" lists them");
}

static void
put_header(Canvas *canvas, const FedSession *session)
{
	put_line(canvas, session->name);
	put_bar(canvas, session);
	put_labelled(canvas, "expected end", session->expected_end);
	put_labelled(canvas, "privacy", session->privacy);
	put_labelled(canvas, "secure aggregation", session->secagg);
	put_labelled(canvas, "notice", session->notices);
}

static void
draw(FedCards *cards, const FedSession *session)
{
	/* The last drawing is never replaced, so it can have whole lines. */
	Canvas		canvas = {fed_terminal_width(stdout), .wraps = fed_session_is_over(session)};

	if (cards->lines > 0)
		printf(canvas.wraps ? "\033[%dA\033[J" : "\033[%dA", cards->lines);
	put_header(&canvas, session);
	/* Lines that have scrolled off the screen cannot be redrawn. */
	if (fits_terminal((size_t) canvas.lines + session->n_participants))
		put_cards(&canvas, session);
	else
		put_counts(&canvas, session);
	cards->lines = canvas.lines;
	/* The previous drawing may have been longer. */
	fputs("\033[J", stdout);
	fflush(stdout);
}

void
fed_cards_print(const FedSession *session)
{
	Canvas		canvas = {fed_terminal_width(stdout), .wraps = true};

	put_header(&canvas, session);
	put_cards(&canvas, session);
	fflush(stdout);
}

/*
 * A log gets a line for each round. A new status or evaluation adds one, and so does a lost Island, except in a fleet.
 */
static void
describe_stage(const FedSession *session, char *out, size_t size)
{
	size_t		absent = 0;

	for (size_t i = 0; i < session->n_participants && session->n_participants <= MOST_IN_A_LINE; i++)
		absent += session->participants[i].reason[0] != '\0';
	snprintf(out, size, "%" PRId64 " %s %s %zu %s", session->current_round, session->status, session->recruiting,
			 absent, session->metrics);
}

static void
print_change(FedCards *cards, const FedSession *session)
{
	char		stage[sizeof(cards->stage)];
	char		state[1600] = "";
	char		reasons[1024] = "";
	bool		are_many = session->n_participants > MOST_IN_A_LINE;
	bool		has_notice = session->notices[0] != '\0' && strcmp(session->notices, cards->notices) != 0;
	bool		has_first_estimate = session->expected_end[0] != '\0' && !cards->has_estimate;

	describe_stage(session, stage, sizeof(stage));
	if (strcmp(stage, cards->stage) == 0 && !has_notice && !has_first_estimate)
		return;
	append(state, sizeof(state), "round %" PRId64 "/%" PRId64 " %s %s%s", session->current_round, session->total_rounds,
		   session->status, session->recruiting, session->metrics);
	if (session->privacy[0] != '\0')
		append(state, sizeof(state), " | %s", session->privacy);
	if (session->secagg[0] != '\0')
		append(state, sizeof(state), " | secure aggregation: %s", session->secagg);
	if (session->expected_end[0] != '\0')
		append(state, sizeof(state), " | expected end: %s", session->expected_end);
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
	printf("%s%s%s%s\n", state, has_notice ? "\n  notice: " : "", has_notice ? session->notices : "", reasons);
	fflush(stdout);
	strcpy(cards->stage, stage);
	cards->has_estimate |= has_first_estimate;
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
