/*
 * login.h
 *		The saved login, and the order in which connection settings apply.
 */
#ifndef FED_FED_LOGIN_H
#define FED_FED_LOGIN_H

#include "server.h"

/* Like fed_open_transport, but uses the saved login if nothing else names a coordinator. */
extern FedTransport *fed_open_coordinator(FedCommon *common, int *exit_code);

/* Reads a token or invitation from standard input. A terminal shows the prompt, and no echo. malloc'd. */
extern char *fed_ask_secret(const char *prompt, FedError *err);

#endif							/* FED_FED_LOGIN_H */
