/*
 * commands.c
 *		The table of all commands, fed --help, and shell completion.
 */
#include "commands.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/terminal.h"
#include "options.h"

#define SUMMARY_INDENT 19

const FedCommand fed_commands[] = {
	{"At a site", "join", NULL, "take part in federated learning with a data file"},
	{NULL, "status", NULL, "show the Islands that have joined from this machine"},
	{NULL, "ask", NULL, "get answers or predictions from a trained model"},
	{NULL, "model serve", NULL, "serve a trained model to applications over HTTP"},
	{NULL, "keys", NULL, "verify the other sites' keys for secure aggregation"},
	{NULL, "batch", NULL, "submit a site's jobs to Slurm whenever there is work"},
	{NULL, "partners", NULL, "show a workload's purpose and partners, and agree to changes"},
	{NULL, "leave", NULL, "withdraw consent to train"},

	{"Workloads and models", "workload create", NULL, "create a workload that sites train with a recipe"},
	{NULL, "workload set", NULL, "change a workload's purpose, end date or options"},
	{NULL, "workload upload-base", NULL, "store a workload's base model on the coordinator, for its sites"},
	{NULL, "workload cancel-upload", fed_cmd_workload_cancel_upload, "cancel an unfinished base upload or import"},
	{NULL, "simulate", NULL, "try federation on your own data, with simulated sites"},
	{NULL, "workload invite", NULL, "print an invitation code for a site", fed_cmd_workload_invite},
	{NULL, "workload revoke", fed_cmd_workload_revoke, "revoke a site's unused invitation code"},
	{NULL, "workload remove", fed_cmd_workload_remove, "remove a site from a workload"},
	{NULL, "workload share", fed_cmd_workload_share, "allow another creator to start sessions on a workload"},
	{NULL, "workload unshare", fed_cmd_workload_unshare, "take back a creator's right to start sessions"},
	{NULL, "workload show", fed_cmd_workload_show, "show a workload's model, sites and sessions"},
	{NULL, "workload list", fed_cmd_workload_list, "list workloads"},
	{NULL, "workload delete", fed_cmd_workload_delete, "delete a workload with its model versions"},
	{NULL, "island list", fed_cmd_island_list, "list Islands, or show which can train a workload"},
	{NULL, "model list", fed_cmd_model_list, "list the model versions of a workload"},
	{NULL, "model validate", NULL, "estimate how well a model does on new rows and at new sites"},
	{NULL, "model report", NULL, "write the study report of a model version as HTML"},
	{NULL, "model rollback", fed_cmd_model_rollback, "make another model version current"},
	{NULL, "model import", fed_cmd_model_import, "import a safetensors file into a workload"},
	{NULL, "model export", fed_cmd_model_export, "export a model version for PEFT, Ollama or as safetensors"},
	{NULL, "trace", NULL, "show which model version a file was exported from"},

	{"Sessions", "session start", fed_cmd_session_start, "start a training session"},
	{NULL, "session list", fed_cmd_session_list, "list sessions"},
	{NULL, "session show", fed_cmd_session_show, "show the state of a session"},
	{NULL, "session watch", fed_cmd_session_watch, "follow a session until it ends"},
	{NULL, "session pause", fed_cmd_session_pause, "pause a session"},
	{NULL, "session resume", fed_cmd_session_resume, "resume a paused session"},
	{NULL, "session cancel", fed_cmd_session_cancel, "cancel a session without a result"},
	{NULL, "session delete", fed_cmd_session_delete, "delete a session that has ended"},

	{"Islands with your own trainer", "new", NULL, "create a project with a model, a simulation and an Island"},
	{NULL, "island enroll", fed_cmd_island_enroll, "exchange an invitation for the Island's first token"},
	{NULL, "island run", fed_cmd_island_run, "run an Island: take tasks, train and send updates"},
	{NULL, "island step", fed_cmd_island_step, "run the tasks that are due and exit, for cron and Slurm"},
	{NULL, "island keygen", fed_cmd_island_keygen, "create an identity key for secure aggregation"},
	{NULL, "island trust", fed_cmd_island_trust, "manage the trusted identity keys of other Islands"},
	{NULL, "island budget", fed_cmd_island_budget, "show the record-level epsilon that a ledger has spent"},
	{NULL, "island policy", fed_cmd_island_policy, "check a policy file"},
	{NULL, "island gate", fed_cmd_island_gate, "show what a policy lets an Island send"},
	{NULL, "base download", fed_cmd_base_download, "download a workload's base model into a folder"},
	{NULL, "base upload", fed_cmd_base_upload, "upload the files that a workload records as its base model"},
	{NULL, "install-model", NULL, "install each session's result (for use with --on-version)"},

	{"Setup", "serve", NULL, "run a coordinator from a folder, without root"},
	{NULL, "doctor", NULL, "check that this machine's CPU and GPU train and answer correctly"},
	{NULL, "login", fed_cmd_login, "save a coordinator's address, CA and token for later commands"},
	{NULL, "logout", fed_cmd_logout, "delete the saved login"},
	{NULL, "connection", fed_cmd_connection, "show which coordinator commands connect to"},
	{NULL, "completion", fed_cmd_completion, "print the completion script for bash and zsh"},
	{NULL, "manpage", fed_cmd_manpage, "print the man page"},
	{NULL, NULL, NULL, NULL}
};

const char *
fed_python_program(void)
{
	const char *program = getenv("FEDERATED_PYTHON");

	return program == NULL ? "fed-python" : program;
}

/* Looks as execvp() does, without paying for the start of Python. */
static bool
has_package(void)
{
	const char *program = fed_python_program();
	const char *folders = getenv("PATH");

	if (strchr(program, '/') != NULL)
		return access(program, X_OK) == 0;
	while (folders != NULL && *folders != '\0')
	{
		int			length = (int) strcspn(folders, ":");
		char		path[4096];

		snprintf(path, sizeof(path), "%.*s/%s", length, folders, program);
		if (access(path, X_OK) == 0)
			return true;
		folders += length + (folders[length] == ':');
	}
	return false;
}

/* The commands of the guides, in the order in which a new user needs them. */
static const char *const main_commands[] = {
	"simulate", "serve", "login", "workload create", "workload invite", "join", "session start", "status",
	"workload show", "ask", "model serve", "model export", NULL
};

/* Returns whether the line has the mark for a missing Python package. */
static bool
print_command(FILE *out, const FedCommand *command, bool installed)
{
	bool		missing = command->run == NULL && command->fallback == NULL && !installed;
	char		line[200];

	snprintf(line, sizeof(line), "  %-15s  %s%s", command->name, command->summary, missing ? " *" : "");
	fed_print_wrapped(out, line, 0, SUMMARY_INDENT, fed_terminal_width(out));
	return missing;
}

static bool
print_main_commands(FILE *out, bool installed)
{
	bool		marked = false;

	fputs("\nMain commands:\n", out);
	for (const char *const *name = main_commands; *name != NULL; name++)
	{
		for (const FedCommand *c = fed_commands; c->name != NULL; c++)
		{
			if (strcmp(*name, c->name) == 0)
				marked |= print_command(out, c, installed);
		}
	}
	return marked;
}

static bool
print_by_subject(FILE *out, const char *object, bool installed)
{
	bool		marked = false;

	for (const FedCommand *c = fed_commands; c->name != NULL; c++)
	{
		if (object != NULL && (strncmp(c->name, object, strlen(object)) != 0 || c->name[strlen(object)] != ' '))
			continue;
		if (object == NULL && c->group != NULL)
			fprintf(out, "\n%s:\n", c->group);
		marked |= print_command(out, c, installed);
	}
	return marked;
}

/* A pipe always gets all commands, because the completion and scripts read them there. */
void
fed_print_commands(FILE *out, const char *object, bool all)
{
	bool		installed = has_package();
	bool		only_main = !all && object == NULL && fed_terminal_width(out) > 0;
	bool		marked;

	if (object == NULL)
		fputs("usage: fed COMMAND [ARGUMENT]... [OPTION]...\n", out);
	else
		fprintf(out, "usage: fed %s COMMAND [ARGUMENT]... [OPTION]...\n", object);
	marked = only_main ? print_main_commands(out, installed) : print_by_subject(out, object, installed);
	fed_print_message(out, "%s", marked ? "\n* Requires " FED_NEEDS_PACKAGE ".\n" : "\n");
	fed_print_message(out, "fed COMMAND --help shows the options of a command, and fed --version the version.\n");
	if (only_main)
		fed_print_message(out, "fed help --all lists all commands.\n");
	else if (object == NULL)
		fed_print_message(out, "A coordinator serves the manual at https://HOST/get/manual/.\n"
						  "Exit status: " FED_EXIT_STATUS "\n");
}

static const char completion_usage[] =
"usage: fed completion\n"
"  Prints a script that completes commands and options in bash and zsh. To use it, add this line\n"
"  to ~/.bashrc or ~/.zshrc: eval \"$(fed completion)\"\n";

/* It reads the help texts on each use, so it knows the Python package's options and never gets out of date. */
static const char completion_script[] =
"if [ -n \"${ZSH_VERSION-}\" ]; then\n"
"\tcommand -v compdef >/dev/null || { autoload -U compinit && compinit; }\n"
"\tautoload -U bashcompinit && bashcompinit\n"
"fi\n"
"_fed() {\n"
"\tlocal program=${COMP_WORDS[0]} word=${COMP_WORDS[COMP_CWORD]} names verbs choices=''\n"
"\tnames=$(\"$program\" --help 2>/dev/null | sed -nE 's/^  ([a-z-]+( [a-z-]+)?)  .*/\\1/p')\n"
"\tverbs=$(printf '%s\\n' \"$names\" | awk -v object=\"${COMP_WORDS[1]}\" '$1 == object && NF == 2 { print $2 }')\n"
"\tif [ \"$COMP_CWORD\" = 1 ]; then\n"
"\t\tchoices=$(printf '%s\\n' \"$names\" | cut -d ' ' -f 1 | sort -u)\n"
"\telif [ \"$COMP_CWORD\" = 2 ] && [ -n \"$verbs\" ]; then\n"
"\t\tchoices=$verbs\n"
"\telif [ \"${word#-}\" != \"$word\" ]; then\n"
"\t\tchoices=$(\"$program\" \"${COMP_WORDS[1]}\" ${verbs:+\"${COMP_WORDS[2]}\"} --help 2>/dev/null |\n"
"\t\t\tsed -nE 's/^  (--[a-z-]+).*/\\1/p')\n"
"\tfi\n"
"\tCOMPREPLY=($(compgen -W \"$choices\" -- \"$word\"))\n"
"}\n"
"complete -o default -F _fed fed\n";

int
fed_cmd_completion(int argc, char **argv)
{
	fed_options_parse(argc, argv, completion_usage, fed_no_options, &(FedCommon) {0}, NULL, 0);
	fputs(completion_script, stdout);
	return FED_EXIT_OK;
}
