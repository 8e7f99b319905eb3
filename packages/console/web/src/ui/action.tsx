/* Every change goes through this dialog: form, preview, equivalent command, confirmation. */
import { Button, Group, Modal, Stack, TextInput } from '@mantine/core';
import { useDebouncedValue } from '@mantine/hooks';
import { useMutation, useQuery, useQueryClient } from '@tanstack/react-query';
import { useId, useState, type ReactNode } from 'react';
import { commandLine, type CommandArgs } from './command-line.js';
import { Icon, type IconName } from './icon.js';
import { useCanChange } from './session.js';
import { Loading, Notice, PartialResult, Warnings } from './states.js';
import { common } from './texts.js';
import { toast } from './toasts.js';
import { Command } from './values.js';

/** The fields in which any response names the broker groups that it does not cover. */
const gapsOf = (response: unknown): { missing?: { brokerGroup: string }[]; warnings?: string[] } =>
  response ?? {};

interface ActionProps<Result, Preview> {
  /** Of the button. It is also the default title and the default label of the confirmation. */
  label: string;
  title?: string;
  confirmLabel?: string;
  description?: ReactNode;
  icon?: IconName;
  /** `primary` for the main action of a page, `row` inside a table. */
  variant?: 'primary' | 'default' | 'row';
  /** The action deletes or overwrites something. */
  danger?: boolean;
  /** The action changes nothing, so read-only users get it too. */
  readOnly?: boolean;
  disabled?: boolean;
  wide?: boolean;
  command: CommandArgs;
  /** Whether the form is complete. */
  valid?: boolean;
  /** A name that the user has to type. */
  confirmName?: string;
  /** The dry run. It runs again when the command changes, and confirming requires its result. */
  preview?: () => Promise<Preview>;
  /** The end of the command, where only the preview knows it. */
  previewedArgs?: (preview: Preview) => CommandArgs;
  renderPreview?: (preview: Preview) => ReactNode;
  /** Gets the preview that the user has confirmed. */
  run: (preview: Preview) => Promise<Result>;
  /** The confirmation that is shown after the dialog has closed. */
  done?: (result: Result) => string;
  /** Keeps the dialog open and shows the result in it. */
  renderResult?: (result: Result) => ReactNode;
  onOpen?: () => void;
  onDone?: (result: Result) => void;
  /** The form fields. */
  children?: ReactNode;
}

/** A button with its dialog. Read-only users do not see it. */
export function Action<Result, Preview>(props: ActionProps<Result, Preview>): ReactNode {
  const [isOpen, setOpen] = useState(false);
  if (!useCanChange() && !props.readOnly) return null;
  const { variant = 'default' } = props;
  return (
    <>
      <Button
        variant={{ primary: 'filled', default: 'default', row: 'subtle' }[variant]}
        size={variant === 'row' ? 'compact-sm' : 'sm'}
        data-danger={props.danger || undefined}
        data-changes={!props.readOnly || undefined}
        disabled={props.disabled ?? false}
        leftSection={props.icon && <Icon name={props.icon} />}
        onClick={() => {
          props.onOpen?.();
          setOpen(true);
        }}
      >
        {props.label}
      </Button>
      <Modal
        opened={isOpen}
        onClose={() => setOpen(false)}
        title={props.title ?? props.label}
        size={props.wide ? 820 : 580}
        closeOnClickOutside={false}
        // Otherwise the dialog's header counts as a second banner of the page.
        attributes={{ header: { role: 'none' } }}
        closeButtonProps={{ 'aria-label': common('close') }}
      >
        <ActionForm {...props} close={() => setOpen(false)} />
      </Modal>
    </>
  );
}

function ActionForm<Result, Preview>(
  props: ActionProps<Result, Preview> & { close: () => void },
): ReactNode {
  const { valid = true, close } = props;
  const queries = useQueryClient();
  const [typedName, setTypedName] = useState('');
  const line = commandLine(props.command);
  const [settledLine] = useDebouncedValue(line, 250);
  const action = useMutation({
    mutationFn: props.run,
    onSuccess: (result) => {
      if (props.done) toast([props.done(result), ...(gapsOf(result).warnings ?? [])].join(' '));
      if (!props.renderResult) close();
      props.onDone?.(result);
    },
    // A failed action may have changed a part of the cluster.
    onSettled: () => void queries.invalidateQueries({ predicate: ({ meta }) => !meta?.['dryRun'] }),
  });
  const dryRun = useQuery({
    queryKey: [useId(), line],
    queryFn: () => props.preview!(),
    enabled: props.preview !== undefined && valid && line === settledLine && !action.isSuccess,
    meta: { dryRun: true },
    gcTime: 0,
    refetchOnWindowFocus: false,
  });
  const previewedArgs = dryRun.isSuccess ? props.previewedArgs?.(dryRun.data) : undefined;
  const isReady =
    valid &&
    (props.preview === undefined || dryRun.isSuccess) &&
    (props.confirmName === undefined || typedName === props.confirmName);

  if (action.isSuccess && props.renderResult)
    return (
      <Stack>
        {props.renderResult(action.data)}
        <Group justify="flex-end">
          <Button variant="default" onClick={close} autoFocus>
            {common('close')}
          </Button>
        </Group>
      </Stack>
    );
  return (
    <form
      onSubmit={(event) => {
        event.preventDefault();
        event.stopPropagation();
        if (isReady && !action.isPending) action.mutate(dryRun.data as Preview);
      }}
    >
      <Stack>
        {props.description && <div className="description">{props.description}</div>}
        {props.children}
        {props.preview && valid && (
          <div className="preview" aria-live="polite">
            <div className="caption">{common('preview')}</div>
            {dryRun.isPending && <Loading />}
            {dryRun.isError && <Notice tone="bad">{dryRun.error.message}</Notice>}
            <PartialResult unavailable={gapsOf(dryRun.data).missing} />
            <Warnings warnings={gapsOf(dryRun.data).warnings} />
            {dryRun.isSuccess && props.renderPreview?.(dryRun.data)}
          </div>
        )}
        {props.confirmName !== undefined && (
          <TextInput
            label={common('typeName', { name: props.confirmName })}
            autoComplete="off"
            value={typedName}
            onChange={({ target }) => setTypedName(target.value)}
          />
        )}
        <div>
          <div className="caption">{common('command')}</div>
          <Command args={[...props.command, ...(previewedArgs ?? [])]} />
        </div>
        {action.isError && (
          <Notice tone="bad" title={common('failed')}>
            {action.error.message}
          </Notice>
        )}
        <Group justify="flex-end" gap="xs">
          <Button variant="default" onClick={close}>
            {common('cancel')}
          </Button>
          <Button
            type="submit"
            color={props.danger ? 'red' : 'brand'}
            disabled={!isReady}
            loading={action.isPending}
          >
            {props.confirmLabel ?? props.label}
          </Button>
        </Group>
      </Stack>
    </form>
  );
}
