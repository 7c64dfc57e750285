/** Maps the name of each trainable tensor to its values, in row-major order. */
export type Weights = Record<string, Float32Array>;
export type Metrics = Record<string, number>;
type Awaitable<T> = T | Promise<T>;

/** Describes one round's work. The members in snake case come from the coordinator. */
export interface Task {
  kind: 'train' | 'evaluate';
  session_id: string;
  session: string;
  round: number;
  total_rounds: number;
  version: number;
  /** Gives the privacy cost of this task, in a differentially private session. */
  epsilon: number | null;
  /** Lists the tensors to train, if tensors alternate. Changes to the others are not sent. */
  active: string[] | null;
  config: {
    learning_rate: number;
    local_epochs: number;
    /** If present, train this many batches instead of `local_epochs`. */
    local_steps?: number;
    batch_size: number;
    heartbeat_timeout: number;
    proximal_mu?: number;
    hyperparameters: Record<string, unknown>;
    [key: string]: unknown;
  };
  shapes: Record<string, number[]>;
  /** Aborts when the Island stops, the page is hidden, or `canTrain` turns false. */
  signal: AbortSignal;
}

export interface Result {
  numSamples: number;
  metrics?: Metrics;
}

export interface TrainResult extends Result {
  /** Holds the trained weights, unless `train` has changed its argument in place. */
  weights?: Weights;
}

/** Holds everything that is sent about a task. */
export interface Update {
  /** Holds trained minus received weights, tensor by tensor. An evaluation has none. */
  delta: Float32Array<ArrayBuffer> | null;
  numSamples: number;
  metrics: { training?: Metrics; evaluation?: Metrics };
}

export interface StoredUpdate extends Update {
  taskKey: string;
}

/** Keeps the latest update across restarts. */
export interface Store {
  get(key: string): Awaitable<StoredUpdate | undefined>;
  set(key: string, update: StoredUpdate): unknown;
  delete(key: string): unknown;
}

export type PauseReason = 'hidden' | 'app' | 'offline' | 'token' | 'other-tab';

export type IslandEvent =
  | { type: 'waiting' }
  | { type: 'paused'; reason: PauseReason; error?: Error }
  | { type: 'model'; round: number; version: number; weights: Weights }
  | { type: 'sending' | 'accepted'; round: number; kind: Task['kind']; update: Update }
  | { type: 'late'; round: number }
  | { type: 'declined'; round: number; error: Error }
  | { type: 'error'; error: Error };

export type TokenSource = string | (() => Awaitable<string>);

export interface IslandOptions {
  /** Gives the coordinator's address, such as https://federated.example.org. */
  url: string;
  /** Gives a device token, or a function that fetches a new one from the app's server. */
  token: TokenSource;
  workload: string;
  train(weights: Weights, task: Task): Awaitable<TrainResult>;
  /** Evaluates the received model, before training. Returns null if the device has no data for that. */
  evaluate?(weights: Weights, task: Task): Awaitable<Result | null>;
  /** Decides whether the Island may work now. While it returns false, nothing is sent. */
  canTrain?(): Awaitable<boolean>;
  /** Reports progress. By default, errors go to the console. */
  onEvent?(event: IslandEvent): void;
  /** Sets the time between two requests for a task. The default is 20. */
  pollSeconds?: number;
  /** Describes the device for the workload's requirements. */
  capabilities?: Record<string, unknown>;
  /** Replaces the default, which is IndexedDB where it exists and memory elsewhere. */
  store?: Store;
}
