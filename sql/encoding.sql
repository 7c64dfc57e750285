-- Only databases in UTF-8 take the extension.
CREATE DATABASE regression_federated_latin1 ENCODING 'LATIN1' LC_COLLATE 'C' LC_CTYPE 'C' TEMPLATE template0;
\set SHOW_CONTEXT never
SELECT current_database() AS here \gset
\c regression_federated_latin1
SET client_min_messages = error;
CREATE EXTENSION pgcrypto;
CREATE EXTENSION federated;
\c :here
DROP DATABASE regression_federated_latin1;
