import type { IconName } from '../ui/index.js';

/** The sections of the sidebar. A page's name is the key of its link and of its text. */
export const NAVIGATION = [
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
