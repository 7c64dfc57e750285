// The network of ../digits/mlp.py: 8x8 pixels, one hidden ReLU layer, and a softmax over ten digits.
/** @import { Task, Weights } from 'federated-island' */
/** @typedef {{ pixels: number[], label: number }} Drawing */

/** @param {Weights} weights @param {string} layer @param {ArrayLike<number>} input */
function linear(weights, layer, input) {
  const matrix = weights[`${layer}.weight`];
  return weights[`${layer}.bias`].map((sum, row) => {
    for (let i = 0; i < input.length; i++) sum += matrix[row * input.length + i] * input[i];
    return sum;
  });
}

/** @param {Weights} weights @param {number[]} pixels */
export function predict(weights, pixels) {
  const hidden = linear(weights, 'hidden', pixels).map((value) => Math.max(value, 0));
  const logits = linear(weights, 'output', hidden);
  const highest = Math.max(...logits);
  const odds = logits.map((value) => Math.exp(value - highest));
  const total = odds.reduce((sum, value) => sum + value);
  return { hidden, probabilities: odds.map((value) => value / total), digit: logits.indexOf(highest) };
}

/**
 * Adds one example to a layer's gradients, and returns the gradient of the layer's input.
 * @param {Weights} weights @param {Weights} gradients @param {string} layer @param {ArrayLike<number>} input @param {Float32Array} errors
 */
function backward(weights, gradients, layer, input, errors) {
  const matrix = weights[`${layer}.weight`], toMatrix = gradients[`${layer}.weight`], toBias = gradients[`${layer}.bias`];
  const toInput = new Float32Array(input.length);
  errors.forEach((error, row) => {
    toBias[row] += error;
    for (let i = 0; error !== 0 && i < input.length; i++) {
      toMatrix[row * input.length + i] += error * input[i];
      toInput[i] += error * matrix[row * input.length + i];
    }
  });
  return toInput;
}

/** @param {Weights} weights @param {Drawing[]} batch */
function sumGradients(weights, batch) {
  const gradients = Object.fromEntries(Object.entries(weights).map(([name, values]) => [name, new Float32Array(values.length)]));
  for (const { pixels, label } of batch) {
    const { hidden, probabilities: errors } = predict(weights, pixels);
    errors[label] -= 1;
    const toHidden = backward(weights, gradients, 'output', hidden, errors);
    backward(weights, gradients, 'hidden', pixels, toHidden.map((error, i) => (hidden[i] > 0 ? error : 0)));
  }
  return gradients;
}

/**
 * Trains in place by mini-batch SGD, on four of every five drawings. The page asks for digits in random order.
 * @param {Weights} weights @param {Task} task @param {Drawing[]} drawings
 */
export async function train(weights, { config, signal }, drawings) {
  const examples = drawings.filter((_, n) => n % 5 !== 4);
  const received = structuredClone(weights);
  const mu = config.proximal_mu ?? 0;
  let steps = 0;
  for (let epoch = 0; epoch < config.local_epochs; epoch++) {
    for (let start = 0; start < examples.length; start += config.batch_size, steps++) {
      const batch = examples.slice(start, start + config.batch_size);
      for (const [name, gradient] of Object.entries(sumGradients(weights, batch))) {
        const values = weights[name], anchor = received[name];
        for (let i = 0; i < values.length; i++) values[i] -= config.learning_rate * (gradient[i] / batch.length + mu * (values[i] - anchor[i]));
      }
    }
    await new Promise((resolve) => setTimeout(resolve)); // keeps the page responsive
    signal.throwIfAborted();
  }
  return { numSamples: examples.length, metrics: { local_steps: steps } };
}

/**
 * Evaluates on the drawings that `train` leaves out.
 * @param {Weights} weights @param {Drawing[]} drawings
 */
export function evaluate(weights, drawings) {
  const examples = drawings.filter((_, n) => n % 5 === 4);
  const numSamples = examples.length;
  let loss = 0, correct = 0;
  for (const { pixels, label } of examples) {
    const { probabilities, digit } = predict(weights, pixels);
    loss -= Math.log(Math.max(probabilities[label], 1e-12));
    correct += Number(digit === label);
  }
  return numSamples ? { numSamples, metrics: { loss: loss / numSamples, accuracy: correct / numSamples } } : null;
}
