/* The dialogs that topics and consumer groups have in common. */
import { TextInput } from '@mantine/core';
import { useState, type ReactNode } from 'react';
import { Action } from './action.js';
import { type CommandArgs } from './command-line.js';
import { isName } from './input.js';
import { links, useGo } from './links.js';
import { common } from './texts.js';

/** The first word of the resource's commands. */
type Kind = 'topic' | 'group';

/** The form of a resource's settings. */
interface SettingsForm {
  readonly fields: ReactNode;
  readonly valid: boolean;
  /** Restores the initial values. */
  readonly clear: () => void;
}

/** Opens the page of the new resource afterward. */
export function CreateAction(props: {
  kind: Kind;
  label: string;
  settings: SettingsForm;
  flags: CommandArgs;
  run: (name: string) => Promise<unknown>;
  done: (name: string) => string;
}): ReactNode {
  const { kind, settings } = props;
  const go = useGo();
  const [name, setName] = useState('');
  return (
    <Action
      label={props.label}
      icon="plus"
      variant="primary"
      onOpen={() => {
        setName('');
        settings.clear();
      }}
      valid={settings.valid && isName(name)}
      command={[kind, 'create', name || 'NAME', ...props.flags, '--if-new']}
      run={() => props.run(name)}
      done={() => props.done(name)}
      onDone={() => go(links[kind](name))}
    >
      <TextInput
        data-autofocus
        label={common('name')}
        error={name !== '' && !isName(name) && common('nameInvalid')}
        value={name}
        onChange={({ target }) => setName(target.value.trim())}
      />
      {settings.fields}
    </Action>
  );
}

export function EditAction(props: {
  name: string;
  settings: SettingsForm;
  command: CommandArgs;
  run: () => Promise<unknown>;
}): ReactNode {
  const { name, settings } = props;
  return (
    <Action
      label={common('edit')}
      title={common('editTitle', { name })}
      confirmLabel={common('save')}
      icon="edit"
      onOpen={settings.clear}
      valid={settings.valid}
      command={props.command}
      run={props.run}
      done={() => common('saved', { name })}
    >
      {settings.fields}
    </Action>
  );
}

/** Returns to the list afterward. */
export function DeleteAction<Preview>(props: {
  kind: Kind;
  name: string;
  description: string;
  preview: () => Promise<Preview>;
  renderPreview: (preview: Preview) => ReactNode;
  run: () => Promise<unknown>;
  done: () => string;
}): ReactNode {
  const { kind, name, ...action } = props;
  const go = useGo();
  return (
    <Action
      {...action}
      label={common('delete')}
      title={common('deleteTitle', { name })}
      icon="trash"
      danger
      confirmName={name}
      command={[kind, 'delete', name]}
      onDone={() => go(links[`${kind}s`]())}
    />
  );
}
