-- After 0.5.0: changes of tables, and functions whose name, arguments or result changed.
ALTER TABLE federated.tasks ADD COLUMN reserves_epsilon boolean NOT NULL DEFAULT false;
