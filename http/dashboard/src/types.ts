// What the server answers; see the manual's chapters on the session document and the views.

export type Metrics = Record<string, number>;

export type SessionStatus = 'recruiting' | 'training' | 'paused' | 'completed' | 'failed' | 'cancelled';
export type ParticipantStatus = 'invited' | 'training' | 'gradient_sent' | 'dropped' | 'completed';

// The ends of an accuracy's 95% interval. It is null without a count of examples, and with record-level noise.
export type Interval = [low: number, high: number] | null;

export type SessionKind = 'training' | 'evaluation' | 'fold' | 'left_out';

// A reason or a notice. Its text may change, so only its code may be matched.
export interface Message {
  code: string;
  text: string;
  subjects: string[];
  brief?: string;
  hint?: string;
  causes?: Record<string, string>; // of drop-outs, by Island
}

// A version's value of the one metric that its workload's history follows.
export interface TrackedFigure {
  label: string;
  goal: 'max' | 'min';
  value: number;
  low?: number | null;
  high?: number | null;
  short: string;
  with_interval: string;
}

// The sites' score of a version's answers, worded by the coordinator.
export interface Score {
  decides: boolean;
  short: string;
  tables: { title: string; header: string[]; rows: string[][] }[];
  note: string;
}

// The coordinator's one verdict on a version, from its best evidence. Islands get none.
export interface Judgement {
  headline: string;
  label: string; // short enough for a list
  tone: 'good' | 'plain' | 'warn';
  routine?: boolean; // a retraining that has changed nothing
  evidence?: string;
  figure?: { metric?: string; short: string; text: string };
  creator_test?: { short: string; text: string }; // unless it is the figure
  test_verdict?: 'better' | 'worse'; // present if the creator's test leads the headline
  interval?: { text?: string }; // the one that decided the verdict
  tracked?: TrackedFigure;
  score?: Score;
  caveat?: { code: string; text: string };
  details: string[];
}

export interface NextStep {
  text: string;
  command: string;
  request?: { name: string; base_workload_id: number; total_rounds: number; config: Config }; // if it starts a session
  session?: string; // if it only shows this session
}

export interface Ending {
  current_version: number;
  next_steps: NextStep[];
}

export interface Outcome {
  code: string; // of the decision about the current version
  metric: string | null;
  headline?: string;
  judgement?: Judgement | null;
}

export interface ValidationRequest {
  version_id: number;
  method: 'folds' | 'leave_one_site_out';
  folds?: number;
  again: boolean;
}

export interface ValidationPlan {
  finished: boolean;
  sessions: number;
  credits: number;
  departed?: string;
}

export interface ValidationRun {
  run: string;
  version: number;
  kind: ValidationRequest['method'];
  status: 'running' | 'paused' | 'incomplete' | 'completed';
  parts: number;
  parts_done: number;
  changed?: string;
  departed?: string;
  judgement?: Judgement | null; // on the validated version
  created_at: string;
  sessions: { id: string; name: string; status: SessionStatus; whole: boolean }[];
}

export interface SessionRow {
  kind: SessionKind;
  workload_id: number;
  validation_run?: string | null;
  id: string;
  name: string;
  status: SessionStatus;
  current_round: number;
  total_rounds: number;
  workload: string;
  owner: string;
  reason: string | null;
  created_at: string;
  started_at: string | null;
  finished_at: string | null;
  rounds_done: number;
  evaluation: Metrics | null; // the last
  accuracy_interval?: Interval;
  judgement?: Judgement | null;
  result_version?: number | null;
  current_version?: number | null; // of its workload
  evaluated_by?: number | null; // Islands behind it
  participant_count?: number;
  dp_mode?: string | null;
  continues?: string | null; // the id of its previous part
  continued_by?: string | null;
}

export interface Participant {
  host_id: string;
  status: ParticipantStatus;
  rounds_completed: number | null; // null where it would tell who was drawn
  total_samples: number | null; // null where nobody knows
  reason: string | null;
  last_seen: string | null;
  metrics: { evaluation?: Metrics; training?: Metrics } | null;
  result_evaluation?: Metrics | null; // of the version that the session has published
  contribution?: object | null; // of its last update, where the server has measured it
}

export interface Round {
  round: number;
  kind: 'train' | 'evaluate';
  state: 'open' | 'aggregating' | 'closed' | 'abandoned';
  tasks: number | null; // null where it would tell who was drawn
  updates: number | null;
  evaluators?: string[] | undefined; // not in the document: see evaluators.ts
  samples: number | null;
  base_version_id?: number; // the version that it evaluates
  deadline: string | null;
  opened_at: string;
  closed_at: string | null;
  evaluation: Metrics;
  accuracy_interval?: Interval;
  training: Metrics;
}

export type Config = Record<string, unknown>;

type ListColumn = 'rounds_done' | 'evaluation' | 'accuracy_interval' | 'judgement' | 'evaluated_by' | 'participant_count' | 'dp_mode';

export interface Session extends Omit<SessionRow, ListColumn> {
  participants: Participant[]; // with `counts`, at most a page
  counts?: StatusCount;
  config: Config;
  settings_note?: SettingsNote | null;
  expected_duration?: { seconds: number; text: string } | null;
  given: Config; // the keys of the config that its owner has set
  base_version: number | null;
  result_version: number | null;
  last_error: string | null;
  rounds: Round[];
  credits?: SessionCredits | null; // null where it costs nothing
  privacy?: SessionPrivacy;
  secure_aggregation?: SecureAggregation | null; // null where updates are not masked
  recruiting?: Recruiting | null; // null once it trains
  ending?: Ending | null;
  outcome?: Outcome | null; // null until it has ended
  reason_details?: Message[];
  notice_details?: Message[];
}

export interface Recruiting {
  needed: number;
  ready: number;
  missing: AbsentIsland[];
  unlisted?: number;
}

export type StatusCount = Partial<Record<ParticipantStatus, number>>;

// Of secure aggregation, with where the newest attempt stands.
export interface SecureAggregation {
  mode: string;
  weights?: string | null;
  metrics?: string | null;
  round?: number | null;
  attempt?: number | null;
  state?: string | null;
  islands?: number | null;
  threshold?: number | null;
  coordinator_learns?: string[] | null;
}

// A try to sum the masked updates of a round. Counts are missing where only the session document is known.
export interface SecaggAttempt {
  round: number;
  kind: Round['kind'];
  attempt: number;
  state: string;
  mode: string;
  n: number | null; // Islands, once all keys are in
  t: number | null; // of them needed to the end
  advertised?: number;
  shared?: number;
  committed?: number;
  agreed?: number;
  revealed?: number;
  deadline: string | null;
  reason: string | null;
  began_at?: string;
  ended_at?: string | null;
}

// What Islands have bound themselves to; null where it is not fixed yet.
export type SecaggHashes = Record<'base' | 'c0' | 'ctx' | 'sets', string | null>;

// The coordinator computes this from a version's whole lineage.
export interface Guarantee {
  unit: string | null;
  epsilon: number | null;
  scope?: string | null;
  statement: string;
  exceptions: string[];
}

// Of differential privacy; mode "none" has a statement and nothing else.
export interface SessionPrivacy {
  mode: string;
  statement: string;
  guarantee?: Guarantee | null;
  warning?: string | null;
  notices?: string[] | null;
  epsilon?: number;
  epsilon_of_parts?: number | null; // of a continuation and its earlier parts, which share the budget
  epsilon_budget?: number | null;
  planned_epsilon?: number | null;
  delta?: number | null;
  method?: string | null;
  rounds?: number;
  noise_multiplier?: number;
  clip_norms?: number[] | null;
  noise_std_mean?: number | null;
  most_by_participant?: number | null;
  insecure_seed?: boolean;
  honest_updates?: number | null; // of a sum, whose noise is counted on
  max_colluding?: number | null;
  secagg_mode?: string | null;
  calibration?: string;
  outside_epsilon?: string[] | null;
  coordinator_sees?: string;
  unit?: RecordTerms['unit'] | 'participant';
  // Only in mode "record":
  clip_norm?: number;
  sampling_rate?: number;
  steps?: number;
  scope?: 'session'; // absent if the workload enforces a budget, which the last three keys describe
  lineage_epsilon?: number | null; // null: no epsilon is claimed for the model
  workload_epsilon?: number;
  workload_budget?: number;
  workload_epsilon_left?: number;
}

// The record-level differential privacy of a workload.
export interface RecordTerms {
  epsilon: number;
  unit: 'row' | 'person';
}

// What a private session would spend.
export interface PlannedPrivacy {
  epsilon: number;
  rounds: number; // that a budget allows
  best_posterior: number;
  warning: string | null;
  notices: string[] | null;
}

export interface PlannedCredits {
  price: Price;
  reserved: number;
  expected: number;
  rounds: number; // that are paid
  balance: number | null; // null where the caller has no account yet
}

export interface SettingsNote {
  code: 'auto_settings';
  text: string;
}

// What a session would be if it was started now.
export interface SessionPlan {
  total_rounds: number;
  refusal?: string | null; // why the start would fail, although the settings are valid
  settings_note?: SettingsNote | null;
  expected_duration?: { seconds: number; text: string } | null;
  config: Config;
  notice_details?: Message[];
  ready: string[]; // Islands
  not_agreed?: Record<string, string> | null; // why each Island or group would stay out
  unverified?: string[]; // Islands that have not verified all the others' keys
  participants: number; // that are counted with: those, but as many as are needed
  credits: PlannedCredits | null; // null where it costs nothing
  privacy: PlannedPrivacy | null;
}

export interface ParticipantPrivacy {
  host_id: string;
  rounds: number;
  epsilon: number | null; // null: not for the caller
}

export interface SessionCredits {
  reserved: number;
  paid: number;
  refunded: number;
  left: number;
}

export interface Price {
  per_round?: number;
  per_thousand_samples?: number;
  max_samples?: number;
  contribution_pool?: number;
  contribution?: string;
}

// What sessions of a workload pay unless their config says otherwise.
export interface UsualPrice {
  workload_id: number;
  price: Price | null;
}

export interface Earning {
  host_id: string;
  updates: number;
  credits: number;
}

export interface Balance {
  account_id: number;
  kind: string;
  holder: string;
  credits: number;
}

export interface StatementLine {
  entry_id: number;
  at: string;
  kind: string;
  session_id: string | null;
  round: number | null;
  host_id: string | null;
  credits: number;
  balance: number;
  note: string | null;
}

export interface Contribution {
  round: number;
  host_id: string;
  cosine: number | null;
  norm_share: number | null;
  leave_one_out: number | null;
}

// What an Island has measured in a round.
export interface IslandMetrics {
  round: number;
  host_id: string;
  metrics: { evaluation?: Metrics; training?: Metrics };
}

// The version whose merged export is a base model. It may be on another coordinator.
export interface BaseOrigin {
  workload: string;
  version: number;
  digest: string;
}

export interface BaseFiles {
  status: 'none' | 'absent' | 'uploading' | 'stored';
  bytes: number | null;
  license: string | null;
}

export interface Training {
  recipe: string;
  base?: { name?: string; revision?: string; origin?: BaseOrigin };
  options?: Record<string, unknown>;
  answer?: { kind?: string | null };
  config?: Config;
  privacy?: RecordTerms;
  public_examples?: { file: string; examples: number; version: number; tokens?: number };
}

export interface Workload {
  id: number;
  name: string;
  owner: string;
  trainable: string | null; // of which tensors, by their names; null: of all
  training?: Training | null; // how Islands without a program of their own train it
  dp_mode?: string | null; // the default of sessions with noise
  current_version: number | null;
  created_at: string;
  shared_with: string[] | null; // the other creators who may start sessions
  shared_with_all: boolean;
}

export interface OpenInvitation {
  host_id: string;
  expires_at: string;
}

// An unused invitation of an Island.
export interface OpenCode {
  jti: string;
  workload: string | null; // null: any
  expires_at: string;
}

export interface Version {
  workload?: string;
  kind?: string;
  converged?: boolean | null;
  judgement?: Judgement | null;
  version_id: number;
  workload_id: number;
  version: number;
  status: string;
  current: boolean;
  metrics: Metrics;
  evaluation_hidden?: boolean; // it has figures that the caller may not see
  parameters: number;
  created_at: string;
  published_at: string | null;
  owner: string;
  tags: string[];
  session_id: string | null;
  round?: number | null;
  provenance: { base_version?: number | null; participants?: number | null; privacy?: { mode: string } | null };
}

// Somebody has made a version current by hand.
export interface Rollback {
  id: number;
  from_version_id: number | null;
  to_version_id: number;
  moved_at: string;
  moved_by: string;
}

// The facts behind a model card, as far as the caller may know them.
export interface Provenance {
  judgement?: Judgement | null;
  imported: boolean;
  digest: string | null;
  trainable_tensors: number;
  frozen_tensors: number;
  recipe: string | null;
  base: { name: string; revision?: string; license?: string; license_name?: string; origin?: BaseOrigin } | null;
  software: Record<string, string> | null;
  lineage: { version: number; base_version?: number; session_id?: string; rounds?: number; participants?: number }[];
  training: { rounds: number; participants: number; samples: number | null; sites?: string[]; session?: { id: string; name: string } | null } | null;
  evaluations: { session_id: string; session: string; at: string; original: boolean; noisy?: boolean; metrics: Metrics; accuracy_interval?: Interval; islands: string[] | null }[];
  metrics_hidden: boolean; // fewer than three Islands have reported them
  accuracy_interval: Interval;
  held_out: Metrics | null;
  held_out_accuracy_interval: Interval;
  creator_test?: string | null;
  test_thresholds?: { header: string[]; rows: string[][]; note: string } | null;
  privacy: SessionPrivacy | null;
  guarantee: Guarantee;
  secure_aggregation: boolean | null;
}

// How others reach the coordinator.
export interface Address {
  url: string | null;
  ca: string | null; // the certificate of a private CA
}

// One line of the answer of verify_events.
export interface ChainVerdict {
  ok: boolean;
  verified: number;
  position: number | null;
  event_id: number | null;
  problem: string | null;
}

export interface FedEvent {
  id: number;
  at: string;
  actor: string;
  kind: string;
  detail: Record<string, unknown>;
  accuracy_interval?: Interval;
}

export interface ConfigKey {
  key: string;
  type: 'integer' | 'number' | 'boolean' | 'text' | 'object' | 'array';
  minimum: number | null;
  exclusive: boolean;
  maximum: number | null;
  choices: string[] | null;
  default_value: unknown;
  hiddenParts?: string[]; // members of an object that the start form does not offer
  description: string;
}

// An algorithm, a rule by which updates are combined or a step of the server: the config keys that it brings, with its defaults.
export interface Preset {
  name: string;
  settings: Config;
  description: string;
}

// Rules and steps, by the config key that chooses among them.
export type Stages = Record<string, Preset[]>;

// A workload that an Island has accepted.
export interface Accepted {
  workload_id: number;
  name: string;
  samples: number | null;
  reason: string | null; // why it cannot train it now
  code?: string | null; // of that reason
  data: Record<string, unknown> | null; // what it says of them
  keys_verified?: boolean | null; // null: not reported
}

export interface Fit {
  title: string;
  summary: string;
  notes: string[];
  quoted_table: string[][];
  plot: string | null;
  pooled_table: string[][] | null; // present if the table and the plot are adjusted for site
  coefficients: Record<string, string | number | null>[];
  adjusted?: Fit['coefficients'];
}

// One estimate of a version's performance, worded and drawn by the coordinator as in the study report.
export interface Estimate {
  apparent?: boolean;
  at: string;
  session_id?: string;
  title: string;
  summary: string | null;
  method: string;
  notes: string[];
  table: string[][];
  plots: { title: string; svg: string }[];
  overall: { reliable?: boolean; metrics: Record<string, { value: number; low?: number; high?: number }> };
}

export interface Measured {
  noisy?: boolean;
  session_id: string;
  evaluation: Metrics | null;
  mean: Metrics;
  cosine: number | null; // between its update and the model's step
}

export interface IslandRow {
  host_id: string;
  state: 'alive' | 'silent' | 'suspended';
  registered_at: string;
  last_seen: string | null;
  suspend_reason: string | null;
  client: string | null; // its program
  removable: boolean; // has neither taken part in a session nor received credits
  workloads: Accepted[];
  measured: Measured | null;
  problem: { at: string; reason: string; session_id: string; round: number } | null;
  group_name?: string | null; // of a member
  max_islands?: number | null; // only a group has it
  invitations?: OpenCode[] | null; // only administrators get them
}

export interface IslandOverview {
  total: number; // that match the search
  islands: IslandRow[];
  // Each count includes the Islands that need new consent.
  counts: { group_name: string | null; state: IslandRow['state'] | 'unseen'; count: number; needs_consent: number }[];
}

// One line of health().
export interface Check {
  check: string;
  ok: boolean;
  detail: string;
  hint: string | null;
  subjects?: string[]; // added by listHealth()
}

export interface AbsentIsland {
  host_id: string;
  reason: string | null;
  code: string | null;
}

export interface EligibleIsland extends AbsentIsland {
  eligible: boolean;
  accepted?: boolean;
  members?: number; // only a large group has these two
  ready?: number;
}

export const ACTIVE: readonly SessionStatus[] = ['recruiting', 'training', 'paused'];

export const isActive = (session: { status: SessionStatus }): boolean => ACTIVE.includes(session.status);

// Such a session or version only serves a cross-validation.
export const isPart = ({ kind }: { kind?: string }): boolean => kind === 'fold' || kind === 'left_out';
