-- Validation: keys of a session's configuration.

INSERT INTO federated.config_keys (key, type, description) VALUES
('validation', 'object', 'Set by federated_start_validation().'
 ' Makes the session one part of the cross-validation of a version:'
 ' {"version", "run", "parts"}, with "fold" (1 to parts) or "left_out" (a host_id).'
 ' The text "changed" names the settings that differ from the version''s training,'
 ' and "departed" the sites that have left');

INSERT INTO federated.config_conflicts (stage, key, condition, allowed) VALUES
('validation', 'validation', 'exists($.validation) && !exists($.validation ? (@.version.type() == "number" && @.run.type() == "string"'
 ' && @.parts.type() == "number" && @.parts >= 2 && @.parts == @.parts.floor() && (@.left_out.type() == "string" && !exists(@.fold)'
 ' || @.fold.type() == "number" && @.fold == @.fold.floor() && @.fold >= 1 && @.fold <= @.parts && @.parts <= 20 && $.total_rounds > 0 && !exists(@.left_out))))',
 'an object with the number "version", the text "run" and at least 2 "parts"; and either "left_out" (a host_id), or in a session that trains "fold" (1 to parts, at most 20)'),
('validation', 'validation', 'exists($.validation.fold) && $.has_recipe == false', 'no fold, because only a recipe divides the rows into folds'),
('validation', 'make_current', '$.make_current != "never"', 'only never in a session that validates'),
('validation', 'secagg_metrics', '$.secagg_metrics == "none"', 'masked or visible in a session that validates'),
('validation', 'publish', '$.publish != "last"', 'only last in a session that validates, because held-out rows must choose nothing'),
('validation', 'target', 'exists($.target)', 'not in a session that validates, because held-out rows must choose nothing'),
('validation', 'patience', 'exists($.patience)', 'not in a session that validates, because held-out rows must choose nothing'),
('complete', 'aggregation', 'exists($.validation.fold) && $.rule.reports[*] == "{evaluation,loss}"',
 'any other rule in a fold, because {aggregation} weights the updates by their held-out loss');
