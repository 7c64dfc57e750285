// One task, from the download to the coordinator's verdict.
import type { Coordinator } from './coordinator.js';
import { CoordinatorError, Declined, Paused } from './errors.js';
import { type Download, downloadModel, requireSupported, type TaskDocument, uploadUpdate } from './protocol.js';
import { computeUpdate, copyWeights } from './training.js';
import type { IslandEvent, IslandOptions, Store, Update } from './types.js';

const LATE = ['stale_round', 'not_participant', 'conflicting_update'];
// The coordinator would reject the same update again. Every other failure is retried.
const INVALID = ['wrong_length', 'non_finite', 'bad_num_samples', 'bad_metrics', 'too_many_attempts', 'wrong_encoding', '54000'];

export interface TaskContext {
  app: IslandOptions;
  coordinator: Coordinator;
  store: Store;
  storeKey: string;
  download: Download;
  emit(event: IslandEvent): void;
  /** Throws if the Island has been paused or stopped. */
  requireActive(): Promise<void>;
}

async function orDecline<T>(operation: () => T): Promise<Awaited<T>> {
  try {
    return await operation();
  } catch (cause) {
    throw new Declined('the device could not store its update', { cause });
  }
}

// An accepted update stays in the store until the next task, because a coordinator can lose it in a failover.
async function loadOrCompute(context: TaskContext, task: TaskDocument): Promise<Update> {
  const { app, coordinator, store, storeKey, download, emit, requireActive } = context;
  const taskKey = [task.session_id, task.round_id, task.kind, task.model_digest].join(' ');
  const stored = await orDecline(() => store.get(storeKey));
  if (stored?.taskKey === taskKey) return stored;

  const model = await downloadModel(coordinator, task, download);
  emit({ type: 'model', round: task.round, version: task.version, weights: copyWeights(model) });
  await requireActive();
  const shapes = Object.fromEntries(model.tensors.map(({ name, shape }) => [name, shape]));
  const update = await computeUpdate(app, model, { ...task, shapes, signal: coordinator.signal });
  // If the user has changed meanwhile, the update may come from the new user's data.
  if (await coordinator.hasOtherUser()) throw new Paused('token', 'the token names another Island, so the task ends');
  await orDecline(() => store.set(storeKey, { ...update, taskKey }));
  return update;
}

async function send({ coordinator, store, storeKey, emit }: TaskContext, task: TaskDocument, update: Update): Promise<void> {
  const { round, kind } = task;
  emit({ type: 'sending', round, kind, update: structuredClone(update) });
  try {
    await uploadUpdate(coordinator, task, update);
    emit({ type: 'accepted', round, kind, update: structuredClone(update) });
  } catch (error) {
    const code = error instanceof CoordinatorError ? error.code : '';
    // The update is kept: a round that lacks devices can call this one again.
    if (LATE.includes(code)) return emit({ type: 'late', round });
    if (!INVALID.includes(code)) throw error;
    await store.delete(storeKey);
    throw new Declined(`the coordinator rejected the update (${code})`, { cause: error });
  }
}

/** Completes or declines a task. If it throws, the next poll returns the same task and the work resumes. */
export async function runTask(context: TaskContext, task: TaskDocument): Promise<void> {
  try {
    requireSupported(task);
    const update = await loadOrCompute(context, task);
    await context.requireActive();
    await send(context, task, update);
  } catch (error) {
    if (!(error instanceof Declined)) throw error;
    await context.requireActive();
    const { message, cause } = error;
    context.emit({ type: 'declined', round: task.round, error: cause ? new Error(`${message}: ${cause}`, { cause }) : error });
    await context.coordinator.call('decline_task', { round_id: task.round_id, reason: message });
  }
}
