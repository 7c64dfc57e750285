-- The update has reached its second script. The trigger of unfinished.sql must fire before its table can be dropped.
SET CONSTRAINTS federated.refuse_unfinished_update IMMEDIATE;
DROP TABLE federated.unfinished_update;
DROP FUNCTION federated.refuse_unfinished_update();

