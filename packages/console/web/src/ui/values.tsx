/* Single values: measures, times, statuses, identifiers and commands. */
import { ActionIcon, CopyButton, Tooltip } from '@mantine/core';
import type { ReactNode } from 'react';
import { commandLine, type CommandArgs } from './command-line.js';
import { format, type Measure } from './format.js';
import { Icon } from './icon.js';
import { common } from './texts.js';

export type Tone = 'good' | 'warn' | 'bad' | 'info' | 'neutral';

export function Unknown(): ReactNode {
  return <span className="unknown">{common('unknown')}</span>;
}

const measure = (value: Measure, text: (value: number) => string): ReactNode =>
  value === null || value === undefined ? (
    <Unknown />
  ) : (
    <span className="measure">{text(value)}</span>
  );

export const Count = (props: { value: Measure; estimated?: boolean }): ReactNode =>
  measure(props.value, (value) => `${props.estimated ? '≈ ' : ''}${format.count(value)}`);

export const Bytes = (props: { value: Measure; estimated?: boolean }): ReactNode =>
  measure(props.value, (value) => `${props.estimated ? '≈ ' : ''}${format.bytes(value)}`);

export const Rate = ({ value }: { value: Measure }): ReactNode => measure(value, format.rate);

export const Duration = ({ ms }: { ms: Measure }): ReactNode => measure(ms, format.duration);

/** A point in time in Unix milliseconds, where 0 is unknown. The other form is its tooltip. */
export function Time(props: { ms: Measure; relative?: boolean; precise?: boolean }): ReactNode {
  if (!props.ms) return <Unknown />;
  const absolute = (props.precise ? format.preciseTime : format.time)(props.ms);
  const relative = format.relative(props.ms);
  return (
    <time
      className="measure"
      dateTime={new Date(props.ms).toISOString()}
      title={props.relative ? absolute : relative}
    >
      {props.relative ? relative : absolute}
    </time>
  );
}

export function Status({ tone, children }: { tone: Tone; children: ReactNode }): ReactNode {
  return (
    <span className="status" data-tone={tone}>
      {children}
    </span>
  );
}

export const usageTone = (ratio: number): Tone =>
  ratio >= 0.9 ? 'bad' : ratio >= 0.75 ? 'warn' : 'good';

/** A bar that is filled to a ratio from 0 to 1. Show the number beside it. */
export function Meter({ ratio, tone = 'good' }: { ratio: number; tone?: Tone }): ReactNode {
  return (
    <span className="meter" data-tone={tone} aria-hidden>
      <span style={{ width: `${Math.min(1, ratio) * 100}%` }} />
    </span>
  );
}

export function Mono({ children }: { children: ReactNode }): ReactNode {
  return <span className="mono">{children}</span>;
}

/** Browsers offer the clipboard API only to pages on HTTPS or loopback. */
function copyBySelection(value: string, parent: Element): void {
  const field = parent.appendChild(document.createElement('textarea'));
  field.value = value;
  field.select();
  document.execCommand('copy');
  field.remove();
}

export function Copy({ value }: { value: string }): ReactNode {
  return (
    <CopyButton value={value}>
      {({ copied, copy }) => (
        <Tooltip label={common(copied ? 'copied' : 'copy')}>
          <ActionIcon
            variant="subtle"
            color="gray"
            aria-label={common('copy')}
            onClick={({ currentTarget }) =>
              isSecureContext ? copy() : copyBySelection(value, currentTarget.parentElement!)
            }
          >
            <Icon name={copied ? 'check' : 'copy'} />
          </ActionIcon>
        </Tooltip>
      )}
    </CopyButton>
  );
}

/** A `raftmq` command, quoted for a POSIX shell, with a copy button. */
export function Command({ args }: { args: CommandArgs }): ReactNode {
  const line = commandLine(args);
  return (
    <div className="command">
      <code>{line}</code>
      <Copy value={line} />
    </div>
  );
}

/** Saves a text as a file. */
export function download(fileName: string, text: string): void {
  const href = URL.createObjectURL(new Blob([text], { type: 'application/octet-stream' }));
  Object.assign(document.createElement('a'), { href, download: fileName }).click();
  URL.revokeObjectURL(href);
}
