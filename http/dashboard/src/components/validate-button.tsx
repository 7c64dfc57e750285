// Starts a cross-validation, after showing the coordinator's plan for it.
import { useState } from 'preact/hooks';
import { mayDownload, mayTrain, type Account } from '../account';
import { announce } from '../announce';
import { planValidation, startValidation } from '../calls';
import { plural } from '../format';
import { SELDOM, usePoll } from '../poll';
import { isPart, type ValidationPlan, type ValidationRequest, type Version, type Workload } from '../types';
import { ActionDialog } from './action-dialog';
import { Alert } from './alert';
import { Option } from './option';

const FOLDS = [2, 3, 4, 5, 10, 20];

// A finished run is only ever repeated, so its plan is that of the repetition.
async function loadPlan(request: ValidationRequest, signal: AbortSignal): Promise<ValidationPlan> {
  const plan = await planValidation(request, signal);
  return plan.finished ? { ...(await planValidation({ ...request, again: true }, signal)), finished: true } : plan;
}

function planWords({ finished, sessions, credits, departed }: ValidationPlan): string {
  if (sessions === 0) return 'This validation is already running.';
  const subject = finished ? 'This validation has already finished. Repeating it' : 'This';
  const cost = credits > 0 ? `up to ${credits.toLocaleString()} credits` : 'no credits';
  const without = departed ? ` It lacks the sites that have left: ${departed}.` : '';
  return `${subject} needs ${plural(sessions, 'session')} and ${cost}.${without}`;
}

// Without folds, each site is left out in turn.
function Method({ folds, setFolds }: { folds: number | null; setFolds: (folds: number | null) => void }) {
  return (
    <fieldset class="options">
      <legend class="visually-hidden">Method</legend>
      <Option group="method" title="Cross-validate on folds" isChosen={folds !== null} choose={() => setFolds(5)}>
        How good is the model on new cases of our sites?
      </Option>
      <Option group="method" title="Leave one site out" isChosen={folds === null} choose={() => setFolds(null)}>
        How good would it be at another site?
      </Option>
      {folds !== null && (
        <label class="inline-field">
          <span class="label">Folds</span>
          <select value={folds} onChange={(event) => setFolds(Number(event.currentTarget.value))}>
            {FOLDS.map((count) => <option key={count} value={count}>{count}</option>)}
          </select>
        </label>
      )}
    </fieldset>
  );
}

interface Props {
  workload: Workload;
  version: Version;
}

function ValidateDialog({ workload, version: { version, version_id }, onClose }: Props & { onClose: () => void }) {
  const [folds, setFolds] = useState(workload.training ? 5 : null);
  const request: ValidationRequest = {
    version_id,
    again: false,
    ...(folds === null ? { method: 'leave_one_site_out' } : { method: 'folds', folds }),
  };
  const { data: plan, error } = usePoll(JSON.stringify(request), (signal) => loadPlan(request, signal), () => SELDOM);
  const run = async () => {
    await startValidation({ ...request, again: plan?.finished ?? false });
    announce([`The validation of version ${version} has started.`]);
  };
  const fields = (
    <>
      <Method folds={folds} setFolds={setFolds} />
      <p role="status">{plan && planWords(plan)}</p>
      <Alert error={error} />
    </>
  );
  const confirm = plan?.finished ? 'Validate again' : 'Start the validation';
  return (
    <ActionDialog title={`Validate version ${version}`} dismiss="Back" {...{ confirm, fields, run, onClose }}>
      The coordinator repeats the training several times. You can close this page, and the current version stays.
    </ActionDialog>
  );
}

export function ValidateButton({ workload, version, who }: Props & { who: Account }) {
  const [isAsking, setAsking] = useState(false);
  const isTrained = version.kind !== 'import' && !isPart(version);
  const isAllowed = mayDownload(who, version, workload) && mayTrain(who, workload);
  if (!isTrained || version.status !== 'ready' || version.provenance.privacy || !isAllowed) return null;
  return (
    <>
      <button type="button" class="button" onClick={() => setAsking(true)}>
        Validate
      </button>
      {isAsking && <ValidateDialog workload={workload} version={version} onClose={() => setAsking(false)} />}
    </>
  );
}
