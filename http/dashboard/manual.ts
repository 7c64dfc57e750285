// Builds the manual as static pages beside the dashboard, because a coordinator's users may have no other copy.
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { Marked } from 'marked';
import type { Plugin } from 'vite';

const STYLES = ['src/styles/base.css', 'src/styles/manual.css'];

// The manual's links use the anchors that GitHub gives to headings.
function anchorOf(heading: string): string {
  const plain = heading.replace(/\[([^\]]*)\]\([^)]*\)/g, '$1');
  return plain.replace(/[^\p{L}\p{N}_ -]/gu, '').trim().toLowerCase().replaceAll(' ', '-');
}

// Returns null for a file outside the manual, which the coordinator does not serve.
function targetOf(href: string, page: string): string | null {
  if (/^(https?:|#)/.test(href)) return href;
  const isOutside = path.posix.join(path.posix.dirname(page), href).startsWith('../');
  return isOutside ? null : href.replace(/\.md(?=#|$)/, '.html');
}

export function renderBody(markdown: string, page: string): string {
  const marked = new Marked({
    renderer: {
      heading({ depth, text, tokens }) {
        return `<h${depth} id="${anchorOf(text)}">${this.parser.parseInline(tokens)}</h${depth}>\n`;
      },
      link({ href, tokens }) {
        const [target, text] = [targetOf(href, page), this.parser.parseInline(tokens)];
        return target === null ? text : `<a href="${target}">${text}</a>`;
      },
    },
  });
  // Tables and code scroll sideways, which a keyboard can do only with the focus on them.
  return marked.parse(markdown, { async: false }).replace(/<(table|pre)>/g, '<$1 tabindex="0">');
}

function renderPage(markdown: string, page: string): string {
  const top = path.posix.relative(path.posix.dirname(page), '.') || '.';
  const body = renderBody(markdown, page);
  const title = /<h1.*<\/h1>/.exec(body)?.[0].replace(/<[^>]*>/g, '') ?? 'The manual';
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${title} · federated</title>
<link rel="icon" href="${top}/../icon.svg">
<link rel="stylesheet" href="${top}/manual.css">
<header class="top">
<nav class="top-inner"><a href="${top}/../">Dashboard</a><a href="${top}/README.html">All guides</a></nav>
</header>
<main>${body}</main>
</html>
`;
}

function filesIn(root: string, folder = ''): string[] {
  return readdirSync(path.join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    const file = path.posix.join(folder, entry.name);
    return entry.isDirectory() ? filesIn(root, file) : [file];
  });
}

export function manual(docs: string): Plugin {
  return {
    name: 'manual',
    generateBundle() {
      const emit = (name: string, source: string | Buffer) =>
        this.emitFile({ type: 'asset', fileName: `manual/${name}`, source });
      emit('manual.css', STYLES.map((file) => readFileSync(file, 'utf8')).join('\n'));
      for (const file of filesIn(docs)) {
        const content = readFileSync(path.join(docs, file));
        if (file.endsWith('.md')) emit(file.replace(/md$/, 'html'), renderPage(content.toString(), file));
        else emit(file, content);
      }
    },
  };
}
