import {
  ActionIcon,
  Button,
  Tooltip,
  useComputedColorScheme,
  useMantineColorScheme,
} from '@mantine/core';
import type { ReactNode } from 'react';
import { Icon, setLanguage, useLanguage } from '../ui/index.js';
import { t } from './texts.js';

/** The language and theme switches. Both follow the browser until the user chooses. */
export function Preferences(): ReactNode {
  const other = useLanguage() === 'en' ? 'zh' : 'en';
  const { setColorScheme } = useMantineColorScheme();
  const isDark = useComputedColorScheme() === 'dark';
  const themeLabel = t(isDark ? 'lightTheme' : 'darkTheme');
  return (
    <>
      <Button variant="default" size="xs" lang={other} onClick={() => setLanguage(other)}>
        {t('otherLanguage')}
      </Button>
      <Tooltip label={themeLabel}>
        <ActionIcon
          variant="default"
          size={30}
          aria-label={themeLabel}
          onClick={() => setColorScheme(isDark ? 'light' : 'dark')}
        >
          <Icon name={isDark ? 'sun' : 'moon'} />
        </ActionIcon>
      </Tooltip>
    </>
  );
}
