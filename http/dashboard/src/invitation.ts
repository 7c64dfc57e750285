// An invitation as one message, with everything that a site needs.
import { caOption, installCommand, installWheelCommand, quoted, saveCaCommand, type Reach } from './commands';
import { columnsOf, inputsOf } from './task';
import type { Training, Workload } from './types';

type Step = [text: string, lines?: string];

const isTabular = ({ recipe }: Training): boolean => ['table', 'regression'].includes(recipe);

function targetWords(training: Training): string {
  const target = training.options?.target;
  if (training.options?.time) return `The model predicts the relative hazard of ${String(target)}.`;
  const classes = columnsOf(training).find(({ name }) => name === target)?.values;
  return target ? `The model predicts ${String(target)}${Array.isArray(classes) ? ` (${classes.join(', ')})` : ''}.` : '';
}

// For those who use a table's model.
export function predictionWords(training: Training): string {
  const inputs = inputsOf(training);
  return isTabular(training) && inputs.length > 0 ? `${targetWords(training)} It reads these columns: ${inputs.join(', ')}.`.trim() : '';
}

function dataWords(training: Training): string {
  const { target, labels, group } = training.options ?? {};
  const file = 'Save your data as a CSV, Excel or JSON file';
  const grouped = group ? ` It also needs the column ${String(group)}, which identifies the person.` : '';
  const labelled = Array.isArray(labels) ? ` The labels are: ${labels.join(', ')}.` : '';
  const columns = columnsOf(training).map(({ name }) => name);
  if (training.options?.multi_label) {
    const input = training.recipe === 'text' ? 'text or path' : 'path';
    return `${file} with a column ${input}, and a yes/no column for each label that you have annotated.${labelled}${grouped}`;
  }
  switch (training.recipe) {
    case 'table':
    case 'regression':
      return `${file}${columns.length > 0 ? ` with these columns: ${columns.join(', ')}` : ''}.${target ? ` ${targetWords(training)}` : ''}${grouped}`;
    case 'text':
      return `${file} with the columns text and label.${labelled}${grouped}`;
    case 'image':
      return `Put your images (PNG, JPEG, TIFF or DICOM) into a folder that has a subfolder for each label.${labelled}`;
    case 'chat':
      if (target) return `${file} with these columns: ${[...inputsOf(training), target].join(', ')}.${grouped}`;
      return `${file} with the columns prompt and completion, or with conversations in a column messages.${grouped}`;
    default:
      return `Install the Python module of the recipe ${training.recipe}, and save your data as it requires.`;
  }
}

const ASK_FOR_FED =
  'If you do not have fed yet, ask me for its source code or its wheel; “federated” on PyPI is another project. ' +
  'With the source code, follow its docs/install.md. With the wheel, run this in its folder:';

function installSteps(reach: Reach, needsCa: boolean, isTable: boolean): Step[] {
  const ca: Step[] = reach.ca && needsCa ? [['Save the certificate of the coordinator’s CA:', saveCaCommand(reach.ca)]] : [];
  if (reach.hasInstaller) return [...ca, ['Install fed:', installCommand(reach)]];
  return [...ca, [ASK_FOR_FED, installWheelCommand(isTable)]];
}

const codeStep = (code: string): Step => ['When fed asks, enter this code. It works once and expires in 7 days:', code];

// The code of `fed join` proves the CA, so only the installer needs the certificate.
function joinSteps(reach: Reach, training: Training, code: string): Step[] {
  const recipe = training.recipe.includes(':') ? ` --recipe ${quoted(training.recipe)}` : '';
  const [what, path] = training.recipe === 'image' ? ['folder', 'images/'] : ['file', 'data.csv'];
  return [
    ...installSteps(reach, reach.hasInstaller, isTabular(training)),
    // The workload's owner chose these names, and must not be able to add a step with a line break.
    [dataWords(training).replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]+/gu, ' ')],
    [`Join with your ${what} in place of ${path}, and leave the command running. It shows what would be sent, and asks before it sends anything:`, `fed join ${reach.url.replace(/^https:\/\//, '')} ${path}${recipe}`],
    codeStep(code),
  ];
}

function enrollSteps(reach: Reach, hostId: string, workload: string, code: string): Step[] {
  const connection = `--url ${reach.url}${caOption(reach)} --token-file ${hostId}.token`;
  return [
    ...installSteps(reach, true, false),
    ['Enroll your Island:', `fed island enroll ${connection} --invite -`],
    codeStep(code),
    ['Start it with your trainer in place of ./train.py, and leave it running:', `fed island run ${connection} --host-id ${hostId} --accept ${workload} --train ./train.py`],
  ];
}

export function invitationText(reach: Reach, hostId: string, workload: Pick<Workload, 'name' | 'training'> | undefined, code: string): string {
  const steps = workload?.training
    ? joinSteps(reach, workload.training, code)
    : enrollSteps(reach, hostId, workload ? quoted(workload.name) : 'WORKLOAD', code);
  return [
    `You are invited to train ${workload ? `“${workload.name}”` : 'models'} as ${hostId}. Your data stay on your machine.`,
    ...steps.map(([text, lines], place) => `${place + 1}. ${text}${lines ? `\n${lines}` : ''}`),
  ].join('\n\n');
}
