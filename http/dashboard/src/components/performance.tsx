// The estimates of a version's performance, and its study report.
import { useState } from 'preact/hooks';
import { getReport, getValidation, getVersion } from '../calls';
import { coefficientsCsv, saveCsv } from '../csv';
import { SELDOM, usePoll } from '../poll';
import { fileName, save } from '../save';
import type { Estimate } from '../types';
import { Alert } from './alert';
import { Icon } from './icon';
import { Panel } from './panel';
import { Time } from './time';

function Figures({ estimate: { title, method, plots, notes, table } }: { estimate: Pick<Estimate, 'title' | 'method' | 'plots' | 'notes' | 'table'> }) {
  const [header = [], ...rows] = table;
  return (
    <>
      <p>{method}</p>
      <div class="plots" tabIndex={plots.length === 1 ? 0 : undefined}>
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

async function load(workloadId: number, number: number, signal: AbortSignal) {
  const version = await getVersion(workloadId, number, signal);
  return version && { versionId: version.version_id, ...(await getValidation(version.version_id, signal)) };
}

export interface Subject {
  workloadId: number;
  workload: string;
  number: number;
}

const useValidation = (workloadId: number, number: number) =>
  usePoll(`performance ${workloadId} ${number}`, (signal) => load(workloadId, number, signal), () => SELDOM).data;

export function Coefficients({ workloadId, workload, number }: Subject) {
  const fit = useValidation(workloadId, number)?.regression;
  if (!fit) return null;
  const method = `${fit.title}${fit.pooled_table ? ', adjusted for site' : ''}.`;
  const plots = fit.plot ? [{ title: 'Forest plot', svg: fit.plot }] : [];
  const saveFit = () => saveCsv(coefficientsCsv(fit), `${fileName(workload)}-${number}-coefficients`);
  return (
    <Panel id="coefficients" title="Coefficients" note={fit.summary}>
      <div class="coefficients">
        <Figures estimate={{ ...fit, method, plots, table: fit.quoted_table }} />
        {fit.pooled_table && (
          <details class="estimate">
            <summary>Pooled, as used for predictions</summary>
            <Figures estimate={{ title: 'Pooled', method: '', plots: [], notes: [], table: fit.pooled_table }} />
          </details>
        )}
      </div>
      <button type="button" class="button small" onClick={saveFit}>
        <Icon name="download" />
        Save the coefficients as CSV
      </button>
    </Panel>
  );
}

export function Performance({ workloadId, workload, number }: Subject) {
  const data = useValidation(workloadId, number);
  const [error, setError] = useState<unknown>();
  if (!data?.estimates.length) return null;
  const saveReport = () => getReport(data.versionId).then((html) => save(new Blob([html], { type: 'text/html' }), `${fileName(workload)}-${number}-report.html`), setError);
  const advice = data.estimates.length > 1 ? '. Quote the first estimate' : '';
  return (
    <Panel id="performance" title="Performance" note={`Of version ${number}${advice}`}>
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
}
