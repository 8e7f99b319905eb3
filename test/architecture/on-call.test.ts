/* An operator who is paged finds the remedy of every alert and every finding. */
import { expect, test } from '@jest/globals';
import { FINDING_PARAMETERS } from '@raftmq/protocol';
import { linksOf, readPage } from './pages.js';

const PAGES = ['docs/operate/on-call.md', 'docs/zh/operate/on-call.md'];
const ALERTS = readPage('deploy/prometheus/alerts.yml').match(/(?<=- alert: )\w+/g) ?? [];

/** The names in the first column of the rows whose last column has a link. */
function namesWithRemedy(page: string, markdown: string): string[] {
  const rows = [...markdown.matchAll(/^\| (`.*?) \| .* \| (.*) \|$/gm)];
  return rows
    .filter(([, , remedy]) => linksOf(page, remedy).length > 0)
    .flatMap(([, names]) => names!.match(/(?<=`)[\w-]+(?=`)/g) ?? []);
}

// `docs.test.ts` checks that the links lead somewhere.
test.each(PAGES)('%s links each alert and each finding to a remedy, once', (page) => {
  expect(namesWithRemedy(page, readPage(page)).sort()).toEqual(
    [...ALERTS, ...Object.keys(FINDING_PARAMETERS)].sort(),
  );
});

test.each([
  ['| `RaftmqA`<br>`a-b` | It is `c`. | [Fix it](backup.md). |', ['RaftmqA', 'a-b']],
  ['| `a-b` | It is [down](backup.md). | Fix it. |', []],
])('the row %s has a remedy for %j', (row, names) => {
  expect(namesWithRemedy(PAGES[0]!, row)).toEqual(names);
});
