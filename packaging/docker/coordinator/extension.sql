-- Once, in the database that POSTGRES_DB names, when the volume is new.
CREATE EXTENSION federated CASCADE;
