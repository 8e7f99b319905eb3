import { Combobox, Kbd, TextInput, useCombobox } from '@mantine/core';
import { useDebouncedValue, useHotkeys } from '@mantine/hooks';
import { useEffect, useRef, useState, type ReactNode } from 'react';
import {
  common,
  Icon,
  links,
  useApi,
  useGo,
  useSession,
  type IconName,
  type PageLink,
} from '../ui/index.js';
import { navigationFor } from './navigation.js';
import { t } from './texts.js';

interface Match {
  readonly label: string;
  readonly kind: string;
  readonly icon: IconName;
  readonly link: PageLink;
}

const NAMES_PER_KIND = 5;

function useMatches(text: string): Match[] {
  const [filter] = useDebouncedValue(text, 150);
  const input = { query: { filter, limit: NAMES_PER_KIND } };
  const options = { enabled: filter !== '', refreshMs: false } as const;
  const topics = useApi('GET /topics', input, options).data?.topics ?? [];
  const groups = useApi('GET /groups', input, options).data?.groups ?? [];
  const named = (icon: 'topic' | 'group', rows: readonly { name: string }[]): Match[] =>
    rows
      // The rows may be those of an earlier text.
      .filter(({ name }) => name.toLowerCase().includes(text.toLowerCase()))
      .map(({ name }) => ({ label: name, kind: common(icon), icon, link: links[icon](name) }));
  const pages = navigationFor(useSession())
    .flatMap((section) => section.pages)
    .filter(([name]) => t(name).toLowerCase().includes(text.toLowerCase()))
    .map(([name, icon]) => ({ label: t(name), kind: t('pages'), icon, link: links[name]() }));
  if (text === '') return pages;
  const link = links.messages({ q: text });
  return [
    ...named('topic', topics),
    ...named('group', groups),
    ...pages,
    { label: t('findMessage', { text }), kind: t('messages'), icon: 'search', link },
  ];
}

/** One field that leads to any topic, consumer group, message or page. `/` focuses it. */
export function Search(): ReactNode {
  const [text, setText] = useState('');
  const input = useRef<HTMLInputElement>(null);
  const combobox = useCombobox();
  const go = useGo();
  const matches = useMatches(text.trim());
  const focus = (): void => input.current?.focus();
  useHotkeys([
    ['/', focus],
    ['mod+K', focus],
  ]);
  useEffect(() => {
    if (combobox.dropdownOpened) combobox.selectFirstOption();
  }, [combobox.dropdownOpened, matches.map(({ label }) => label).join()]);
  return (
    <Combobox
      store={combobox}
      withinPortal={false}
      keepMounted={false}
      shadow="md"
      onOptionSubmit={(index) => {
        go(matches[Number(index)]!.link);
        setText('');
        input.current?.blur();
      }}
    >
      <Combobox.Target withExpandedAttribute>
        <TextInput
          ref={input}
          className="search"
          role="combobox"
          aria-label={t('search')}
          placeholder={t('search')}
          leftSection={<Icon name="search" />}
          rightSection={<Kbd size="xs">/</Kbd>}
          value={text}
          onChange={({ target }) => {
            setText(target.value);
            combobox.openDropdown();
          }}
          onClick={() => combobox.openDropdown()}
          onBlur={() => combobox.closeDropdown()}
        />
      </Combobox.Target>
      <Combobox.Dropdown>
        <Combobox.Options aria-label={t('search')}>
          {matches.map(({ label, kind, icon }, i) => (
            <Combobox.Option key={`${kind} ${label}`} value={String(i)} className="match">
              <Icon name={icon} />
              <span>{label}</span>
              <small>{kind}</small>
            </Combobox.Option>
          ))}
        </Combobox.Options>
      </Combobox.Dropdown>
    </Combobox>
  );
}
