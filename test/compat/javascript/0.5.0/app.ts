// This app uses every name of version 0.5.0. It is compiled, but never run. A later version may accept and return more.
import { CoordinatorError, Island, UsageError } from 'federated-island';
import type * as New from 'federated-island';
import type * as Old from './types.js';

type Assignable<From extends To, To> = From;
// Assignability alone would allow an optional member to be removed.
type Accepts<Now, Then extends Now & (keyof Then extends keyof Now ? unknown : never)> = Then;
type Provides<Now extends Then & (keyof Then extends keyof Now ? unknown : never), Then> = Now;

// Kinds of tasks, events and reasons for a pause may be added.
type Widened<T> = { [Key in keyof T]: Key extends 'type' | 'kind' | 'reason' ? string : T[Key] };
type Having<Event, Type> = Event extends { type: infer Own } ? (Type extends Own ? Widened<Event> : never) : never;
type NewEvent<Type> = Having<New.IslandEvent, Type>;
type OldEvent<Type> = Having<Old.IslandEvent, Type>;
type Callback = 'train' | 'evaluate' | 'onEvent';

export type Checks = [
  Accepts<New.Weights, Old.Weights>,
  Accepts<New.Metrics, Old.Metrics>,
  Accepts<New.Result, Old.Result>,
  Accepts<New.TrainResult, Old.TrainResult>,
  Accepts<New.StoredUpdate, Old.StoredUpdate>,
  Accepts<New.Store, Old.Store>,
  Accepts<Omit<New.IslandOptions, Callback>, Omit<Old.IslandOptions, Callback>>,
  Assignable<Old.TokenSource, New.TokenSource>,
  Assignable<Old.PauseReason, New.PauseReason>,
  Assignable<Old.Task['kind'], New.Task['kind']>,
  Assignable<Old.IslandEvent['type'], New.IslandEvent['type']>,
  Assignable<New.Task['config']['proximal_mu'], number | undefined>,
  Provides<New.Weights, Old.Weights>,
  Provides<New.Update, Old.Update>,
  Provides<New.Update['metrics'], Old.Update['metrics']>,
  Provides<New.StoredUpdate, Old.StoredUpdate>,
  Provides<New.Task, Widened<Old.Task>>,
  Provides<NewEvent<'paused'>, OldEvent<'paused'>>,
  Provides<NewEvent<'model'>, OldEvent<'model'>>,
  Provides<NewEvent<'sending'>, OldEvent<'sending'>>,
  Provides<NewEvent<'accepted'>, OldEvent<'accepted'>>,
  Provides<NewEvent<'late'>, OldEvent<'late'>>,
  Provides<NewEvent<'declined'>, OldEvent<'declined'>>,
  Provides<NewEvent<'error'>, OldEvent<'error'>>,
];

declare const options: Omit<Old.IslandOptions, Callback>;
declare function train(weights: Old.Weights, task: New.Task): ReturnType<Old.IslandOptions['train']>;
declare function evaluate(weights: Old.Weights, task: New.Task): ReturnType<Required<Old.IslandOptions>['evaluate']>;
declare function onEvent(event: New.IslandEvent): void;

new Island({ url: options.url, token: options.token, workload: options.workload, train });
// The parameters of methods are compared in both directions, so only a call checks them strictly.
const island = new Island({
  ...options,
  train: (weights, task) => train(weights, task),
  evaluate: (weights, task) => evaluate(weights, task),
  onEvent: (event) => onEvent(event),
});
export const running: Promise<void> = island.run();
island.setToken(options.token);
island.wake();
island.stop();

type Refusal = Error & { status: number; code: string; retryAfterSeconds: number };
export const errors: [Error, Refusal] = [new UsageError('message'), new CoordinatorError('message', 429, 'code', 1)];
