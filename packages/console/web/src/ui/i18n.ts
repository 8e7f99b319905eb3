/* Translation. Each text is defined with both languages, so a missing one is a type error. */
import { createInstance } from 'i18next';
import { useSyncExternalStore } from 'react';

export type Language = 'en' | 'zh';

type Text =
  | readonly [english: string, chinese: string]
  | readonly [englishOne: string, englishOther: string, chinese: string];

type Translate<Key> = (key: Key, values?: Readonly<Record<string, string | number>>) => string;

const STORAGE_KEY = 'raftmq.language';
const i18n = createInstance();
void i18n.init({
  lng: (localStorage.getItem(STORAGE_KEY) ?? navigator.language).startsWith('zh') ? 'zh' : 'en',
  resources: {},
  initAsync: false,
  keySeparator: false,
  // React escapes the result.
  interpolation: { escapeValue: false },
});

export const language = (): Language => i18n.language as Language;
export const locale = (): string => (language() === 'zh' ? 'zh-CN' : 'en-US');
document.documentElement.lang = locale();

export function setLanguage(next: Language): void {
  localStorage.setItem(STORAGE_KEY, next);
  void i18n.changeLanguage(next);
  document.documentElement.lang = locale();
}

function subscribe(listener: () => void): () => void {
  i18n.on('languageChanged', listener);
  return () => i18n.off('languageChanged', listener);
}

/** Renders the caller again when the language changes. The shell does this for all pages. */
export const useLanguage = (): Language => useSyncExternalStore(subscribe, language);

/**
 * Registers the texts of one area. A text with two English forms is selected by `{{count}}`.
 *
 * @returns the function that translates them; call it while rendering, not at module level
 */
export function defineTexts<Key extends string>(
  area: string,
  texts: Readonly<Record<Key, Text>>,
): Translate<Key> & { readonly has: (key: string) => key is Key } {
  const english: Record<string, string> = {};
  const chinese: Record<string, string> = {};
  for (const [key, forms] of Object.entries<Text>(texts)) {
    const text = forms.map((form) => form.replaceAll('{{count}}', '{{count, number}}'));
    english[key] = text.at(-2)!;
    chinese[key] = text.at(-1)!;
    if (text.length === 3) english[`${key}_one`] = text[0]!;
  }
  i18n.addResourceBundle('en', area, english).addResourceBundle('zh', area, chinese);
  const translate: Translate<Key> = (key, values = {}) => {
    const { count } = values;
    return i18n.t(key, { ns: area, replace: values, ...(typeof count === 'number' && { count }) });
  };
  return Object.assign(translate, { has: (key: string): key is Key => Object.hasOwn(texts, key) });
}
