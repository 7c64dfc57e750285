// Calls the app's functions, and checks their results before anything is sent.
import { Declined } from './errors.js';
import type { Model } from './protocol.js';
import type { IslandOptions, Metrics, Result, Task, Update, Weights } from './types.js';

export const copyWeights = ({ values, tensors }: Model): Weights =>
  Object.fromEntries(tensors.map(({ name, start, end }) => [name, values.slice(start, end)]));

const invalid = (kind: string, detail: string) => new Declined(`the app returned ${kind}`, { cause: detail });

function checkResult(result: Result | undefined, keys: string[]): Required<Result> {
  if (!result || !Number.isInteger(result.numSamples) || result.numSamples < 1 || result.numSamples > 1e12) {
    throw invalid('an invalid result', `numSamples must be an integer between 1 and 1e12, but is ${result?.numSamples}`);
  }
  const unknown = Object.keys(result).find((key) => !keys.includes(key));
  if (unknown) throw invalid('an invalid result', `key "${unknown}" is not known. The keys are ${keys.join(', ')}`);
  const metrics: Metrics = {};
  for (const [name, value] of Object.entries(result.metrics ?? {})) {
    if (typeof value !== 'number') throw invalid('an invalid result', `metric "${name}" must be a number, but has type ${typeof value}`);
    if (Number.isFinite(value)) metrics[name] = value;
  }
  return { numSamples: result.numSamples, metrics };
}

function subtract(trained: Weights, { values, tensors }: Model, task: Task): Float32Array<ArrayBuffer> {
  const unknown = Object.keys(trained).find((name) => !Object.hasOwn(task.shapes, name));
  if (unknown !== undefined) throw invalid('wrong tensors', `the model has no trainable tensor "${unknown}"`);
  const delta = new Float32Array(values.length);
  for (const { name, start, end } of tensors) {
    if (task.active && !task.active.includes(name)) continue;
    const tensor = trained[name];
    if (!(tensor instanceof Float32Array) || tensor.length !== end - start) {
      throw invalid('wrong tensors', `tensor "${name}" must be a Float32Array of ${end - start} values`);
    }
    for (let i = start; i < end; i++) {
      delta[i] = tensor[i - start]! - values[i]!;
      if (!Number.isFinite(delta[i])) throw invalid('non-finite weights', `tensor "${name}" contains NaN or infinity. Try a lower learning_rate`);
    }
  }
  return delta;
}

/** Evaluates and trains as the task asks. Any failure declines the task. */
export async function computeUpdate(app: IslandOptions, model: Model, task: Task & { evaluate: boolean }): Promise<Update> {
  const update: Update = { delta: null, numSamples: 1, metrics: {} };
  let stage = 'evaluate';
  try {
    const evaluated = task.evaluate && app.evaluate ? await app.evaluate(copyWeights(model), task) : null;
    if (evaluated !== null) {
      const { numSamples, metrics } = checkResult(evaluated, ['numSamples', 'metrics']);
      update.numSamples = numSamples;
      update.metrics.evaluation = { ...metrics, num_examples: numSamples };
    }
    if (task.kind === 'evaluate') return update;
    task.signal.throwIfAborted();
    stage = 'train';
    const weights = copyWeights(model);
    const trained = await app.train(weights, task);
    const { numSamples, metrics } = checkResult(trained, ['numSamples', 'metrics', 'weights']);
    return { delta: subtract(trained.weights ?? weights, model, task), numSamples, metrics: { ...update.metrics, training: metrics } };
  } catch (cause) {
    throw cause instanceof Declined ? cause : new Declined(`the app's ${stage} function threw an error`, { cause });
  }
}
