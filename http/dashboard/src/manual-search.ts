// The manual's search page. It runs in the browser, on the index that ../manual.ts writes.

/** A heading and the text below it. The texts are HTML without tags. */
export interface Section {
  href: string;
  page: string;
  heading: string;
  text: string;
}

const MAX_RESULTS = 40;
const EXCERPT_LENGTH = 240;

const wordsOf = (query: string): string[] => query.toLowerCase().match(/[\p{L}\p{N}_-]{2,}/gu) ?? [];

/** Returns the sections that contain all words. Headings count most, and the manual comes before the source tree. */
export function search(sections: Section[], query: string): Section[] {
  const words = wordsOf(query);
  function score({ href, page, heading, text }: Section): number {
    let total = 0;
    for (const word of words) {
      const count = (where: string) => where.toLowerCase().split(word).length - 1;
      const points = 4 * Math.sign(count(heading)) + Math.sign(count(page)) + Math.log2(1 + count(text));
      if (points === 0) return 0;
      total += points;
    }
    if (words.length > 1 && `${heading} ${text}`.toLowerCase().includes(query.trim().toLowerCase())) total += 4;
    return href.startsWith('source/') ? total / 4 : total;
  }
  return sections
    .map((section) => ({ section, points: score(section) }))
    .filter(({ points }) => points > 0)
    .sort((a, b) => b.points - a.points)
    .map(({ section }) => section);
}

function renderResult({ href, page, heading, text }: Section, word: string): string {
  const start = text.lastIndexOf(' ', text.toLowerCase().indexOf(word) - EXCERPT_LENGTH / 4) + 1;
  const end = text.indexOf(' ', start + EXCERPT_LENGTH);
  const excerpt = (start > 0 ? '… ' : '') + (end < 0 ? text.slice(start) : `${text.slice(start, end)} …`);
  return `<h2><a href="${href}">${heading === page ? page : `${page}: ${heading}`}</a></h2><p>${excerpt}</p>`;
}

async function start(field: HTMLInputElement, results: HTMLElement): Promise<void> {
  try {
    const sections = (await (await fetch('search.json')).json()) as Section[];
    const show = () => {
      const [word] = wordsOf(field.value);
      const found = search(sections, field.value).slice(0, MAX_RESULTS);
      results.innerHTML = word ? found.map((one) => renderResult(one, word)).join('') || '<p>Nothing found.</p>' : '';
    };
    field.addEventListener('input', show);
    show();
  } catch {
    results.textContent = 'Could not load the search index. Reload the page.';
  }
}

// The tests import this module in Node.
if (typeof document !== 'undefined') void start(document.querySelector('input')!, document.getElementById('results')!);
