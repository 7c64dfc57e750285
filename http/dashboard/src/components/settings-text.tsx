// The coordinator's note on a session's training settings.
import type { SettingsNote } from '../types';
import { Notice } from './notice';

export function SettingsText({ note }: { note: SettingsNote | null | undefined }) {
  if (!note) return null;
  return note.code === 'little_training' ? <Notice>Note: {note.text}.</Notice> : <p class="note">{note.text}.</p>;
}
