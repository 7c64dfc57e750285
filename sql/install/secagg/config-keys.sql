-- Secure aggregation: keys of a session's configuration.

INSERT INTO federated.config_keys (key, type, minimum, exclusive, maximum, choices, default_value, description) VALUES
('secure_aggregation', 'boolean', NULL, false, NULL, NULL, NULL, 'Enable secure aggregation: Islands mask their updates,'
 ' so that the coordinator learns only their sum. Required by all secagg_… keys'),
('secagg_mode', 'text', NULL, false, NULL, '{active,semi_honest}', NULL, 'active: protects against a coordinator that deviates from the protocol. semi_honest: protects only against an honest-but-curious coordinator. If not set: active, or semi_honest if none of the session''s Islands has an identity key'),
('secagg_weights', 'text', NULL, false, NULL, '{declared,hidden,unit}', NULL, 'declared: Islands disclose their sample counts. hidden: only the sum of the weights is visible. unit: equal weights, set automatically by dp_sigma. If not set: declared'),
('secagg_max_cohort', 'integer', 3, false, 128, NULL, NULL, 'Maximum number of Islands in a round. A lower number makes rounding errors smaller. If not set: max_participants, else the number of Islands that accept the workload'),
('secagg_sample_cap', 'integer', 1, false, 1000000000, NULL, NULL, 'Maximum weight of an Island, in samples. Required'
 ' with secagg_weights hidden. If not set: at least twice the largest declared count, or 1 with scaffold and fed_dyn,'
 ' which weight all Islands equally. Not allowed with distributed noise'),
('secagg_range', 'number', 0.000001, false, 1000000, NULL, NULL, 'Weight updates are clamped to ± this value; running'
 ' means and variances are not. If not set: the widest range at which the mean has a step below 0.000001, or 0.00001'
 ' after drop-outs, and at least 1. Not allowed with distributed noise, where the clip norm sets the range'),
('secagg_metrics', 'text', NULL, false, NULL, '{masked,visible,none}', NULL, 'masked: only the sums of metrics are'
 ' revealed. visible: metrics are sent unmasked. none: they are not sent. If not set: masked, or none with dp_sigma'),
('secagg_metric_bounds', 'object', NULL, false, NULL, NULL, NULL, 'With secagg_metrics masked: the metrics to sum, each with its maximum absolute value: {"evaluation": {"accuracy": 1}, "training": {"loss": 10}}. A bound for the evaluation''s num_examples weights its means by that count. If not set: the bounds of the workload''s recipe'),
('secagg_max_local_steps', 'integer', 1, false, 1000000000, NULL, NULL, 'With aggregation fed_nova or server_optimizer scaffold: maximum number of local steps in a round. An Island with more steps does not send its update. A lower value makes the mean more exact. If not set: 10000'),
('secagg_max_attempts', 'integer', 1, false, 100, NULL, NULL, 'Maximum number of attempts for a round before the session fails. If not set: 3'),
('secagg_advertise_timeout', 'number', 0, true, 31536000, NULL, NULL, 'Seconds to wait for the keys of a round. If not set: 600'),
('secagg_share_timeout', 'number', 0, true, 31536000, NULL, NULL, 'Seconds to wait for the key shares of a round. If not set: 600'),
('secagg_agree_timeout', 'number', 0, true, 31536000, NULL, NULL, 'Seconds to wait for the signatures on the list of participants. If not set: 600'),
('secagg_reveal_timeout', 'number', 0, true, 31536000, NULL, NULL, 'Seconds to wait for the shares that unmask the sum, before the session fails. If not set: 86400'),
('secagg_max_colluding', 'integer', 0, false, 42, NULL, NULL, 'With dp_sigma: number of Islands in a round that may reveal their noise to the coordinator without weakening the privacy guarantee. Less than a third of min_updates. If not set: the maximum');

-- What needs single updates, or releases more than one sum, cannot be had.
INSERT INTO federated.config_conflicts (stage, key, condition, allowed) VALUES
('masked', 'secagg_metric_bounds', 'exists($.given.secagg_metric_bounds) && $.secagg_metrics != "masked"', 'only with secagg_metrics "masked"'),
('masked', 'secagg_max_local_steps', 'exists($.given.secagg_max_local_steps) && !($.rule.reports[*] == "{training,local_steps}" || $.step.reports[*] == "{training,local_steps}")',
 'only with aggregation fed_nova or server_optimizer scaffold'),
('masked', 'aggregation', '$.aggregation != "mean" && $.aggregation != "fed_nova"', 'only mean or fed_nova with'
 ' secure_aggregation, because other rules compare individual updates'),
('masked', 'grace', 'exists($.given.grace)', 'not with secure_aggregation, where a missing Island delays all others'),
('masked', 'weighting', 'exists($.given.weighting)', 'not with secure_aggregation, where secagg_weights sets the weights'),
('masked', 'contribution', '$.given.contribution == true', 'only false with secure_aggregation, which hides individual updates'),
('masked', 'update_encoding', '$.given.update_encoding != "uint32"', 'only uint32 with secure_aggregation, which sends masked integers'),
('masked', 'download_encoding', '$.download_encoding != "f32"', 'only f32 with secure_aggregation, because Islands'
 ' compare the hashes of their models'),
('masked', 'min_participants', '$.min_participants < 3 || $.min_participants > 128',
 '3 to 128, the number of Islands that secure_aggregation supports'),
('masked', 'min_updates', '$.min_updates < 3 || $.min_updates > 128',
 '3 to 128, the number of Islands that secure_aggregation supports'),
('masked', 'max_participants', '$.given.max_participants > 128',
 'at most 128, because secure_aggregation supports 3 to 128 Islands'),
('masked', 'secagg_max_cohort', '$.secagg_max_cohort < $.min_participants || $.secagg_max_cohort < $.min_updates',
 'at least min_participants and min_updates, which are {min_participants} and {min_updates}'),
('masked', 'secagg_weights', '$.given.secagg_weights == "unit" && !exists($.dp_sigma)', 'declared or hidden; unit requires dp_sigma'),
('masked', 'secagg_max_colluding', 'exists($.given.secagg_max_colluding) && !exists($.dp_sigma)',
 'only with dp_sigma and dp_mode distributed');

-- Noise that Islands add together: keys that mean nothing, or would release something without noise
INSERT INTO federated.config_conflicts (stage, key, condition, allowed)
SELECT 'private', k.key, ('$.dp_mode == "distributed" && ' || k.condition)::jsonpath, k.allowed || ' (with secure_aggregation and dp_sigma)'
FROM (VALUES ('dp_mode', '$.given.dp_mode != "distributed"', 'only distributed, because Islands add the noise before they'
			  ' mask their updates'),
			 ('dp_sample_cap', 'exists($.given.dp_sample_cap)', 'not in this mode, because all updates have the same weight'),
			 ('dp_sampling', '$.given.dp_sampling != "none"', 'only none, because the Islands know who takes part'),
			 ('dp_weighting', '$.given.dp_weighting != "uniform"', 'only uniform, because weights are not visible'),
			 ('secagg_metric_bounds', 'exists($.given.secagg_metric_bounds)', 'not in this mode, because a sum of metrics'
			  ' would have no noise'),
			 ('secagg_range', 'exists($.given.secagg_range)', 'not in this mode, because the clip norm bounds each update'),
			 ('secagg_sample_cap', 'exists($.given.secagg_sample_cap)', 'not in this mode, because all updates have the same weight'),
			 ('secagg_weights', '$.given.secagg_weights != "unit"', 'only unit, because all updates have the same weight'),
			 ('secagg_metrics', '$.given.secagg_metrics == "masked"', 'none or visible (which epsilon does not cover),'
			  ' because a masked sum would have no noise'),
			 ('dp_adaptive_clip', 'exists($.given.dp_adaptive_clip.count_noise)', 'only without count_noise, which is'
			  ' fixed at dp_divisor / 20, but at least dp_sigma')
	 ) k (key, condition, allowed);
