// Tasks, downloads and uploads of the Island protocol. Typed arrays are little-endian on every platform with a current browser.
import type { Coordinator } from './coordinator.js';
import { Declined } from './errors.js';
import type { Task, Update } from './types.js';

const SLICE_BYTES = 1_048_320;
// Proxies commonly refuse a header above 8 kB.
const MAX_METRICS_HEADER = 4000;

export interface TaskDocument extends Omit<Task, 'shapes' | 'signal'> {
  round_id: number;
  host_id: string;
  workload: string;
  version_id: number;
  parameters: number;
  model_digest: string;
  evaluate: boolean;
  correction: unknown;
  secagg: unknown;
}

export interface Model {
  values: Float32Array;
  tensors: { name: string; shape: number[]; start: number; end: number }[];
}

/** Holds the slices of an interrupted download. */
export interface Download {
  digest: string;
  slices: Uint8Array[];
}

/** Holds a task, or the seconds after which to return. */
export type CheckIn = { task: TaskDocument | null; return_in?: number | null };

/** Declines a task that needs a missing feature. A safeguard must not rely on the coordinator's own check. */
export function requireSupported({ kind, config, secagg, correction }: TaskDocument): void {
  const needs = {
    'secure aggregation': secagg || config.secure_aggregation,
    'local noise': (config.dp_mode ?? 'central') !== 'central' || config.dp_record,
    'drift correction': correction,
    'cross-validation by folds': 'fold' in Object(config.validation),
    [`tasks of kind "${kind}"`]: kind !== 'train' && kind !== 'evaluate',
  };
  const missing = Object.keys(needs).find((feature) => needs[feature]);
  if (missing) throw new Declined(`the device does not support ${missing}`);
}

const sha256 = async (bytes: BufferSource) => new Uint8Array(await crypto.subtle.digest('SHA-256', bytes));
const toHex = (bytes: Uint8Array) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');

function slicesOf(values: Float32Array<ArrayBuffer>): Uint8Array<ArrayBuffer>[] {
  const bytes = new Uint8Array(values.buffer, values.byteOffset, values.byteLength);
  return Array.from({ length: Math.ceil(bytes.length / SLICE_BYTES) }, (_, n) => bytes.subarray(n * SLICE_BYTES, (n + 1) * SLICE_BYTES));
}

async function digestOf(slices: BufferSource[]): Promise<string> {
  const hashes = new Uint8Array(32 * slices.length);
  for (const [n, slice] of slices.entries()) hashes.set(await sha256(slice), 32 * n);
  return toHex(await sha256(hashes));
}

/** Downloads the trainable tensors, and verifies them against the task's digest. */
export async function downloadModel(coordinator: Coordinator, task: TaskDocument, kept: Download): Promise<Model> {
  type Manifest = { tensors: { name: string; shape: number[]; trainable: boolean }[] };
  const manifest = await coordinator.call<Manifest>('model', { version_id: task.version_id });
  let end = 0;
  const tensors = manifest.tensors.filter((tensor) => tensor.trainable).map(({ name, shape }) => {
    const start = end;
    end += shape.reduce((product, size) => product * size, 1);
    return { name, shape, start, end };
  });
  if (end !== task.parameters) throw new Error(`version ${task.version} has ${end} parameters, but its task says ${task.parameters}`);

  const values = new Float32Array(end);
  const slices = slicesOf(values);
  if (kept.digest !== task.model_digest) Object.assign(kept, { digest: task.model_digest, slices: [] });
  for (const [n, slice] of slices.entries()) {
    const path = `model_slice?version_id=${task.version_id}&slice=${n}`;
    slice.set((kept.slices[n] ?? new Uint8Array(await coordinator.request(path))).subarray(0, slice.length));
    kept.slices[n] = slice;
  }
  kept.slices = [];
  if ((await digestOf(slices)) !== task.model_digest) throw new Error(`the download of version ${task.version} does not match its digest`);
  return { values, tensors };
}

const asciiJson = (value: object): string =>
  JSON.stringify(value).replace(/[^ -~]/g, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`);

/** Sends what the coordinator lacks of an update. Repeating it is safe, because the digest identifies the update. */
export async function uploadUpdate(coordinator: Coordinator, { round_id }: TaskDocument, update: Update): Promise<void> {
  const report = { num_samples: update.numSamples, metrics: update.metrics };
  if (!update.delta) return coordinator.call('submit_evaluation', { round_id, ...report });

  type Upload = { status: 'accepted' } | { status: 'uploading'; update_id: number; present: number[] };
  const slices = slicesOf(update.delta);
  const metrics = asciiJson(update.metrics);
  if (slices.length === 1 && metrics.length <= MAX_METRICS_HEADER) {
    await coordinator.request('submit_update', slices[0], {
      'Content-Type': 'application/octet-stream',
      'X-Federated-Round': String(round_id),
      'X-Federated-Samples': String(update.numSamples),
      'X-Federated-Metrics': metrics,
    });
    return;
  }
  const digest = await digestOf(slices);
  const upload = await coordinator.call<Upload>('begin_update', { round_id, digest });
  if (upload.status === 'accepted') return;
  for (const [n, slice] of slices.entries()) {
    if (upload.present.includes(n)) continue;
    await coordinator.request('put_slice', slice, {
      'Content-Type': 'application/octet-stream',
      'X-Federated-Update': String(upload.update_id),
      'X-Federated-Slice': String(n),
      'X-Federated-Digest': toHex(await sha256(slice)),
    });
  }
  await coordinator.call('commit_update', { update_id: upload.update_id, digest, ...report });
}
