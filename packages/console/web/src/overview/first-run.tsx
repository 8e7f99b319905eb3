import type { ReactNode } from 'react';
import { AppLink, Command, links, Panel, Timeline } from '../ui/index.js';
import { t } from './texts.js';

/** Takes the place of the charts while the cluster has no topic. */
export function FirstRun({ endpoint }: { endpoint: string | undefined }): ReactNode {
  const endpoints = endpoint === undefined ? [] : ['--endpoints', endpoint];
  return (
    <Panel title={t('welcome')} description={t('welcomeHelp')}>
      <Timeline
        items={[
          {
            icon: 'send',
            tone: 'good',
            title: t('inConsole'),
            detail: (
              <>
                {t('inConsoleHelp')} <AppLink link={links.topics()}>{t('toTopics')}</AppLink>
              </>
            ),
          },
          {
            icon: 'client',
            tone: 'good',
            title: t('fromApplication'),
            detail: (
              <>
                {t('fromApplicationHelp')}
                <Command args={['quickstart', 'producer', ...endpoints, '--count', 1]} />
              </>
            ),
          },
          {
            icon: 'play',
            tone: 'good',
            title: t('withDemo'),
            detail: (
              <>
                {t('withDemoHelp')}
                <Command args={['demo', ...endpoints]} />
              </>
            ),
          },
        ]}
      />
    </Panel>
  );
}
