// The estimates of a version's performance, and its study report.
import { useState } from 'preact/hooks';
import { getReport, getValidation, getVersion } from '../calls';
import { SELDOM, usePoll } from '../poll';
import { fileName, save } from '../save';
import type { Estimate, Fit } from '../types';
import { Alert } from './alert';
import { Icon } from './icon';
import { Panel } from './panel';
import { Time } from './time';

function Figures({ estimate: { title, method, plots, notes, table } }: { estimate: Pick<Estimate, 'title' | 'method' | 'plots' | 'notes' | 'table'> }) {
  const [header = [], ...rows] = table;
  return (
    <>
      <p>{method}</p>
      <div class="plots">
        {plots.map((plot) => <img key={plot.title} alt={plot.title} src={`data:image/svg+xml,${encodeURIComponent(plot.svg)}`} />)}
      </div>
      <div class="estimate-table" role="group" aria-label={`${title}: figures`} tabIndex={0}>
        <table>
          <thead>
            <tr>{header.map((name) => <th key={name} scope="col">{name.replace('/', ' / ')}</th>)}</tr>
          </thead>
          <tbody>
            {rows.map((row) => <tr key={row[0]}>{row.map((cell, place) => <td key={place}>{cell.replace(' (', '\n(')}</td>)}</tr>)}
          </tbody>
        </table>
      </div>
      {notes.map((note) => <p key={note} class="note">{note}</p>)}
    </>
  );
}

function Coefficients({ fit }: { fit: Fit }) {
  return (
    <Panel id="coefficients" title="Coefficients" note={fit.summary}>
      <div class="coefficients">
        <Figures estimate={{ ...fit, method: `${fit.title}.`, plots: fit.plot ? [{ title: 'Forest plot', svg: fit.plot }] : [] }} />
      </div>
    </Panel>
  );
}

async function load(workloadId: number, number: number, signal: AbortSignal) {
  const version = await getVersion(workloadId, number, signal);
  return version && { versionId: version.version_id, ...(await getValidation(version.version_id, signal)) };
}

export function Performance({ workloadId, workload, number }: { workloadId: number; workload: string; number: number }) {
  const { data } = usePoll(`performance ${workloadId} ${number}`, (signal) => load(workloadId, number, signal), () => SELDOM);
  const [error, setError] = useState<unknown>();
  if (!data) return null;
  const saveReport = () => getReport(data.versionId).then((html) => save(new Blob([html], { type: 'text/html' }), `${fileName(workload)}-${number}-report.html`), setError);
  const performance = (
    <Panel id="performance" title="Performance" note={`Of version ${number}. Quote the first estimate`}>
      {data.estimates.map((estimate, place) => (
        <details key={estimate.at} class="estimate" open={place === 0}>
          <summary>
            <strong>{estimate.title}</strong>, <Time at={estimate.at} />: {estimate.summary}
          </summary>
          <Figures estimate={estimate} />
        </details>
      ))}
      <button type="button" class="button small" onClick={saveReport}>
        <Icon name="download" />
        Save the study report
      </button>
      <Alert error={error} />
    </Panel>
  );
  return (
    <>
      {data.regression && <Coefficients fit={data.regression} />}
      {data.estimates.length > 0 && performance}
    </>
  );
}
