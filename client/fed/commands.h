/*
 * commands.h
 *		The table of all commands of fed, including those of the Python package.
 */
#ifndef FED_FED_COMMANDS_H
#define FED_FED_COMMANDS_H

#include <stdbool.h>
#include <stdio.h>

typedef struct FedCommand
{
	const char *group;			/* heading in fed --help; NULL: that of the row above */
	const char *name;			/* one or two words; NULL ends the table */
	int			(*run) (int argc, char **argv); /* NULL: the Python package has it */
	const char *summary;
	int			(*fallback) (int argc, char **argv);	/* runs if the Python package is missing */
} FedCommand;

extern const FedCommand fed_commands[];

#define FED_NEEDS_PACKAGE "the Python package: use the installer at https://COORDINATOR/get/, or pip install ./python in a checkout"

#define FED_EXIT_STATUS "0 success, 1 failure, 2 usage error, 3 cannot connect, 4 refused by the local policy or TLS requirements."

/* All commands, or with an object such as "session" those that begin with it. */
extern void fed_print_commands(FILE *out, const char *object, bool all);

/* The program that has the Python package's commands. */
extern const char *fed_python_program(void);

extern int	fed_cmd_base_download(int argc, char **argv);
extern int	fed_cmd_base_upload(int argc, char **argv);
extern int	fed_cmd_workload_cancel_upload(int argc, char **argv);
extern int	fed_cmd_completion(int argc, char **argv);
extern int	fed_cmd_connection(int argc, char **argv);
extern int	fed_cmd_island_enroll(int argc, char **argv);
extern int	fed_cmd_island_gate(int argc, char **argv);
extern int	fed_cmd_island_keygen(int argc, char **argv);
extern int	fed_cmd_island_list(int argc, char **argv);
extern int	fed_cmd_island_budget(int argc, char **argv);
extern int	fed_cmd_island_policy(int argc, char **argv);
extern int	fed_cmd_island_run(int argc, char **argv);
extern int	fed_cmd_island_step(int argc, char **argv);
extern int	fed_cmd_island_trust(int argc, char **argv);
extern int	fed_cmd_login(int argc, char **argv);
extern int	fed_cmd_logout(int argc, char **argv);
extern int	fed_cmd_manpage(int argc, char **argv);
extern int	fed_cmd_model_export(int argc, char **argv);
extern int	fed_cmd_model_import(int argc, char **argv);
extern int	fed_cmd_model_list(int argc, char **argv);
extern int	fed_cmd_model_rollback(int argc, char **argv);
extern int	fed_cmd_session_cancel(int argc, char **argv);
extern int	fed_cmd_session_delete(int argc, char **argv);
extern int	fed_cmd_session_list(int argc, char **argv);
extern int	fed_cmd_session_pause(int argc, char **argv);
extern int	fed_cmd_session_resume(int argc, char **argv);
extern int	fed_cmd_session_show(int argc, char **argv);
extern int	fed_cmd_session_start(int argc, char **argv);
extern int	fed_cmd_session_watch(int argc, char **argv);
extern int	fed_cmd_workload_delete(int argc, char **argv);
extern int	fed_cmd_workload_remove(int argc, char **argv);
extern int	fed_cmd_workload_share(int argc, char **argv);
extern int	fed_cmd_workload_show(int argc, char **argv);
extern int	fed_cmd_workload_unshare(int argc, char **argv);
extern int	fed_cmd_workload_invite(int argc, char **argv);
extern int	fed_cmd_workload_revoke(int argc, char **argv);
extern int	fed_cmd_workload_list(int argc, char **argv);

#endif							/* FED_FED_COMMANDS_H */
