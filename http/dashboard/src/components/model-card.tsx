// A model card, drawn from the same provenance as the coordinator's card in Markdown.
import { useState } from 'preact/hooks';
import { getCard } from '../calls';
import { basisWords, intervalWords, countWords, namesOf } from '../evaluation';
import { formatCount, formatScore, listWords, plural, someNames } from '../format';
import { metricLabel } from '../metrics';
import { hasNoisyMetrics } from '../record-privacy';
import { protectionWords } from '../result';
import { termWords } from '../regression';
import { Link, versionPath } from '../route';
import { fileName, save } from '../save';
import type { Interval, Metrics, Provenance, Version, Workload } from '../types';
import { Alert } from './alert';
import { BaseOriginNote } from './base-model';
import { Fact } from './fact';
import { Icon } from './icon';
import { MetricWords } from './metric-words';
import { Panel } from './panel';
import { SessionLink } from './session-link';
import { Time } from './time';
import { Verdict } from './verdict';

interface Props {
  workload: Workload;
  version: Version;
  facts: Provenance;
  names: Record<string, string>; // of the sessions in its lineage
}

function Figures({ metrics, interval }: { metrics: Metrics; interval: Interval }) {
  return (
    <dl class="figures">
      {namesOf(metrics).map((name) => (
        <Fact key={name} name={metricLabel(name)} value={<><strong>{formatScore(metrics[name]!)}</strong><small>{intervalWords(interval, name)}</small></>} />
      ))}
    </dl>
  );
}

export const hiddenWords = ({ metrics }: Version): string =>
  `${namesOf(metrics).length === 0 ? 'The' : 'Further'} figures are hidden, because fewer than three Islands`
  + ' reported them.';

function OwnEvaluation({ version, facts }: Props) {
  const { metrics } = version;
  if (namesOf(metrics).length === 0) {
    if (facts.creator_test || facts.metrics_hidden) return null;
    return <p class="muted">This version was published without an evaluation.</p>;
  }
  // Only the judgement has a noisy figure, with its interval.
  if (hasNoisyMetrics(version)) {
    return version.evaluation_hidden && !facts.judgement ? <p class="muted">Its noisy evaluation is hidden from you.</p> : null;
  }
  const islands = facts.evaluations.find(({ original }) => original)?.islands;
  return (
    <>
      <p class="muted">
        Its own session evaluated it{countWords(metrics)} at {islands ? someNames(islands, 8) : 'the Islands'}
        {basisWords(metrics, Object.keys(metrics))}:
      </p>
      <Figures metrics={metrics} interval={facts.accuracy_interval} />
    </>
  );
}

function Evidence(props: Props) {
  const { facts } = props;
  const later = facts.evaluations.filter(({ original, noisy }) => !original && !noisy);
  return (
    <>
      <OwnEvaluation {...props} />
      {facts.creator_test && !facts.judgement && <p>{facts.creator_test}</p>}
      {facts.held_out && !facts.creator_test && (
        <p>
          On the central test set: <MetricWords metrics={facts.held_out} interval={facts.held_out_accuracy_interval} most={4} isNoisy={false} />
        </p>
      )}
      {later.length > 0 && (
        <details>
          <summary>{plural(later.length, 'later evaluation')}</summary>
          <ul>
            {later.map(({ session_id, session, at, metrics, accuracy_interval, islands: by }) => (
              <li key={`${session_id} ${at}`}>
                <SessionLink id={session_id} names={{ [session_id]: session }} />
                {by && `, by ${plural(by.length, 'Island')}`}: <MetricWords metrics={metrics} interval={accuracy_interval} most={2} isNoisy={false} />
              </li>
            ))}
          </ul>
        </details>
      )}
    </>
  );
}

function Thresholds({ facts: { test_thresholds } }: Props) {
  if (!test_thresholds) return null;
  const { header, rows, note } = test_thresholds;
  return (
    <section>
      <h3>Which answers to trust</h3>
      <div class="estimate-table" role="group" aria-label="Answers by probability" tabIndex={0}>
        <table>
          <thead>
            <tr>{header.map((name) => <th key={name} scope="col">{name}</th>)}</tr>
          </thead>
          <tbody>
            {rows.map((row) => <tr key={row[0]}>{row.map((cell, place) => <td key={place}>{cell}</td>)}</tr>)}
          </tbody>
        </table>
      </div>
      <p class="note">{note}</p>
    </section>
  );
}

function Privacy({ facts: { guarantee, imported, privacy, secure_aggregation } }: Props) {
  if (imported) return <p>{guarantee.statement}</p>;
  const protection = protectionWords(privacy && { ...privacy, guarantee }, secure_aggregation === true);
  return (
    <>
      <p>Trained {secure_aggregation === null && !privacy ? 'without differential privacy' : protection}.</p>
      <p class="muted">{guarantee.statement} {privacy?.calibration}</p>
      {guarantee.exceptions.length > 0 && (
        <>
          <p>Outside the guarantee:</p>
          <ul class="muted">{guarantee.exceptions.map((item) => <li key={item}>{item}</li>)}</ul>
        </>
      )}
    </>
  );
}

function Lineage({ workload, version, facts, names }: Props) {
  const intermediate = version.published_at === null ? version.version : null;
  return (
    <ol class="lineage">
      {facts.lineage.map((step) => (
        <li key={step.version} class={step.version === version.version ? 'is-current' : ''}>
          <div class="lineage-row lineage-text">
            <strong>{step.version === version.version ? `Version ${step.version}` : <Link to={versionPath(workload.id, step.version)}>Version {step.version}</Link>}</strong>
            <span class="mark">{step.version === intermediate ? 'intermediate' : 'Cargo'}</span>
            <span class="muted lineage-origin">{step.rounds === undefined ? 'imported' : `${plural(step.rounds, 'round')} with ${plural(step.participants, 'Island')}`}</span>
            <SessionLink id={step.session_id} names={names} />
          </div>
        </li>
      ))}
    </ol>
  );
}

function Facts({ workload, version, facts: { recipe, base, training, software, digest, trainable_tensors } }: Props) {
  const size = `${formatCount(version.parameters)} in ${plural(trainable_tensors, 'tensor')}`;
  const license = base?.license_name ?? base?.license;
  return (
    <dl class="config">
      {recipe && <Fact name="Recipe" value={recipe} />}
      {base && <Fact name="Base model" value={base.name} />}
      {license && <Fact name="License of the base model" value={license} />}
      <Fact name="Trained parameters" value={termWords(workload) ?? size} />
      {training?.sites && training.sites.length > 0 && <Fact name="Participants" value={someNames(training.sites, 8)} />}
      {training?.samples != null && !hasNoisyMetrics(version) && <Fact name="Samples" value={formatCount(training.samples)} />}
      {software && <Fact name="Software" value={listWords(Object.entries(software).map((entry) => entry.join(' ')))} />}
      <Fact name="Owner" value={version.owner} />
      <Fact name="Created" value={<Time at={version.published_at ?? version.created_at} />} />
      {digest && <Fact name="Digest" value={<code>{digest}</code>} />}
    </dl>
  );
}

export function ModelCard(props: Props) {
  const { workload, version, facts: { judgement } } = props;
  const [error, setError] = useState<unknown>();
  const saveCard = () => getCard(version.version_id).then((text) => save(new Blob([text], { type: 'text/markdown' }), `${fileName(workload.name)}-${version.version}.md`), setError);
  return (
    <Panel id="card" title="Model card">
      <div class="model-card">
        <section>
          <h3>Evaluation</h3>
          {judgement ? <Verdict judgement={judgement}><Evidence {...props} /></Verdict> : <Evidence {...props} />}
          {props.facts.metrics_hidden && <p class="muted">{hiddenWords(version)}</p>}
        </section>
        <Thresholds {...props} />
        <section>
          <h3>Privacy</h3>
          <Privacy {...props} />
        </section>
        <section>
          <h3>Lineage</h3>
          <BaseOriginNote origin={props.facts.base?.origin} />
          <Lineage {...props} />
        </section>
        <section>
          <h3>Details</h3>
          <Facts {...props} />
        </section>
        <div>
          <button type="button" class="button small" onClick={saveCard}>
            <Icon name="download" />
            Save as Markdown
          </button>
          <Alert error={error} />
        </div>
      </div>
    </Panel>
  );
}
