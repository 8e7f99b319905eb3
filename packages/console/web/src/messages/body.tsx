import { SegmentedControl, Stack } from '@mantine/core';
import { useMemo, useState, type ReactNode } from 'react';
import { format, Notice, Panel } from '../ui/index.js';
import { hexDump, indentJson, isJson } from './body-format.js';
import { t } from './texts.js';

export interface Body {
  readonly body: string | null;
  readonly bodyBase64: string | null;
  readonly bodyComplete: boolean;
}

type View = 'json' | 'text' | 'hex';

/** More tokens are shown without color, because each colored token is an element. */
const COLORED_TOKENS_MAX = 4_000;

const bytesOf = ({ body, bodyBase64 }: Body): Uint8Array =>
  body === null
    ? Uint8Array.from(atob(bodyBase64!), (char) => char.charCodeAt(0))
    : new TextEncoder().encode(body);

function viewsOf({ body, bodyComplete }: Body): readonly View[] {
  if (body === null) return ['hex', 'text'];
  return isJson(body, bodyComplete) ? ['json', 'text', 'hex'] : ['text', 'hex'];
}

function content(message: Body, view: View): ReactNode {
  if (view === 'hex') return hexDump(bytesOf(message));
  if (view === 'text') return message.body ?? new TextDecoder().decode(bytesOf(message));
  const tokens = indentJson(message.body!);
  if (tokens.length > COLORED_TOKENS_MAX) return tokens.map(({ text }) => text).join('');
  return tokens.map(({ kind, text }, i) =>
    kind === 'syntax' ? (
      text
    ) : (
      <span key={i} data-kind={kind}>
        {text}
      </span>
    ),
  );
}

/** A body is only ever rendered as text nodes. */
export function BodyView(props: { message: Body; view?: View }): ReactNode {
  const { message, view = viewsOf(message)[0]! } = props;
  const shown = useMemo(() => content(message, view), [message, view]);
  return (
    <pre className="body-view" data-view={view} tabIndex={0} role="group" aria-label={t('body')}>
      {shown}
    </pre>
  );
}

export function BodyPanel({ message }: { message: Body & { bodySize: number } }): ReactNode {
  const views = useMemo(() => viewsOf(message), [message]);
  const [chosen, setView] = useState<View>();
  const view = views.find((one) => one === chosen) ?? views[0]!;
  const size = format.bytes(message.bodySize);
  return (
    <Panel
      title={t('body')}
      description={size}
      actions={
        <SegmentedControl
          size="xs"
          aria-label={t('bodyView')}
          value={view}
          onChange={setView}
          data={views.map((value) => ({ value, label: t(value) }))}
        />
      }
    >
      <Stack gap="xs">
        {!message.bodyComplete && (
          <Notice tone="info">
            {t('truncated', { shown: format.bytes(bytesOf(message).length), size })}
          </Notice>
        )}
        <BodyView message={message} view={view} />
      </Stack>
    </Panel>
  );
}
