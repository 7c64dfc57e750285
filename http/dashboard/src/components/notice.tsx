// A warning.
import type { ComponentChildren } from 'preact';
import { Icon } from './icon';

export function Notice({ children }: { children: ComponentChildren }) {
  return (
    <p class="notice">
      <Icon name="dropped" />
      <span>{children}</span>
    </p>
  );
}
