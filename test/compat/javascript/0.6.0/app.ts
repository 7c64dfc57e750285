// This app uses the names that version 0.6.0 added. It is compiled, but never run.
import type { Task } from 'federated-island';

// An unknown key of the config has the type unknown, which cannot be returned here.
export const batchesPerRound = (task: Task): number | undefined => task.config.local_steps;
