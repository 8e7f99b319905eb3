import type { IconName } from '../ui/index.js';

/** The pages that need `Get` on the cluster. */
const CLUSTER_PAGES: readonly string[] = ['cluster', 'clients', 'settings', 'access'];

type FullSection = (typeof NAVIGATION)[number];

interface Section {
  readonly title: FullSection['title'];
  readonly pages: readonly FullSection['pages'][number][];
}

/** The sections of the sidebar, without the pages that a restricted user cannot open. */
export const navigationFor = ({
  restricted,
}: {
  readonly restricted: boolean;
}): readonly Section[] =>
  NAVIGATION.map(({ title, pages }) => ({
    title,
    pages: pages.filter(([name]) => !restricted || !CLUSTER_PAGES.includes(name)),
  })).filter(({ pages }) => pages.length > 0);

/** The sections of the sidebar. A page's name is the key of its link and of its text. */
const NAVIGATION = [
  {
    title: null,
    pages: [
      ['overview', 'overview'],
      ['cluster', 'cluster'],
    ],
  },
  {
    title: 'resources',
    pages: [
      ['topics', 'topic'],
      ['groups', 'group'],
      ['clients', 'client'],
    ],
  },
  {
    title: 'inspect',
    pages: [
      ['messages', 'message'],
      ['deadLetters', 'deadLetter'],
      ['delayed', 'clock'],
      ['transactions', 'transaction'],
    ],
  },
  {
    title: 'administration',
    pages: [
      ['settings', 'settings'],
      ['access', 'access'],
    ],
  },
] as const satisfies readonly {
  title: string | null;
  pages: readonly (readonly [string, IconName])[];
}[];
