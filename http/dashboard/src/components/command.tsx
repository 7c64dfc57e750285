// Text to copy: a command, or a whole message.
import { useState } from 'preact/hooks';
import { announce } from '../announce';

interface CopyProps {
  text: string;
  children: string;
  label?: string; // for screen readers, where a page has several
  isPrimary?: boolean;
}

export function CopyButton({ text, children, label, isPrimary }: CopyProps) {
  const [copied, setCopied] = useState<string>();
  const copy = async () => {
    await navigator.clipboard.writeText(text);
    setCopied(text);
    announce(['Copied.']);
  };
  return (
    <button type="button" class={`button small${isPrimary ? ' primary' : ''}`} onClick={copy}>
      {copied === text ? 'Copied' : children}
      {label && <span class="visually-hidden">: {label}</span>}
    </button>
  );
}

// A browser would break "--url" after a hyphen.
const withWholeOptions = (text: string) => text.split(/(?<=\s)(--[a-z-]+)/).map((part, place) => (place % 2 === 0 ? part : <span key={place}>{part}</span>));

export function Command({ label, children, isPrimary = false }: { label: string; children: string; isPrimary?: boolean }) {
  return (
    <div class="command">
      <pre tabIndex={0} role="region" aria-label={label}>
        <code>{withWholeOptions(children)}</code>
      </pre>
      <CopyButton text={children} label={label} isPrimary={isPrimary}>
        Copy
      </CopyButton>
    </div>
  );
}
