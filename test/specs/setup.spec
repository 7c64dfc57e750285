# Runs first: every other spec finds the database as it is now. See test/installcheck/fresh-database.
setup { CREATE EXTENSION pgcrypto; CREATE EXTENSION federated; }

session only
step look { SELECT count(*) AS extensions FROM pg_extension WHERE extname = 'federated'; }
permutation look
