/** @import { IslandEvent, Update, Weights } from 'federated-island' */
import { Island } from 'federated-island';
import { evaluate, predict, train } from './model.js';
import { Pad } from './pad.js';

const PAUSES = {
  app: 'To take part, save a drawing and tick the box.',
  hidden: 'Paused while the page is hidden.',
  offline: 'Paused: the coordinator is unreachable.',
  token: 'Paused: this device has no valid token.',
  'other-tab': 'Another tab is training.',
};

/** @param {string} id */
const element = (id) => /** @type {HTMLElement} */ (document.getElementById(id));
/** @param {string} id @param {string} text */
const show = (id, text) => void (element(id).textContent = text);
/** @returns {import('./model.js').Drawing[]} */
const drawings = () => JSON.parse(localStorage.drawings ?? '[]');

const consent = /** @type {HTMLInputElement} */ (element('consent'));
const pad = new Pad(/** @type {HTMLCanvasElement} */ (element('pad')), render);
/** @type {Weights | undefined} */
let model;
let label = 0;

function render() {
  const weights = model, saved = drawings(), isEmpty = pad.strokes.length === 0;
  consent.checked = localStorage.consent === 'true';
  element('save').toggleAttribute('disabled', isEmpty);
  show('label', String(label));
  if (!weights) show('guess', 'The model arrives with your next round.');
  else show('guess', isEmpty ? 'Draw, and the model will guess.' : `The model reads ${predict(weights, pad.pixels()).digit}.`);
  const correct = weights && saved.filter((drawing) => predict(weights, drawing.pixels).digit === drawing.label).length;
  show('score', `Saved drawings: ${saved.length}.${weights ? ` The shared model reads ${correct} of them correctly.` : ''}`);
}

function nextDrawing() {
  label = Math.floor(10 * Math.random());
  pad.clear();
  render();
}

/** @param {number} round @param {Update} update */
function showUpdate(round, { delta, numSamples, metrics }) {
  const figures = Object.entries({ ...metrics.evaluation, ...metrics.training }).map(([name, value]) => `${name} ${Number(value.toFixed(3))}`);
  show('sent', `Round ${round}: ${delta?.length ?? 'no'} weight changes, the sample count (${numSamples}), and metrics (${figures.join(', ') || 'none'}).`);
  element('picture').hidden = !delta;
  if (!delta) return;
  // Tensors are in the order of their names, so hidden.weight follows the 64 values of hidden.bias.
  const changes = delta.subarray(64, 64 + 64 * 64);
  const image = new ImageData(16 * 9, 4 * 9);
  const largest = Math.max(...changes.map(Math.abs));
  changes.forEach((change, i) => {
    const neuron = Math.floor(i / 64);
    const x = 9 * (neuron % 16) + (i % 8), y = 9 * Math.floor(neuron / 16) + Math.floor((i % 64) / 8);
    image.data.set([...(change > 0 ? [0, 80, 200] : [200, 30, 30]), 255 * Math.sqrt(Math.abs(change) / largest)], 4 * (y * image.width + x));
  });
  /** @type {HTMLCanvasElement} */ (element('update')).getContext('2d')?.putImageData(image, 0, 0);
}

/** @param {IslandEvent} event */
function onEvent(event) {
  switch (event.type) {
    case 'model':
      model = event.weights;
      render();
      return show('status', `Working on round ${event.round}.`);
    case 'sending': return showUpdate(event.round, event.update);
    case 'accepted': return show('status', `The update for round ${event.round} was accepted.`);
    case 'late': return show('status', `Round ${event.round} closed without this device.`);
    case 'waiting': return show('status', 'Waiting for the next round.');
    case 'paused': return show('status', PAUSES[event.reason]);
    default: return show('status', `Error: ${event.error.message}`);
  }
}

const { url, pollSeconds } = await (await fetch('config')).json();
const island = new Island({
  url,
  token: async () => (await fetch('token', { method: 'POST' })).text(),
  workload: 'digits',
  train: (weights, task) => train(weights, task, drawings()),
  evaluate: (weights) => evaluate(weights, drawings()),
  canTrain: () => localStorage.consent === 'true' && drawings().length > 0,
  onEvent,
  pollSeconds,
});

element('save').onclick = () => {
  localStorage.drawings = JSON.stringify([...drawings(), { pixels: pad.pixels(), label }]);
  nextDrawing();
  island.wake();
};
element('clear').onclick = () => {
  pad.clear();
  render();
};
element('forget').onclick = () => {
  localStorage.removeItem('drawings');
  island.wake();
  indexedDB.deleteDatabase('federated-island');
  render();
};
consent.onchange = () => {
  localStorage.consent = consent.checked;
  island.wake();
};
addEventListener('storage', render);
nextDrawing();
await island.run();
