// The coordinator's note on a session's training settings.
import type { SettingsNote } from '../types';

export function SettingsText({ note }: { note: SettingsNote | null | undefined }) {
  if (!note) return null;
  return <p class="note">{note.text}.</p>;
}
