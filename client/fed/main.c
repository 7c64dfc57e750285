/*
 * main.c
 *		fed: trains on an Island, moves models, starts and watches sessions.
 */
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "commands.h"
#include "common/log.h"
#include "common/stop.h"
#include "common/terminal.h"
#include "options.h"
#include "server/http/authorities.h"

/* Runs the Python package's program, which never calls this one for its own commands. Returns if it is missing. */
static int
hand_on(char **argv, const char *what)
{
	execvp(fed_python_program(), argv);
	fed_print_message(stderr, "fed: %s requires " FED_NEEDS_PACKAGE "\n", what);
	return FED_EXIT_USAGE;
}

static bool
is_help(const char *word)
{
	return strcmp(word, "--help") == 0 || strcmp(word, "-h") == 0;
}

/* Whether commands of two words begin with it. */
static bool
is_object(const char *word)
{
	for (const FedCommand *c = fed_commands; c->name != NULL; c++)
	{
		if (strncmp(c->name, word, strlen(word)) == 0 && c->name[strlen(word)] == ' ')
			return true;
	}
	return false;
}

static bool
has_export_format(int argc, char **argv)
{
	for (int i = 0; i < argc && strcmp(argv[i], "--") != 0; i++)
	{
		if (strcmp(argv[i], "--as") == 0 || strncmp(argv[i], "--as=", 5) == 0)
			return true;
	}
	return false;
}

/* Compares with whole names and with verbs, so that "fed sesion list" and "fed rollback" both get a suggestion. */
static int
refuse_command(const char *first, const char *second)
{
	FedSuggestion best = {0};
	char		both[200];
	char		suggestion[100] = "";

	snprintf(both, sizeof(both), "%s%s%s", first, second == NULL ? "" : " ", second == NULL ? "" : second);
	for (const FedCommand *c = fed_commands; c->name != NULL; c++)
	{
		const char *verb = strchr(c->name, ' ');

		if (verb == NULL)
			fed_suggest(&best, first, c->name, c->name);
		else if (!is_object(first))
		{
			fed_suggest(&best, both, c->name, c->name);
			fed_suggest(&best, first, verb + 1, c->name);
		}
		else if (second != NULL && strncmp(c->name, first, strlen(first)) == 0)
			fed_suggest(&best, second, verb + 1, c->name);
	}
	if (best.name != NULL)
		snprintf(suggestion, sizeof(suggestion), "; did you mean \"fed %s\"?", best.name);
	fed_print_message(stderr, "fed: unknown command \"%s\"%s\nfed help --all lists all commands.\n",
					  is_object(first) ? both : first, suggestion);
	return FED_EXIT_USAGE;
}

/* The first asks, the second insists. */
static void
on_signal(int signal_number)
{
	if (fed_stop_request() > 1)
		_exit(128 + signal_number);
}

static void
catch_signals(void)
{
	struct sigaction action = {.sa_handler = on_signal};

	sigaction(SIGINT, &action, NULL);
	sigaction(SIGTERM, &action, NULL);
	signal(SIGPIPE, SIG_IGN);
}

/* A file or pipe that is opened gets the number of a closed standard stream, and then what is printed there. */
static void
fill_standard_streams(void)
{
	int			fd;

	do
		fd = open("/dev/null", O_RDWR);
	while (fd >= 0 && fd <= STDERR_FILENO);
	if (fd >= 0)
		close(fd);
}

static int
run(const FedCommand *command, int argc, char **argv)
{
	int			skipped = strchr(command->name, ' ') == NULL ? 2 : 3;
	FedError	err;

	if (command->run == NULL && command->fallback == NULL)
		return hand_on(argv, command->name);
	if (command->run == NULL)
		execvp(fed_python_program(), argv);
	if (command->run == fed_cmd_model_export && has_export_format(argc, argv))
		return hand_on(argv, "--as");
	if (!fed_stop_init(&err))
		return fed_fail(NULL, &err);
	catch_signals();
	fed_find_authorities();
	return (command->run != NULL ? command->run : command->fallback) (argc - skipped, argv + skipped);
}

static int
dispatch(int argc, char **argv)
{
	bool		two_words = is_object(argv[1]);
	char		name[200];

	if (is_help(argv[1]) || (two_words && (argc == 2 || is_help(argv[2]))))
	{
		bool		asked = !two_words || argc > 2;

		fed_print_commands(asked ? stdout : stderr, two_words ? argv[1] : NULL, false);
		return asked ? FED_EXIT_OK : FED_EXIT_USAGE;
	}
	snprintf(name, sizeof(name), "%s%s%s", argv[1], two_words ? " " : "", two_words ? argv[2] : "");
	for (const FedCommand *c = fed_commands; c->name != NULL; c++)
	{
		if (strcmp(name, c->name) == 0 && strchr(argv[1], ' ') == NULL)
			return run(c, argc, argv);
	}
	return refuse_command(argv[1], argv[2]);
}

int
main(int argc, char **argv)
{
	fill_standard_streams();
	if (argc < 2)
	{
		fed_print_commands(stderr, NULL, false);
		return FED_EXIT_USAGE;
	}
	if (argc == 2 && strcmp(argv[1], "--version") == 0)
	{
		puts("fed " FED_VERSION);
		return FED_EXIT_OK;
	}
	if (argc == 3 && (strcmp(argv[1], "help") == 0 || is_help(argv[1])) && strcmp(argv[2], "--all") == 0)
	{
		fed_print_commands(stdout, NULL, true);
		return FED_EXIT_OK;
	}
	/* "fed help COMMAND" is "fed COMMAND --help". */
	if (strcmp(argv[1], "help") == 0)
	{
		memmove(argv + 1, argv + 2, (size_t) (argc - 2) * sizeof(*argv));
		argv[argc - 1] = "--help";
	}
	return dispatch(argc, argv);
}
