// Curves of one metric by round, which differ in dash and mark too, with a table of the same values.
import type { ComponentChildren } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';
import { metricName } from '../evaluation';
import { formatCount, formatMetric, formatScore } from '../format';
import { describeChart, legendPoint, metricLabel, visibleRange, type Curves } from '../metrics';

const MOST_ROWS = 500;

const colour = (name: string): string => getComputedStyle(document.documentElement).getPropertyValue(name).trim();

// The style sheet has a colour for each look, and the same dashes for the legend.
const isDashed = (look: string): boolean => /^(training|baseline|curve-([6-9]|10))$/.test(look);
const colourOf = (look: string): string => colour(`--${look}`);

const sizeOf = (place: HTMLElement) => ({ width: place.clientWidth, height: place.clientHeight });

// uPlot would write numbers in the browser's language, unlike the rest of the page.
const ticks = (format: (value: number) => string) => (_plot: uPlot, values: (number | null)[]) => values.map((value) => (value === null ? '' : format(value)));

const columns = ({ rounds, curves }: Curves): uPlot.AlignedData => [rounds, ...curves.map((curve) => curve.values)];

const isPositive = ({ curves }: Curves): boolean => curves.every(({ values }) => values.every((value) => value === null || value > 0));

// A curve without values has no bounds.
const linearRange = (_plot: uPlot, low: number | null, high: number | null): uPlot.Range.MinMax =>
  low === null || high === null ? [null, null] : uPlot.rangeNum(...visibleRange(low, high), 0.1, true);

function markPublished(plot: uPlot, round: number | undefined): void {
  plot.over.querySelector('.published-round')?.remove();
  const { min, max } = plot.scales.x!;
  if (round === undefined || min == null || max == null || round < min || round > max) return;
  const mark = plot.over.appendChild(document.createElement('div'));
  const share = (round - min) / (max - min);
  // The label lies on the side that has room for it.
  const [side, distance] = share > 0.5 ? (['right', 1 - share] as const) : (['left', share] as const);
  mark.className = `published-round at-${side}`;
  mark.style[side] = `${100 * distance}%`;
  mark.textContent = 'published';
}

type OnCursor = (index: number | null) => void;

function options(data: Curves, isLogarithmic: boolean, place: HTMLElement, onCursor: OnCursor): uPlot.Options {
  const { curves, published } = data;
  const axis = { stroke: colour('--muted'), grid: { stroke: colour('--line'), width: 1 }, ticks: { show: false }, font: '12px system-ui, sans-serif' };
  return {
    ...sizeOf(place),
    legend: { show: false },
    cursor: { drag: { x: true, y: false }, y: false },
    scales: { x: { time: false, range: ({ data: [rounds] }, first, last) => (rounds.length > 1 ? [first, last] : [0, (rounds[0] ?? 0) + 1]) }, y: isLogarithmic ? { distr: 3 } : { range: linearRange } },
    axes: [
      { ...axis, values: ticks(formatCount), label: 'Round', labelFont: axis.font, labelSize: 18, incrs: [1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 5000, 10000, 50000, 100000], size: 28 },
      // as wide as its longest label
      { ...axis, values: ticks(formatMetric), size: (_plot, labels) => 16 + 7.5 * Math.max(0, ...(labels ?? []).map((label) => label?.length ?? 0)) },
    ],
    series: [
      {},
      ...curves.map(({ look }) => {
        const dash = isDashed(look) && [6, 4];
        return { stroke: colourOf(look), width: look === 'mean' ? 3.5 : 2, spanGaps: true, points: { size: 6, fill: dash ? colour('--panel') : colourOf(look) }, ...(dash ? { dash } : {}) };
      }),
    ],
    hooks: {
      setCursor: [(plot) => onCursor(plot.cursor.idx ?? null)],
      draw: [(plot) => markPublished(plot, published)],
    },
  };
}

// New rounds do not take away what somebody looks at closely.
function update(plot: uPlot, data: Curves): void {
  const { min, max } = plot.scales.x!;
  if (min == null || max == null) return; // a new one, which has its data and draws them in a moment
  const isZoomed = min > plot.data[0][0]! || max < plot.data[0].at(-1)!;
  plot.setData(columns(data), !isZoomed);
  if (isZoomed) plot.redraw();
}

// The plot lives as long as its element, and is made anew when colours or curves change.
function usePlot(data: Curves, isLogarithmic: boolean, onCursor: OnCursor) {
  const element = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  const latest = useRef(data);
  latest.current = data;

  useEffect(() => {
    const place = element.current!;
    const draw = () => {
      plot.current?.destroy();
      plot.current = new uPlot(options(latest.current, isLogarithmic, place, onCursor), columns(latest.current), place);
    };
    draw();
    const dark = matchMedia('(prefers-color-scheme: dark)');
    const size = new ResizeObserver(() => plot.current?.setSize(sizeOf(place)));
    dark.addEventListener('change', draw);
    size.observe(place);
    return () => {
      dark.removeEventListener('change', draw);
      size.disconnect();
      plot.current?.destroy();
    };
  }, [isLogarithmic, data.published, data.curves.map(({ look }) => look).join()]);

  const text = JSON.stringify(data);
  useEffect(() => {
    if (plot.current) update(plot.current, data);
  }, [text]);
  return element;
}

function Legend({ data: { rounds, curves }, at }: { data: Curves; at: number | null }) {
  const points = curves.map((curve) => legendPoint(curve, rounds, at));
  const commonRound = points.every(({ round }) => round === points[0]!.round) ? points[0]?.round : undefined;
  return (
    <ul class="legend">
      {curves.map(({ label, look, values }, place) => {
        const { round, value } = points[place]!;
        if (values.every((known) => known === null)) return null;
        return (
          <li key={look}>
            <svg class={`sample ${look}${isDashed(look) ? ' dashed' : ''}`} viewBox="0 0 24 8" width="24" height="8" aria-hidden="true">
              <path d="M0 4h24" />
              <circle cx="12" cy="4" r="2.5" />
            </svg>
            {label} {value == null ? '–' : <strong>{formatScore(value)}</strong>}
            {commonRound === undefined && round !== undefined && <span class="muted"> (round {round})</span>}
          </li>
        );
      })}
      {commonRound !== undefined && <li class="muted">after round {commonRound}</li>}
    </ul>
  );
}

function Values({ name, data: { rounds, curves } }: { name: string; data: Curves }) {
  const [open, setOpen] = useState(false);
  const first = Math.max(0, rounds.length - MOST_ROWS);
  return (
    <details onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>Show {metricName(name)} as a table</summary>
      {open && (
        <table class="values">
          <caption>
            {metricLabel(name)} of the model after each round{first > 0 && `, the last ${MOST_ROWS} of ${rounds.length}`}
          </caption>
          <thead>
            <tr>
              <th scope="col">After round</th>
              {curves.map(({ label, look }) => (
                <th key={look} scope="col">
                  {label}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {rounds.slice(first).map((round, row) => (
              <tr key={round}>
                <th scope="row">{round}</th>
                {curves.map(({ look, values }) => (
                  <td key={look}>{values[first + row] == null ? '–' : formatScore(values[first + row]!)}</td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      )}
    </details>
  );
}

export function Chart({ name, data, children }: { name: string; data: Curves; children?: ComponentChildren }) {
  const [at, setAt] = useState<number | null>(null);
  const [isLogarithmic, setLogarithmic] = useState(false);
  const mayBe = isPositive(data);
  const place = usePlot(data, isLogarithmic && mayBe, setAt);
  return (
    <figure class="chart">
      <figcaption>
        <Legend data={data} at={at} />
      </figcaption>
      <div ref={place} class="plot" role="img" aria-label={describeChart(name, data)} title="Drag to zoom, double-click to reset" />
      <div class="chart-options">
        {children}
        {mayBe && (
          <label class="turn">
            <input type="checkbox" checked={isLogarithmic} onChange={() => setLogarithmic(!isLogarithmic)} />
            Log scale
          </label>
        )}
        <Values name={name} data={data} />
      </div>
    </figure>
  );
}
