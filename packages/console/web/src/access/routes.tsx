import type { ReactNode } from 'react';
import { Notice, Page, Status, UrlTabs, useSession, type Routes } from '../ui/index.js';
import { Acls } from './acls.js';
import { Check } from './check.js';
import { t } from './texts.js';
import { Users } from './users.js';

export const accessRoutes: Routes = { '/access': AccessPage };

function AccessPage(): ReactNode {
  const mode = useSession().accessControl;
  const badge = <Status tone={mode === 'enforce' ? 'good' : 'warn'}>{t(mode)}</Status>;
  return (
    <Page title={t('title')} description={t('description')} badges={badge}>
      {mode !== 'enforce' && <Notice tone="info">{t(`${mode}Help`)}</Notice>}
      <UrlTabs
        tabs={[
          { id: 'users', label: t('users'), content: <Users /> },
          { id: 'acls', label: t('acls'), content: <Acls /> },
          { id: 'check', label: t('check'), content: <Check /> },
        ]}
      />
    </Page>
  );
}
