import type { ReactNode } from 'react';
import { Notice, Page, Status, UrlTabs, useSession, type Routes } from '../ui/index.js';
import { Acls } from './acls.js';
import { AuditLog, Refusals } from './audit.js';
import { Check } from './check.js';
import { Quotas } from './quotas.js';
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
          { id: 'audit', label: t('auditLog'), content: <AuditLog /> },
          { id: 'refusals', label: t('refusals'), content: <Refusals /> },
          { id: 'quotas', label: t('quotas'), content: <Quotas /> },
        ]}
      />
    </Page>
  );
}
