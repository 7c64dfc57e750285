// Builds the manual as static pages, because a coordinator's users may have no other copy. The folder is self-contained:
// a coordinator serves it as /training/manual/ and as /get/manual/.
import { existsSync, readFileSync } from 'node:fs';
import { posix as path } from 'node:path';
import { Marked } from 'marked';
import type { Plugin } from 'vite';
import type { Section } from './src/manual-search';

const STYLES = ['src/styles/base.css', 'src/styles/manual.css'];
const CONTENTS = 'docs/README.md';
const SERVED = /\.(md|svg|png|json|yml|ipynb)$/;
const SEARCH = `<h1><label for="query">Search the manual</label></h1>
<input id="query" type="search" autofocus>
<div id="results" aria-live="polite"></div>
<script type="module" src="search.js"></script>`;

interface Page {
  body: string;
  /** The files that it links to, as paths in the source tree. */
  targets: string[];
}

/** Returns a file's path in the manual, where files from outside docs/ are in source/. */
const servedPath = (file: string): string =>
  (file.startsWith('docs/') ? path.relative('docs', file) : `source/${file}`).replace(/\.md$/, '.html');

const hrefOf = (from: string, to: string): string => path.relative(path.dirname(from), to);
const textOf = (html: string): string => html.replace(/<!--.*?-->|<[^>]*>/gs, '').replace(/\s+/g, ' ').trim();
const titleOf = (body: string): string => textOf(/<h1.*<\/h1>/.exec(body)?.[0] ?? 'The manual');

// The manual's links use the anchors that GitHub gives to headings.
function anchorOf(heading: string): string {
  const plain = heading.replace(/\[([^\]]*)\]\([^)]*\)/g, '$1');
  return plain.replace(/[^\p{L}\p{N}_ -]/gu, '').trim().toLowerCase().replaceAll(' ', '-');
}

/** Renders a page. A link to a file that is not served, such as source code, keeps only its text. */
export function renderPage(markdown: string, file: string, isServed: (target: string) => boolean): Page {
  const targets: string[] = [];
  function relink(href: string): string | null {
    if (/^([a-z]+:|#)/.test(href)) return href;
    const target = path.join(path.dirname(file), href.replace(/#.*/, ''));
    if (!isServed(target)) return null;
    targets.push(target);
    return hrefOf(servedPath(file), servedPath(target)) + href.replace(/^[^#]*/, '');
  }
  const marked = new Marked({
    renderer: {
      heading({ depth, text, tokens }) {
        return `<h${depth} id="${anchorOf(text)}">${this.parser.parseInline(tokens)}</h${depth}>\n`;
      },
      link({ href, tokens }) {
        const [target, text] = [relink(href), this.parser.parseInline(tokens)];
        return target === null ? text : `<a href="${target}">${text}</a>`;
      },
      image({ href, text }) {
        const target = relink(href);
        return target === null ? text : `<img src="${target}" alt="${text.replaceAll('"', '&quot;')}">`;
      },
    },
  });
  // Tables and code scroll sideways, which a keyboard can do only with the focus on them.
  const body = marked.parse(markdown, { async: false }).replace(/<(table|pre)>/g, '<$1 tabindex="0">');
  return { body, targets };
}

/** Splits a rendered page at its headings, for the search index. */
export function sectionsOf(body: string, name: string): Section[] {
  return [...body.matchAll(/<h\d id="(.*?)">(.*?)<\/h\d>(.*?)(?=<h\d id|$)/gs)].map(([, id, heading, text]) => ({
    href: `${name}#${id}`,
    page: titleOf(body),
    heading: textOf(heading!),
    text: textOf(text!),
  }));
}

/** Lists the pages under each heading of the table of contents, and opens the list that has the current page. */
function navigation(pages: Map<string, string>, name: string): string {
  const [, ...parts] = pages.get(servedPath(CONTENTS))!.split(/(?=<h2)/);
  return parts.map((part) => {
    const listed = new Set([...part.matchAll(/href="([^"#]+)"/g)].map((link) => link[1]!));
    const links = [...listed].filter((page) => pages.has(page)).map((page) => {
      const current = page === name ? ' aria-current="page"' : '';
      return `<a href="${hrefOf(name, page)}"${current}>${titleOf(pages.get(page)!)}</a>`;
    });
    const heading = textOf(part.slice(0, part.indexOf('\n')));
    return `<details${listed.has(name) ? ' open' : ''}><summary>${heading}</summary>${links.join('')}</details>`;
  }).join('\n');
}

function frame(pages: Map<string, string>, name: string): string {
  const [body, top] = [pages.get(name)!, hrefOf(name, '.') || '.'];
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${titleOf(body)} · federated</title>
<link rel="icon" href="${top}/icon.svg">
<link rel="stylesheet" href="${top}/manual.css">
<header class="top">
<nav class="top-inner" aria-label="Manual"><a href="${top}/../">Home</a>
<a href="${top}/README.html">All guides</a><a href="${top}/search.html">Search</a></nav>
</header>
<div class="columns">
<main>${body}</main>
<nav class="contents" aria-label="Contents">${navigation(pages, name)}</nav>
</div>
</html>
`;
}

/** Builds everything that links lead to from the table of contents. `tree` is the root of the source tree. */
export function manual(tree: string): Plugin {
  // The container's build has only docs/.
  const isServed = (file: string) => SERVED.test(file) && existsSync(path.join(tree, file));
  return {
    name: 'manual',
    buildStart() {
      this.emitFile({ type: 'chunk', id: 'src/manual-search.ts', fileName: 'manual/search.js' });
    },
    generateBundle() {
      const emit = (name: string, source: string | Buffer) =>
        this.emitFile({ type: 'asset', fileName: `manual/${name}`, source });
      const pages = new Map([['search.html', SEARCH]]);
      const files = new Set([CONTENTS]);
      for (const file of files) {
        const content = readFileSync(path.join(tree, file));
        if (file.endsWith('.md')) {
          const { body, targets } = renderPage(content.toString(), file, isServed);
          pages.set(servedPath(file), body);
          for (const target of targets) files.add(target);
        } else {
          emit(servedPath(file), content);
        }
      }
      for (const name of pages.keys()) {
        const html = frame(pages, name);
        emit(name, html);
        if (name.endsWith('README.html')) emit(name.replace('README', 'index'), html);
      }
      emit('search.json', JSON.stringify([...pages].flatMap(([name, body]) => sectionsOf(body, name))));
      emit('manual.css', STYLES.map((file) => readFileSync(file, 'utf8')).join('\n'));
      emit('icon.svg', readFileSync('public/icon.svg'));
    },
  };
}
