/*
 * command.c
 *		A trainer that is a command, run for each task.
 */
#include "trainer/command.h"

#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/stop.h"
#include "trainer/child.h"
#include "trainer/contract.h"

typedef struct Command
{
	FedTrainer	base;
	const char *text;
} Command;

static bool
watch(FedChild *child, FedTerm *term, FedError *err)
{
	for (;;)
	{
		short		ended = 0;
		bool		go_on = fed_poll(child->link, POLLIN, FED_LOOK_SECONDS, &ended) || fed_error_stopped(err);

		if (go_on && ended != 0)
		{
			int			status = fed_child_wait(child);

			return fed_child_judge(status, child, err);
		}
		if (!go_on || !fed_term_goes_on(term, 0, 0, err))
		{
			(void) fed_child_end(child);
			return false;
		}
	}
}

bool
fed_command_run(const char *command, const char *const *environment, double timeout, bool quote, const FedStep *step, FedError *err)
{
	int			nothing = open("/dev/null", O_RDONLY | O_CLOEXEC);
	/* Standard output may carry our JSON lines; a read from a terminal would stop the group. */
	FedProgram	program = {command, environment, nothing, STDERR_FILENO, quote};
	FedTerm		term = fed_term("the trainer", timeout, step);
	FedChild	child;
	bool		ok = (nothing >= 0 || fed_error_errno(err, "could not open \"/dev/null\"")) && fed_child_start(&child, &program, err);

	if (nothing >= 0)
		close(nothing);
	return ok && watch(&child, &term, err);
}

static bool
train(FedTrainer *base, const FedTask *task, const char *document, FedWork *work, const FedStep *step, FedError *err)
{
	const Command *command = (const Command *) base;
	FedContract contract;
	bool		ok = fed_contract_begin(&contract, task, document, work, err) && fed_step(work->charge, 0, 0, err) &&
		fed_command_run(command->text, (const char *const *) contract.entries, base->timeout, base->quote, step, err);

	fed_contract_end(&contract);
	return ok;
}

static void
free_command(FedTrainer *base)
{
	free(base);
}

static const FedTrainerOps ops = {.train = train, .free = free_command};

FedTrainer *
fed_command_trainer(const char *text, double timeout, bool quote)
{
	Command    *command = calloc(1, sizeof(*command));

	if (command == NULL)
		return NULL;
	command->base = (FedTrainer) {&ops, timeout, quote};
	command->text = text;
	return &command->base;
}
