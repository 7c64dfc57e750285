// A canvas to draw on with a finger or a mouse.
/** @typedef {{ x: number, y: number }[][]} Strokes */

/** @param {HTMLCanvasElement} canvas @param {Strokes} strokes @param {number} lineWidth */
function paint(canvas, strokes, lineWidth) {
  const context = /** @type {CanvasRenderingContext2D} */ (canvas.getContext('2d'));
  context.clearRect(0, 0, canvas.width, canvas.height);
  Object.assign(context, { lineWidth, lineCap: 'round', lineJoin: 'round' });
  for (const stroke of strokes) {
    context.beginPath();
    for (const { x, y } of stroke) context.lineTo(x, y);
    context.stroke();
  }
  return context;
}

export class Pad {
  /** @type {Strokes} */
  strokes = [];

  /** @param {HTMLCanvasElement} canvas @param {() => void} onStroke */
  constructor(canvas, onStroke) {
    this.canvas = canvas;
    /** @param {PointerEvent} event */
    const extend = (event) => {
      if (!canvas.hasPointerCapture(event.pointerId)) return;
      const scale = canvas.width / canvas.clientWidth;
      this.strokes.at(-1)?.push({ x: event.offsetX * scale, y: event.offsetY * scale });
      paint(canvas, this.strokes, canvas.width / 16);
    };
    canvas.onpointerdown = (event) => {
      canvas.setPointerCapture(event.pointerId);
      this.strokes.push([]);
      extend(event);
    };
    canvas.onpointermove = extend;
    canvas.onpointerup = onStroke;
  }

  clear() {
    this.strokes = [];
    paint(this.canvas, [], 1);
  }

  /** Returns the drawing as scikit-learn's digits are made: centered at full height in 32x32, then averaged over 4x4 blocks. */
  pixels() {
    const xs = this.strokes.flat().map(({ x }) => x), ys = this.strokes.flat().map(({ y }) => y);
    const left = Math.min(...xs), right = Math.max(...xs), top = Math.min(...ys), bottom = Math.max(...ys);
    const yScale = 27 / Math.max(bottom - top, 1), xScale = Math.min(yScale, 16 / Math.max(right - left, 1));
    const fitted = this.strokes.map((stroke) =>
      stroke.map(({ x, y }) => ({ x: 16 + (x - (left + right) / 2) * xScale, y: 16 + (y - (top + bottom) / 2) * yScale })));
    const { data } = paint(document.createElement('canvas'), fitted, 5.5).getImageData(0, 0, 32, 32);
    const ink = new Array(64).fill(0);
    for (let i = 0; i < 32 * 32; i++) ink[8 * Math.floor(i / 128) + Math.floor((i % 32) / 4)] += data[4 * i + 3] / 255;
    return ink.map((sum) => Math.round(sum) / 16);
  }
}
