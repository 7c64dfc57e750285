-- Keys of a session's configuration, and what goes with them. Installation and update make the rows anew;
-- privacy and secure aggregation add theirs.

DELETE FROM federated.config_keys;
DELETE FROM federated.config_conflicts;
ALTER TABLE federated.config_conflicts ALTER id RESTART;
DELETE FROM federated.algorithms;
DELETE FROM federated.server_optimizers;
DELETE FROM federated.aggregation_rules;

INSERT INTO federated.config_keys (key, type, minimum, exclusive, maximum, choices, default_value, description) VALUES
('algorithm', 'text', NULL, false, NULL, NULL, '"fed_avg"', 'Preset of aggregation, server_optimizer and proximal_mu. Keys that you set yourself take precedence'),
('auto_settings', 'boolean', NULL, false, NULL, NULL, NULL, 'For a built-in recipe: choose the length of a round,'
 ' learning_rate, its schedule, proximal_mu, publish, round_timeout and heartbeat_timeout, unless they are given.'
 ' If not set: true'),
('local_epochs', 'integer', 1, false, 10000, NULL, '1', 'For the trainer: number of local epochs per round'),
('local_steps', 'integer', 1, false, 1000000, NULL, NULL, 'For the trainer: number of batches per round, in place of'
 ' local_epochs. Successive rounds continue through the data'),
('learning_rate', 'number', 0, true, 1000, NULL, '0.01', 'For the trainer: learning rate of local training'),
('learning_rate_schedule', 'text', NULL, false, NULL, '{constant,cosine,linear}', NULL, 'For the trainer: schedule by which learning_rate decays to min_learning_rate over the rounds. If not set: constant'),
('min_learning_rate', 'number', 0, false, 1000, NULL, NULL, 'Learning rate at the end of learning_rate_schedule. If not set: 0'),
('warmup_rounds', 'integer', 0, false, 1000000, NULL, NULL, 'For the trainer: number of warmup rounds, during which the learning rate rises to learning_rate'),
('batch_size', 'integer', 1, false, 1000000, NULL, '32', 'For the trainer: number of samples per batch'),
('proximal_mu', 'number', 0, false, 1000000, NULL, NULL, 'Coefficient μ of FedProx''s proximal term: the trainer adds'
 ' proximal_mu / 2 × ‖w − w_global‖² to its loss. If not set: 0.1 with algorithm fed_prox, else 0'),
('hyperparameters', 'object', NULL, false, NULL, NULL, '{}', 'For the trainer: any other values, passed on unchanged'),
('aggregation', 'text', NULL, false, NULL, NULL, NULL, 'How updates are combined: a mean weighted by samples, or a'
 ' Byzantine-robust rule that tolerates a few malicious or faulty Islands. If not set: chosen by algorithm'),
('weighting', 'text', NULL, false, NULL, '{samples,uniform,capped}', NULL, 'Weight of an update in the mean: its sample'
 ' count (samples), equal for all (uniform), or its sample count up to sample_cap (capped). If not set: samples'),
('sample_cap', 'integer', 1, false, 1000000000000, NULL, NULL, 'With weighting capped: maximum weight of an update, in samples'),
('trim_fraction', 'number', 0, true, 0.4999, NULL, NULL, 'With aggregation trimmed_mean: fraction of the values to trim from each end of every coordinate, rounded down'),
('krum_f', 'integer', 0, false, 10000, NULL, NULL, 'With aggregation krum, multi_krum or bulyan: number of malicious Islands to tolerate'),
('krum_m', 'integer', 1, false, 100000, NULL, NULL, 'With aggregation multi_krum: number of updates to average. If not set: all but krum_f + 2'),
('krum_weighted', 'boolean', NULL, false, NULL, NULL, NULL, 'With aggregation multi_krum: weight the averaged updates by samples'),
('norm_bound', 'number', 0, true, 1000000000, NULL, NULL, 'With aggregation norm_bound: maximum L2 norm of an update. Larger updates are scaled down. If not set: the median norm of the round'),
('median_iterations', 'integer', 1, false, 10, NULL, NULL, 'With aggregation geometric_median: number of Weiszfeld'
 ' iterations, starting from the mean'),
('median_smoothing', 'number', 0, true, 1000000, NULL, NULL, 'With aggregation geometric_median: lower bound on distances, which avoids division by zero'),
('clipping_iterations', 'integer', 1, false, 100, NULL, NULL, 'With aggregation centered_clipping: number of iterations,'
 ' starting from the previous round''s aggregated update'),
('clipping_tau', 'number', 0, true, 1000000000, NULL, NULL, 'With aggregation centered_clipping: clipping radius, which'
 ' limits how far one update can move the result. If not set: the median distance'),
('fairness_q', 'number', 0, false, 100, NULL, NULL, 'With aggregation q_fed_avg: how strongly Islands with a higher loss'
 ' are upweighted. 0 disables this'),
('trusted_island', 'text', NULL, false, NULL, NULL, NULL, 'With aggregation fltrust: host_id of the Island whose update is the reference for all others'),
('server_optimizer', 'text', NULL, false, NULL, NULL, NULL, 'Server optimizer that applies the aggregated update:'
 ' unchanged (fed_avg), with momentum (fed_avgm), or with adaptive step sizes (fed_adagrad, fed_adam, fed_yogi). All but'
 ' fed_avg store one or two extra vectors of the model''s size. If not set: chosen by algorithm'),
('server_learning_rate', 'number', 0, true, 1000, NULL, '1', 'Learning rate of the server optimizer. If not set: 0.001 with fed_adagrad and fed_adam, 0.01 with fed_yogi, otherwise 1'),
('server_momentum', 'number', 0, false, 1, NULL, '0.9', 'With server_optimizer fed_avgm: momentum = server_momentum × momentum + update'),
('nesterov', 'boolean', NULL, false, NULL, NULL, NULL, 'With server_optimizer fed_avgm: use Nesterov momentum'),
('server_tau', 'number', 0, true, 1000, NULL, NULL, 'With server_optimizer fed_adagrad, fed_adam or fed_yogi: constant that is added to the denominator of the step'),
('server_beta1', 'number', 0, false, 0.999999, NULL, NULL, 'With server_optimizer fed_adam or fed_yogi: decay rate of the running mean of the updates'),
('server_beta2', 'number', 0, false, 0.999999, NULL, NULL, 'With server_optimizer fed_adam or fed_yogi: decay rate of the'
 ' running mean of the squared updates'),
('bias_correction', 'boolean', NULL, false, NULL, NULL, NULL, 'With server_optimizer fed_adam or fed_yogi: apply Adam''s bias correction, which the published FedAdam omits'),
('dyn_alpha', 'number', 0, true, 1000000, NULL, NULL, 'With server_optimizer fed_dyn: coefficient of the proximal term. The Islands use it as proximal_mu'),
('train_turns', 'array', NULL, false, NULL, NULL, NULL, 'Train groups of tensors alternately: a list of regular'
 ' expressions on tensor names. Each round trains the tensors that match the next expression, plus all tensors that match'
 ' none'),
('lora', 'text', NULL, false, NULL, '{both,alternate,zero_factor}', NULL, 'For LoRA adapters: train both factors in every'
 ' round (both), one factor at a time (alternate, RoLoRA), or only the zero-initialized factor (zero_factor, FFA-LoRA).'
 ' If not set: both'),
('contribution', 'boolean', NULL, false, NULL, NULL, 'true', 'Measure each update''s contribution to the result'),
('min_participants', 'integer', 1, false, 100000, NULL, '2', 'Minimum number of Islands needed to start training. Raised'
 ' to min_updates if that is higher. If not set, training also waits up to five minutes for sites that are offline'),
('max_participants', 'integer', 1, false, 100000, NULL, '100000', 'Maximum number of Islands to invite'),
('islands', 'array', NULL, false, NULL, NULL, NULL, 'Islands to invite, as a list of host_id values. A group stands for all of its'
 ' members. If not set: every eligible Island'),
('base_version', 'text', NULL, false, NULL, NULL, NULL, 'Version to start from: its number, as text, or a tag. If not set: the current version'),
('continues', 'text', NULL, false, NULL, NULL, NULL, 'Id of an ended session that this one continues, with its plan.'
 ' Both are judged as one session. The ending of a failed or cancelled session prints the whole command'),
('allow_join', 'boolean', NULL, false, NULL, NULL, 'false', 'Allow eligible Islands to join between rounds. With intermittent the default is true'),
('intermittent', 'boolean', NULL, false, NULL, NULL, NULL, 'For devices that go offline without notice: rounds sample the'
 ' Islands that are online and wait until min_updates of them take part. An offline Island is not a drop-out. If not set: false'),
('participation_fraction', 'number', 0, true, 1, NULL, '1', 'Fraction of the participants to sample for each round,'
 ' rounded up. At least min_updates Islands are sampled'),
('seed', 'integer', 0, false, 9223372036854775807, NULL, NULL, 'Seed for sampling, also passed to trainers. If not set: a random seed, which is recorded. Keep it below 2^53 if a trainer reads JSON numbers as doubles'),
('min_updates', 'integer', 1, false, 100000, NULL, '1', 'Minimum number of updates per round. A round that has fewer at'
 ' its deadline is extended. If not set, a round also waits for half of its updates while Islands are still working'),
('update_encoding', 'text', NULL, false, NULL, '{f32,f16,bf16,int8,top_k,uint32}', '"f32"', 'Encoding in which Islands'
 ' send their updates. int8: 8 bits per value. top_k: only the largest values; the rest carries over to the next update.'
 ' uint32: masked integers, set automatically by secure_aggregation'),
('top_k_fraction', 'number', 0, true, 0.5, NULL, NULL, 'With update_encoding top_k: fraction of the values to send from'
 ' each page of 2,016 values. If not set: 0.01'),
('download_encoding', 'text', NULL, false, NULL, '{f32,f16,bf16}', '"f32"', 'Encoding in which Islands download the model'),
('round_timeout', 'number', 0, true, 31536000, NULL, '3600', 'Seconds from the start of a round to its deadline'),
('grace', 'number', 0, false, 31536000, NULL, NULL, 'Seconds to wait for stragglers once a round has min_updates. If not'
 ' set: until the round''s deadline'),
('buffer_size', 'integer', 1, false, 100000, NULL, NULL, 'Asynchronous rounds: a round closes when it has this many updates. Islands that are still training count in a later round. If not set: rounds wait for their Islands, except with algorithm fed_buff, where the default is half of min_participants, at most 10'),
('max_staleness', 'integer', 0, false, 1000000, NULL, NULL, 'With buffer_size: maximum staleness of an Island''s model, in versions. Beyond that, the Island restarts from the newest version. If not set: no limit'),
('max_extensions', 'integer', 0, false, 1000, NULL, '10', 'Maximum number of extensions of a round with too few'
 ' updates. After that, the session fails if the round has fewer than min_updates'),
('max_concurrency', 'integer', 1, false, 100000, NULL, NULL, 'With buffer_size: maximum number of Islands that train at'
 ' once. Each round samples idle Islands for the free places. If not set: no limit'),
('heartbeat_timeout', 'number', 0, true, 31536000, NULL, '60', 'Seconds without a heartbeat after which an Island with a task is dropped from the round'),
('recruit_timeout', 'number', 0, false, 31536000, NULL, '0', 'Seconds to wait for min_participants before the session fails. 0: no limit'),
('price', 'object', NULL, false, NULL, NULL, NULL, 'Payment for updates, in credits: {"per_round", "per_thousand_samples", "max_samples", "contribution_pool", "contribution"}. If not set: the price of the workload'),
('budget', 'number', 0, true, 1000000000, NULL, NULL, 'Maximum cost of the session in credits. Needs a price. If not set: the highest possible cost is reserved'),
('target', 'object', NULL, false, NULL, NULL, NULL, 'Stop training when a metric reaches a value:'
 ' {"metric", "value", "goal": "max" or "min"}.'
 ' If goal is not set: as in federated.metric_catalog,'
 ' else min if the name contains loss, error or perplexity, otherwise max'),
('evaluate_every', 'integer', 1, false, 1000000, NULL, NULL, 'For the trainer: number of rounds between two evaluations. The last version is always evaluated. If not set: 1'),
('patience', 'integer', 1, false, 100000, NULL, NULL, 'Early stopping: stop after this many evaluations without an'
 ' improvement in best_metric'),
('best_metric', 'text', NULL, false, NULL, NULL, NULL, 'Metric that decides which version is the best, for publish, keep_versions and patience. If not set: the metric of target, else loss for a built-in recipe, else accuracy, else loss'),
('best_goal', 'text', NULL, false, NULL, '{max,min}', NULL, 'Whether a higher (max) or a lower (min) best_metric is better. Needs best_metric. If not set: as for target'),
('publish', 'text', NULL, false, NULL, '{last,best}', NULL, 'Version to publish as the result: the last one, or the best by best_metric. If not set: best for a recipe without intermittent, otherwise last'),
('make_current', 'text', NULL, false, NULL, '{unless_worse,always,never}', '"unless_worse"', 'Whether the result becomes the'
 ' workload''s current version: always, never, or only if it is no worse than both the version that training started from and'
 ' the current one. A failed comparison, a rollback or an experiment can also keep the current version'),
('keep_versions', 'text', NULL, false, NULL, '{all,best,last}', '"best"', 'Which intermediate versions keep their weights: all, the best and the last (best), or only the last. With dp_sigma the default is last'),
('keep_every', 'integer', 1, false, 1000000, NULL, NULL, 'Also keep the weights after every round whose number is a multiple of this value');

INSERT INTO federated.algorithms VALUES
('fed_avg', '{"aggregation": "mean", "server_optimizer": "fed_avg", "proximal_mu": 0}',
 'FedAvg (McMahan et al. 2017): mean of the updates, weighted by samples'),
('fed_prox', '{"aggregation": "mean", "server_optimizer": "fed_avg", "proximal_mu": 0.1}',
 'FedProx (Li et al. 2020): FedAvg with a proximal term in the Islands'' loss, for non-IID data'),
('fed_avgm', '{"aggregation": "mean", "server_optimizer": "fed_avgm", "proximal_mu": 0}',
 'FedAvgM (Hsu et al. 2019): FedAvg with server momentum'),
('fed_nova', '{"aggregation": "fed_nova", "server_optimizer": "fed_avg", "proximal_mu": 0}',
 'FedNova (Wang et al. 2020): for Islands that run very different numbers of local steps'),
('q_fed_avg', '{"aggregation": "q_fed_avg", "server_optimizer": "fed_avg", "proximal_mu": 0}',
 'q-FedAvg (Li et al. 2020): fairness, aiming at similar model quality on all Islands'),
('fed_adagrad', '{"aggregation": "mean", "server_optimizer": "fed_adagrad", "proximal_mu": 0}',
 'FedAdagrad (Reddi et al. 2021): Adagrad as the server optimizer, with smaller steps where updates were large'),
('fed_adam', '{"aggregation": "mean", "server_optimizer": "fed_adam", "proximal_mu": 0}',
 'FedAdam (Reddi et al. 2021): Adam as the server optimizer, so that old updates lose their influence'),
('fed_yogi', '{"aggregation": "mean", "server_optimizer": "fed_yogi", "proximal_mu": 0}',
 'FedYogi (Reddi et al. 2021): like FedAdam, but large updates keep their influence for longer'),
('scaffold', '{"aggregation": "mean", "server_optimizer": "scaffold", "weighting": "uniform", "proximal_mu": 0}',
 'SCAFFOLD (Karimireddy et al. 2020): control variates correct client drift on non-IID data'),
('fed_dyn', '{"aggregation": "mean", "server_optimizer": "fed_dyn", "weighting": "uniform"}',
 'FedDyn (Acar et al. 2021): FedProx with a correction for client drift, so that training converges to the global optimum'),
('fed_buff', '{"aggregation": "mean", "server_optimizer": "fed_avg", "weighting": "uniform", "proximal_mu": 0, "buffer_size": 10}',
 'FedBuff (Nguyen et al. 2022): asynchronous rounds, for Islands of very different speeds');

INSERT INTO federated.aggregation_rules VALUES
('mean', NULL, 'mean', '{}', 'Mean of the updates, weighted according to config key weighting'),
('product_mean', NULL, 'product_mean', '{}',
 'For LoRA adapters: the factors whose product is closest to the mean of the Islands'' products. The ranks may differ'
 ' (FlexLoRA, Bai et al. 2024). Other tensors are averaged'),
('median', NULL, 'median', '{}', 'Median of each coordinate, unweighted (Yin et al. 2018)'),
('trimmed_mean', NULL, 'trimmed_mean', '{"trim_fraction": 0.1}', 'Mean of each coordinate without its extreme values, unweighted (Yin et al. 2018)'),
('norm_bound', 'norms', 'mean', '{"norm_bound": null}', 'Mean after clipping each update to a maximum norm (Sun et al. 2019)'),
('krum', 'distances', 'mean', '{"krum_f": 1}', 'The single update that is closest to its neighbours (Blanchard et al. 2017)'),
('multi_krum', 'distances', 'mean', '{"krum_f": 1, "krum_m": null, "krum_weighted": false}', 'Mean of the updates that are closest to their neighbours (Blanchard et al. 2017)'),
('bulyan', 'distances', 'near_median', '{"krum_f": 1}', 'Selects updates by Krum, then averages the values around the median of each coordinate (El Mhamdi et al. 2018)'),
('geometric_median', 'products', 'mean', '{"median_iterations": 3, "median_smoothing": 0.000001}', 'Point with the smallest sum of distances to the updates, weighted like the mean (RFA, Pillutla et al. 2022)'),
('fltrust', 'products', 'mean', '{"trusted_island": null}', 'Scales each update to the norm of a trusted Island''s update and weights it by their cosine similarity (Cao et al. 2021)');
INSERT INTO federated.aggregation_rules VALUES
('centered_clipping', 'products', 'mean', '{"clipping_iterations": 1, "clipping_tau": null}',
 'Starts from the combined update of the previous round and moves towards each update by a limited distance (Karimireddy et al. 2021). Stores one more vector of the model''s size', '{}', true),
('fed_nova', 'reports', 'mean', '{}', 'Mean of the updates per local step, so that more steps do not give an Island more influence (Wang et al. 2020). Trainers must report training.local_steps, and local_momentum if they use momentum', '{"{training,local_steps}"}', false),
('q_fed_avg', 'reports', 'mean', '{"fairness_q": 0.2}', 'Gives more weight to Islands with a higher loss (Li et al. 2020). Trainers must report evaluation.loss for the model that they received', '{"{evaluation,loss}"}', false);
UPDATE federated.aggregation_rules SET robust = name NOT IN ('mean', 'product_mean', 'fed_nova', 'q_fed_avg');

INSERT INTO federated.server_optimizers VALUES
('fed_avg', '{}', true, 'model += server_learning_rate × update', '{}'),
('fed_avgm', '{momentum}', true, 'momentum = server_momentum × momentum + update; model += server_learning_rate × momentum', '{"nesterov": false}'),
('fed_adagrad', '{second_moment}', true, 'v += update²; model += server_learning_rate × update / (√v + server_tau)',
 '{"server_learning_rate": 0.001, "server_tau": 0.001}'),
('fed_adam', '{second_moment,momentum}', true,
 'm and v are running means of the update and of its square; model += server_learning_rate × m / (√v + server_tau)',
 '{"server_learning_rate": 0.001, "server_tau": 0.001, "server_beta1": 0.9, "server_beta2": 0.99, "bias_correction": false}'),
('fed_yogi', '{second_moment,momentum}', true, 'Like fed_adam, but v moves by no more than (1 - server_beta2) × update²',
 '{"server_learning_rate": 0.01, "server_tau": 0.001, "server_beta1": 0.9, "server_beta2": 0.99, "bias_correction": false}');
INSERT INTO federated.server_optimizers VALUES
('scaffold', '{control}', false, 'model += server_learning_rate × update; the control variate (the mean gradient) changes'
 ' in proportion to the fraction of Islands that responded. Trainers must report training.local_steps',
 '{}', '{"{training,local_steps}"}', 'control'),
('fed_dyn', '{drift}', false, 'drift -= dyn_alpha × fraction of Islands that responded × update; model += server_learning_rate × (update - drift / dyn_alpha)',
 '{"dyn_alpha": 0.01}', '{}', 'drift');

UPDATE federated.config_keys
SET choices = (SELECT array_agg(a.name ORDER BY a.name) FROM federated.algorithms a)
WHERE key = 'algorithm';
UPDATE federated.config_keys
SET choices = (SELECT array_agg(o.name ORDER BY o.name) FROM federated.server_optimizers o)
WHERE key = 'server_optimizer';
UPDATE federated.config_keys
SET choices = (SELECT array_agg(r.name ORDER BY r.name) FROM federated.aggregation_rules r)
WHERE key = 'aggregation';

INSERT INTO federated.config_conflicts (stage, key, condition, allowed) VALUES
('given', 'publish', '$.publish == "best" && $.keep_versions == "last"', 'only last, because keep_versions last deletes'
 ' the weights of the best version'),
('given', 'best_metric', '$.best_metric == ""', 'the name of a metric'),
('given', 'best_goal', 'exists($.best_goal) && !exists($.best_metric)', 'only together with best_metric'),
('given', 'best_goal', '$.best_metric == $.target.metric && $.best_goal != $.target.goal', '{target.goal}, to match the'
 ' goal of the target for the same metric'),
('given', 'min_learning_rate', 'exists($.min_learning_rate) && !($.learning_rate_schedule == "cosine" || $.learning_rate_schedule == "linear")',
 'only with learning_rate_schedule cosine or linear');

-- The rule and the step
INSERT INTO federated.config_conflicts (stage, key, condition, allowed) VALUES
('stages', 'participation_fraction', 'exists($.given.trusted_island) && $.given.participation_fraction < 1',
 'only 1, because aggregation fltrust needs the trusted Island in every round'),
('stages', 'sample_cap', 'exists($.given.sample_cap) && !($.given.weighting == "capped") || !exists($.given.sample_cap) && $.given.weighting == "capped"',
 'a number if weighting is capped; otherwise the key must be omitted'),
('stages', 'train_turns', 'exists($.step.correction) && exists($.given.train_turns)',
 'not with server_optimizer {server_optimizer}, which corrects all tensors in every round'),
('stages', 'lora', 'exists($.step.correction) && $.given.lora != "both"',
 'not with server_optimizer {server_optimizer}, which corrects all tensors in every round'),
('stages', 'proximal_mu', '$.step.correction == "drift" && exists($.given.proximal_mu)', 'not with server_optimizer {server_optimizer}, which uses dyn_alpha instead');

-- Buffered rounds
INSERT INTO federated.config_conflicts (stage, key, condition, allowed) VALUES
('stages', 'max_staleness', 'exists($.given.max_staleness) && !exists($.buffer_size)', 'only with buffer_size');
INSERT INTO federated.config_conflicts (stage, key, condition, allowed)
SELECT 'stages', k.key, k.condition::jsonpath, 'not with buffer_size, which closes a round after that many updates from any Islands'
FROM (VALUES ('min_updates', 'exists($.buffer_size) && $.given.min_updates != 1'), ('grace', 'exists($.buffer_size) && $.given.grace != 1'),
			 ('trusted_island', 'exists($.buffer_size) && exists($.given.trusted_island)'),
			 ('train_turns', 'exists($.buffer_size) && exists($.given.train_turns)'),
			 ('lora', 'exists($.buffer_size) && $.given.lora != "both"'),
			 ('participation_fraction', 'exists($.buffer_size) && $.given.participation_fraction != 1')) k (key, condition);
INSERT INTO federated.config_conflicts (stage, key, condition, allowed) VALUES
('stages', 'secure_aggregation', 'exists($.buffer_size) && $.given.secure_aggregation == true',
 'only false with buffer_size, because masks cancel only among Islands that train in the same round'),
('stages', 'server_optimizer', 'exists($.buffer_size) && exists($.step.correction)', 'only optimizers without gradient'
 ' correction when buffer_size is set'),
('stages', 'evaluate_every', 'exists($.given.evaluate_every) && $.rule.reports[*] == "{evaluation,loss}"',
 'not with aggregation {aggregation}, which needs an evaluation in every round'),
('stages', 'evaluate_every', 'exists($.given.evaluate_every) && $.given.secure_aggregation == true',
 'not with secure_aggregation, which sums the same metrics in every round');

-- Intermittent Islands
INSERT INTO federated.config_conflicts (stage, key, condition, allowed) VALUES
('given', 'secure_aggregation', '$.intermittent == true && $.secure_aggregation == true',
 'only false with intermittent, because most Islands of a round must stay online until its sum is unmasked'),
('given', 'aggregation', '$.intermittent == true && $.aggregation == "fltrust"',
 'any other rule with intermittent, because fltrust needs the trusted Island in every round');

-- With all defaults
INSERT INTO federated.config_conflicts (stage, key, condition, allowed) VALUES
('complete', 'max_concurrency', 'exists($.max_concurrency) && !exists($.buffer_size)',
 'only with buffer_size; other sessions sample by participation_fraction'),
('complete', 'max_concurrency', '$.max_concurrency < $.buffer_size', 'at least buffer_size, which is {buffer_size}'),
('complete', 'max_concurrency', 'exists($.max_concurrency) && $.given.dp_sampling != "none"',
 'only with dp_sampling none, because its sample is not secret'),
('complete', 'min_updates', '$.min_updates > $.max_participants', 'at most max_participants, which is {max_participants}'),
('complete', 'max_participants', '$.max_participants < $.min_participants', 'at least min_participants, which is {min_participants}'),
('complete', 'update_encoding', 'exists($.step.correction) && ($.update_encoding == "int8" || $.update_encoding == "top_k")',
 'f32, f16 or bf16, because server_optimizer {server_optimizer} needs exact updates to correct gradients'),
('complete', 'top_k_fraction', 'exists($.given.top_k_fraction) && $.update_encoding != "top_k"', 'only with update_encoding top_k'),
-- it would compare which values were sent: the median of each coordinate is 0
('complete', 'update_encoding', '$.update_encoding == "top_k" && !($.secure_aggregation == true) && ($.rule.combine != "mean" || $.rule.measures == "distances" || $.rule.measures == "products")',
 'f32, f16, bf16 or int8, because aggregation {aggregation} compares updates coordinate by coordinate'),
('complete', 'lora', 'exists($.lora) && exists($.train_turns)', 'not together with train_turns, because lora is shorthand for it'),
('complete', 'bias_correction', '$.bias_correction == true && (exists($.train_turns) || $.lora != "both")', 'only false'
 ' when tensors are trained alternately'),
('complete', 'server_learning_rate', '$.aggregation == "product_mean" && $.server_learning_rate != 1',
 'only 1, because aggregation product_mean computes new factors');
INSERT INTO federated.config_conflicts (stage, key, condition, allowed)
SELECT 'complete', k.key, k.condition::jsonpath, 'not with aggregation product_mean, which needs both factors of the same model from each Island'
FROM (VALUES ('train_turns', '$.aggregation == "product_mean" && exists($.train_turns)'), ('lora', '$.aggregation == "product_mean" && $.lora != "both"'),
			 ('buffer_size', '$.aggregation == "product_mean" && exists($.buffer_size)')) k (key, condition);

-- Without an effect beside the others. This is told, not refused.
INSERT INTO federated.config_conflicts (stage, key, condition, allowed) VALUES
('idle', 'weighting', 'exists($.weighting) && !($.weighting == $.preset.weighting) && !($.aggregation == "mean" || $.aggregation == "product_mean" || $.aggregation == "norm_bound" || $.aggregation == "geometric_median" || $.aggregation == "fed_nova" || $.krum_weighted == true)',
 'only to weighted aggregation rules, and {aggregation} is unweighted'),
('idle', 'server_momentum', '$.server_momentum != 0.9 && $.server_optimizer != "fed_avgm"', 'only to server_optimizer fed_avgm');

-- A base version that is spread over several machines: each has its slices and no others, and no masks.
INSERT INTO federated.config_conflicts (stage, key, condition, allowed) VALUES
('spread', 'secure_aggregation', '$.secure_aggregation == true', 'only false, because this model is distributed over several nodes'),
('spread', 'aggregation', '$.aggregation == "product_mean"', 'any other rule, because this model is distributed over several nodes'),
('spread', 'update_encoding', '$.update_encoding == "int8" || $.update_encoding == "top_k"',
 'f32, f16 or bf16, because this model is distributed over several nodes');
