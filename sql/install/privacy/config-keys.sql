-- Differential privacy: keys of a session's configuration.

INSERT INTO federated.config_keys (key, type, minimum, exclusive, maximum, choices, default_value, description) VALUES
('dp_sigma', 'number', 0, true, 1000, NULL, NULL, 'Enable differential privacy with this noise multiplier: the standard deviation of the noise divided by the clip norm'),
('dp_mode', 'text', NULL, false, NULL, '{central,local,distributed,record}', NULL, 'central: the coordinator clips updates and adds noise to the sum. local: each Island clips its own update and adds noise. distributed: the Islands add noise together, set automatically by secure_aggregation. record: Islands protect each row or person by DP-SGD, which suits a few sites. If not set: record if that is the workload''s default, if it was created with epsilon, or if its recipe is table, text or image and the config and all invited Islands allow it; otherwise central, or distributed with secure_aggregation'),
('dp_unit', 'text', NULL, false, NULL, '{conversation}', NULL,
 'With dp_mode record and the recipe chat: state epsilon for one conversation, and admit only sites that protect'
 ' conversations. If not set: epsilon is stated for one row or person'),
('dp_clip_norm', 'number', 0, true, 1000000, NULL, NULL, 'Maximum L2 norm of an update. Larger updates are scaled down. If not set: 1'),
('dp_adaptive_clip', 'object', NULL, false, NULL, NULL, NULL, 'Instead of dp_clip_norm: adapt the clip norm to a quantile of the norms. {"initial", "quantile", "learning_rate", "count_noise"}. Defaults: 0.1, 0.5, 0.2, and a twentieth of the Islands in a round, but at least dp_sigma. Not with dp_mode local'),
('dp_delta', 'number', 0, true, 1, NULL, NULL, 'Delta for which epsilon is reported, at most 1 / participants. If not set: the smaller of 0.00001 and 1 / (10 × participants)'),
('epsilon_budget', 'number', 0, true, 1000000, NULL, NULL,
 'Maximum epsilon that the session may spend. Training ends before a round that would exceed it. With dp_mode record'
 ' it chooses the noise, unless dp_sigma is set. On a workload that was created with epsilon, it is the session''s'
 ' share, and required unless dp_sigma is set'),
('dp_weighting', 'text', NULL, false, NULL, '{uniform,samples}', NULL, 'uniform: every update has the same weight. samples: the weight grows with the samples, up to dp_sample_cap. If not set: uniform'),
('dp_sample_cap', 'integer', 1, false, 1000000000000, NULL, NULL, 'With dp_weighting samples: number of samples from which an update has full weight'),
('dp_divisor', 'number', 0, true, 1000000000, NULL, NULL, 'The noised sum is divided by this number, however many Islands take part. If not set: the planned number of Islands in a round'),
('dp_sampling', 'text', NULL, false, NULL, '{none,poisson,fixed}', NULL, 'How participation_fraction selects Islands. none: the usual sample, no privacy gain. poisson: each Island independently. fixed: a fixed number at random. If not set: none');

INSERT INTO federated.config_conflicts (private, stage, key, condition, allowed) VALUES
(true, 'private', 'dp_mode', '$.given.dp_mode == "distributed" && !($.secure_aggregation == true)',
 'central or local, because distributed requires secure_aggregation'),
(true, 'private', 'dp_adaptive_clip', '$.dp_mode == "local" && exists($.given.dp_adaptive_clip)',
 'with dp_mode local, the coordinator does not know the norms before clipping'),
(true, 'private', 'dp_clip_norm', 'exists($.given.dp_clip_norm) && exists($.given.dp_adaptive_clip)',
 'dp_adaptive_clip adapts the clip norm; set its key "initial" instead'),
(true, 'private', 'dp_adaptive_clip', 'exists($.given.dp_adaptive_clip.count_noise) && $.dp_sigma >= 2 * $.given.dp_adaptive_clip.count_noise',
 'count_noise must be above half of dp_sigma, which is {dp_sigma}; otherwise counting alone exceeds the privacy cost of the round'),
(true, 'private', 'aggregation', '$.dp_mode != "local" && $.aggregation != "mean"', 'only a mean of clipped updates limits the influence of one participant');

-- Each Island adds its own noise
INSERT INTO federated.config_conflicts (private, stage, key, condition, allowed)
SELECT true, 'private', k.key, k.condition::jsonpath, 'it needs dp_mode central, in which the server adds noise to the sum'
FROM (VALUES ('dp_weighting', '$.dp_mode == "local" && exists($.given.dp_weighting)'), ('dp_sample_cap', '$.dp_mode == "local" && exists($.given.dp_sample_cap)'),
			 ('dp_divisor', '$.dp_mode == "local" && exists($.given.dp_divisor)')) k (key, condition);
INSERT INTO federated.config_conflicts (private, stage, key, condition, allowed) VALUES
(true, 'private', 'dp_sampling', '$.dp_mode == "local" && $.given.dp_sampling != "none"',
 'with dp_mode local the coordinator sees each update, so sampling adds no privacy');

-- The server adds it to the sum: there must be a bound on what one participant changes.
INSERT INTO federated.config_conflicts (private, stage, key, condition, allowed) VALUES
(true, 'private', 'weighting', '$.dp_mode == "central" && exists($.given.weighting)', 'use dp_weighting instead, which limits the weights'),
(true, 'private', 'dp_weighting', '$.dp_mode == "central" && $.given.dp_weighting == "samples" && !exists($.given.dp_sample_cap)',
 'weighting by samples needs dp_sample_cap, so that no weight is above 1'),
(true, 'private', 'dp_sample_cap', '$.dp_mode == "central" && exists($.given.dp_sample_cap) && !($.given.dp_weighting == "samples")', 'it needs dp_weighting samples');

-- The number of intermittent Islands at the start says nothing about the size of later rounds.
INSERT INTO federated.config_conflicts (private, stage, key, condition, allowed) VALUES
(true, 'private', 'dp_sampling', '$.intermittent == true && $.dp_sampling != "none"',
 'with intermittent it must be none, because a secret sample cannot replace offline Islands, and empty rounds would spend the budget'),
(true, 'private', 'intermittent', '$.intermittent == true && $.dp_mode == "central" && !exists($.dp_divisor)',
 'the size of a round varies, so set buffer_size, or set dp_divisor to the number of updates that you expect in a round');

-- A metric is not released with noise, so nothing that it decides is private.
INSERT INTO federated.config_conflicts (private, stage, key, condition, allowed)
SELECT true, 'private', k.key, k.condition::jsonpath, 'metrics have no noise, so decisions based on them would leak more than epsilon'
FROM (VALUES ('target', 'exists($.given.target)'), ('patience', 'exists($.given.patience)'), ('best_metric', 'exists($.given.best_metric)'),
			 ('best_goal', 'exists($.given.best_goal)')) k (key, condition);
INSERT INTO federated.config_conflicts (private, stage, key, condition, allowed) VALUES
(true, 'private', 'publish', '$.given.publish == "best"',
 'metrics have no noise, so selecting the best version would leak more than epsilon; allowed: last'),
(true, 'private', 'keep_versions', '$.given.keep_versions == "best"',
 'metrics have no noise, so selecting the best version would leak more than epsilon; allowed: all, last'),
(true, 'private', 'contribution', '$.given.contribution == true', 'contributions are measured without noise'),
(true, 'private', 'min_updates', '$.given.dp_sampling == "poisson" && exists($.given.min_updates)',
 'with dp_sampling poisson a round must accept any number of sampled Islands, even none');

-- The rounding of these encodings is an error of its own beside the noise. top_k also sends what earlier rounds have left,
-- about which the accounting of a round knows nothing.
INSERT INTO federated.config_conflicts (private, stage, key, condition, allowed) VALUES
(true, 'complete', 'update_encoding', 'exists($.dp_sigma) && !($.secure_aggregation == true) && $.given.update_encoding == "top_k"',
 'top_k sends parts of earlier rounds, which this round''s privacy charge does not cover; allowed: f32, f16, bf16'),
(true, 'complete', 'update_encoding', 'exists($.dp_sigma) && !($.secure_aggregation == true) && $.given.update_encoding == "int8"',
 'int8 adds a rounding error that the accounting does not cover; allowed: f32, f16, bf16');

-- Record-level privacy. A session's plan removes dp_mode record before its config is resolved.
INSERT INTO federated.config_conflicts (stage, key, condition, allowed) VALUES
('given', 'dp_mode', '$.dp_mode == "record"',
 'central, local or distributed. To plan a session with the mode record, use federated_plan_session()'),
('given', 'dp_unit', 'exists($.dp_unit)', 'no value, unless dp_mode is record');
INSERT INTO federated.config_conflicts (private, stage, key, condition, allowed) VALUES
(true, 'record', 'dp_mode', '$.dp_mode != "record"', 'the workload has record-level privacy, so the mode must be record'),
(true, 'record', 'local_steps', 'exists($.local_steps)',
 'the accounting of record-level privacy fixes the steps of a round'),
(true, 'record', 'buffer_size', 'exists($.buffer_size)', 'an Island may train more often than there are buffered rounds, which the budget does not cover');
INSERT INTO federated.config_conflicts (private, stage, key, condition, allowed)
SELECT true, 'record', k.key, format('exists($.%s)', k.key)::jsonpath,
	   'it belongs to participant-level privacy (dp_mode central), but this session has record-level privacy'
FROM federated.config_keys k WHERE k.key LIKE E'dp\\_%' AND k.key NOT IN ('dp_mode', 'dp_sigma', 'dp_unit')
ORDER BY k.key COLLATE "C";
INSERT INTO federated.config_conflicts (private, stage, key, condition, allowed)
SELECT true, 'record', k.key, coalesce(k.condition, format('exists($.%s)', k.key))::jsonpath,
	   'with record-level privacy sites evaluate only the last version, which is always the result'
FROM (VALUES ('target', NULL), ('patience', NULL), ('best_metric', NULL), ('best_goal', NULL), ('evaluate_every', NULL), ('secagg_metric_bounds', NULL),
			 ('publish', '$.publish == "best"'),
			 ('algorithm', '$.algorithm == "q_fed_avg"'), ('aggregation', '$.aggregation == "q_fed_avg"')) k (key, condition);

-- Record-level privacy on a chat model with public examples. The recipe derives its step size from the noise.
INSERT INTO federated.config_conflicts (private, stage, key, condition, allowed)
SELECT true, 'correction', k.key, k.condition::jsonpath,
	   'the session trains only a correction of the output layer, ' || k.remedy
FROM (VALUES ('lora', '$.lora != "both"', 'and no adapter; omit the key, or set it to "both"'),
			 ('train_turns', 'exists($.train_turns)', 'which is a single tensor; omit the key'),
			 ('aggregation', '$.aggregation == "product_mean"', 'which has no factors; use mean'),
			 ('server_optimizer', '$.server_optimizer != "fed_avg"',
			  'whose step size follows from its noise; use the algorithm fed_avg or fed_prox')) k (key, condition, remedy);
INSERT INTO federated.config_conflicts (private, stage, key, condition, allowed)
SELECT true, 'private adapter', k.key, k.condition::jsonpath,
	   'the workload trains only the matrices B of its adapter, ' || k.remedy
FROM (VALUES ('lora', '$.lora != "zero_factor"', 'in every round; omit the key'),
			 ('train_turns', 'exists($.train_turns)', 'all at once; omit the key'),
			 ('aggregation', '$.aggregation == "product_mean"', 'whose mean is exact; use mean'),
			 ('algorithm', '$.algorithm != "fed_avg" && $.algorithm != "fed_prox"',
			  'with a step size that follows from the noise; use fed_avg or fed_prox'),
			 ('server_optimizer', '$.server_optimizer != "fed_avg"',
			  'with a step size that follows from the noise; use fed_avg')) k (key, condition, remedy);
