/* The design system: everything that pages share. Pages import from this file only. */
export * from './action.js';
export * from './api.js';
export * from './chart.js';
export * from './command-line.js';
export * from './format.js';
export * from './history.js';
export * from './i18n.js';
export * from './icon.js';
export * from './layout.js';
export * from './links.js';
export * from './session.js';
export * from './states.js';
export * from './table.js';
export * from './texts.js';
export * from './toasts.js';
export * from './url.js';
export * from './values.js';
