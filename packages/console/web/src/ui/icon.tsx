import type { ReactNode } from 'react';

const RING = 'M12 3a9 9 0 1 0 0 18 9 9 0 0 0 0-18z';

/** Outlines on a grid of 24 by 24. */
const PATHS = {
  overview: 'M4 4h7v9H4zM15 4h5v5h-5zM15 13h5v7h-5zM4 17h7v3H4z',
  cluster: 'M4 4h16v6H4zM4 14h16v6H4zM8 7h.01M8 17h.01',
  topic: 'M12 3l9 5-9 5-9-5zM3 12.5l9 5 9-5M3 16.5l9 5 9-5',
  group:
    'M9 4a3.5 3.5 0 1 0 0 7 3.5 3.5 0 0 0 0-7zM3 20a6 6 0 0 1 12 0M16 4.5a3.5 3.5 0 0 1 0 6M18 15q3 1.5 3 5',
  client: 'M3 5h18v11H3zM9 20h6M12 16v4',
  message: 'M3 5h18v14H3zM3 7l9 6 9-6',
  deadLetter: 'M12 19H3V5h18v7M3 7l9 6 9-6M16 16l5 5M21 16l-5 5',
  clock: `${RING}M12 7v5l3 2`,
  transaction: 'M4 8h15M15 4l4 4-4 4M20 16H5M9 12l-4 4 4 4',
  settings: 'M4 7h9M17 7h3M4 17h3M11 17h9M13 4.5h4v5h-4zM7 14.5h4v5H7z',
  access: 'M12 3l8 3v6c0 4-3 7.5-8 9-5-1.5-8-5-8-9V6zM9 12l2 2 4-4',
  user: 'M12 4a4 4 0 1 0 0 8 4 4 0 0 0 0-8zM5 21a7 6 0 0 1 14 0',
  lock: 'M5 11h14v10H5zM8 11V7a4 4 0 0 1 8 0v4',
  search: 'M10.5 4a6.5 6.5 0 1 0 0 13 6.5 6.5 0 0 0 0-13zM15.5 15.5L21 21',
  good: `${RING}M8 12.5l3 3 5-6`,
  warn: 'M12 4l9.5 16h-19zM12 10v4M12 17h.01',
  bad: `${RING}M12 7.5v5.5M12 16.5h.01`,
  info: `${RING}M12 11v5.5M12 7.5h.01`,
  neutral: `${RING}M8 12h8`,
  empty: 'M3 13l3-8h12l3 8v6H3zM3 13h5l1 3h6l1-3h5',
  check: 'M5 12.5l5 5 9-11',
  close: 'M6 6l12 12M18 6L6 18',
  plus: 'M12 5v14M5 12h14',
  edit: 'M4 20l1-5L16 4l4 4L9 19zM14 6l4 4',
  trash: 'M4 7h16M9 7V4h6v3M6 7l1 13h10l1-13',
  copy: 'M9 9h11v11H9zM15 9V4H4v11h5',
  send: 'M21 3L3 10l7 4 4 7zM21 3L10 14',
  download: 'M12 4v11M7 11l5 5 5-5M4 20h16',
  reset: 'M4 4v5h5M4.5 9A8 8 0 1 1 4 13',
  pause: 'M8 5v14M16 5v14',
  play: 'M7 4l13 8-13 8z',
  leader: 'M4 18L3 7l5 4 4-6 4 6 5-4-1 11z',
  table: 'M4 5h16v14H4zM4 10h16M4 14.5h16M10 5v14',
  chart: 'M4 4v16h16M8 15l4-5 3 3 5-6',
  up: 'M12 19V5M6 11l6-6 6 6',
  down: 'M12 5v14M6 13l6 6 6-6',
  right: 'M9 6l6 6-6 6',
  sort: 'M8 9l4-4 4 4M8 15l4 4 4-4',
  menu: 'M4 6h16M4 12h16M4 18h16',
  sun: 'M12 8a4 4 0 1 0 0 8 4 4 0 0 0 0-8zM12 2v2M12 20v2M2 12h2M20 12h2M5 5l1.5 1.5M17.5 17.5L19 19M5 19l1.5-1.5M17.5 6.5L19 5',
  moon: 'M20 14.5A8.5 8.5 0 1 1 9.5 4 7 7 0 0 0 20 14.5z',
};

export type IconName = keyof typeof PATHS;

/** A decorative icon: the text or label beside it carries the meaning. */
export function Icon({ name, size = 16 }: { name: IconName; size?: number }): ReactNode {
  return (
    <svg className="icon" viewBox="0 0 24 24" width={size} height={size} aria-hidden>
      <path d={PATHS[name]} />
    </svg>
  );
}
