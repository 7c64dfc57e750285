/*
 * extension_name.h
 *		The extension's name in pg_extension.
 */
#ifndef FED_BASE_EXTENSION_NAME_H
#define FED_BASE_EXTENSION_NAME_H

#define FED_EXTENSION_NAME	"federated"

#endif							/* FED_BASE_EXTENSION_NAME_H */
