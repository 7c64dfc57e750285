// The start form turns auto_settings on for the recipes that gain from it.
import type { SessionRequest } from './session-request';
import type { Texts } from './start-request';
import type { Workload } from './types';

const RECIPES = ['chat', 'table'];

// A choice in the form or in the workload's config wins, also the empty one that stands for the default.
export function withAutoSettings(texts: Texts, workload: Workload | undefined): Texts {
  const training = workload?.training;
  if (!training || !RECIPES.includes(training.recipe) || training.privacy) return texts;
  return training.config?.auto_settings === undefined ? { auto_settings: 'true', ...texts } : texts;
}

// An earlier session is repeated as it was.
export const asRequested = (texts: Texts, { name }: SessionRequest): Texts =>
  name === undefined ? texts : { auto_settings: '', ...texts };
