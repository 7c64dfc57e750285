/*
 * confirm.c
 *		Asks the user before an action that is hard to undo.
 */
#include "confirm.h"

#include <stdarg.h>
#include <stdio.h>
#include <strings.h>
#include <unistd.h>

#include "common/terminal.h"
#include "common/text.h"

bool
fed_confirm(FedError *err, const char *format,...)
{
	char		question[2000];
	char		answer[16] = "";
	va_list		arguments;

	if (!isatty(STDIN_FILENO))
		return true;
	va_start(arguments, format);
	vsnprintf(question, sizeof(question), format, arguments);
	va_end(arguments);
	fed_text_clean(question);
	fed_print_message(stderr, "%s [y/N] ", question);
	if (fgets(answer, sizeof(answer), stdin) == NULL)
		fputc('\n', stderr);
	fed_text_trim(answer);
	return strcasecmp(answer, "y") == 0 || strcasecmp(answer, "yes") == 0 ||
		fed_error_set(err, FED_ERR_LOCAL, "it was not confirmed");
}
