/*
 * manpage.c
 *		fed manpage: the help texts of all commands as a man page.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "commands.h"
#include "common/terminal.h"
#include "options.h"

static const char usage[] =
"usage: fed manpage\n"
"  Prints the man page fed(1), which lists the options of all commands. To read it: fed manpage | man -l -\n";

static const char head[] =
".\\\" -*- coding: UTF-8 -*-\n"
".TH FED 1 \"\" \"federated " FED_VERSION "\"\n"
".SH NAME\nfed \\- federated learning with a PostgreSQL coordinator\n"
".SH SYNOPSIS\n.B fed\n.I COMMAND\n[\\fIARGUMENT\\fR]... [\\fIOPTION\\fR]...\n"
".SH DESCRIPTION\n"
"Runs Islands, the clients that train on a site's data, and manages workloads, model versions and sessions.\n"
"A command finds the coordinator through \\-\\-dsn or \\-\\-url, then libpq's PG* variables, then the login saved by\n"
"\\fBfed login\\fR.\n";

static const char tail[] =
".SH EXIT STATUS\n" FED_EXIT_STATUS "\n"
".SH FILES\n.TP\n.I ~/.config/federated/login/\nThe saved login. XDG_CONFIG_HOME replaces ~/.config.\n";

/* In a child process, because a command exits after printing its help. Does not return. */
static void
print_help(const FedCommand *command)
{
	char	   *name = strdup(command->name);
	char	   *verb = strchr(name, ' ');
	char	   *words[] = {"fed", name, "--help", NULL, NULL};

	if (command->run != NULL)
		exit(command->run(1, words + 2));
	if (verb != NULL)
	{
		*verb = '\0';
		words[2] = verb + 1;
		words[3] = "--help";
	}
	execvp(fed_python_program(), words);
	if (command->fallback != NULL)
		exit(command->fallback(1, words + (verb == NULL ? 2 : 3)));
	printf("Needs " FED_NEEDS_PACKAGE ".\n");
	exit(FED_EXIT_OK);
}

static bool
print_escaped_help(const FedCommand *command)
{
	int			ends[2];
	int			status;
	pid_t		child;
	bool		line_begins = true;

	if (fflush(stdout) != 0 || pipe(ends) != 0 || (child = fork()) < 0)
		return false;
	if (child == 0)
	{
		dup2(ends[1], STDOUT_FILENO);
		print_help(command);
	}
	close(ends[1]);
	for (char c; read(ends[0], &c, 1) == 1; line_begins = c == '\n')
		printf("%s%s%c", line_begins ? "\\&" : "", c == '-' || c == '\\' ? "\\" : "", c == '\\' ? 'e' : c);
	close(ends[0]);
	return waitpid(child, &status, 0) == child && status == 0;
}

int
fed_cmd_manpage(int argc, char **argv)
{
	fed_options_parse(argc, argv, usage, fed_no_options, &(FedCommon) {0}, NULL, 0);
	fputs(head, stdout);
	for (const FedCommand *c = fed_commands; c->name != NULL; c++)
	{
		if (c->group != NULL)
			printf(".SH \"%s\"\n", c->group);
		printf(".SS \"fed %s: %s\"\n.nf\n", c->name, c->summary);
		if (!print_escaped_help(c))
		{
			/* A pager that has quit needs no message. */
			if (!ferror(stdout))
				fed_print_message(stderr, "fed: could not get the help text of \"fed %s\"\n", c->name);
			return FED_EXIT_FAILED;
		}
		puts(".fi");
	}
	fputs(tail, stdout);
	return FED_EXIT_OK;
}
