import { JsonFile, type JsonFileOptions } from './json-file.js';

export const UNSAVED_SETTINGS_FILE_NAME = 'unsaved-settings.json';

/** By name: a value that was set at run time, and the configured value that it replaced. */
export type UnsavedSettings = Record<
  string,
  { readonly value: string; readonly configured: string }
>;

/** `<data>/unsaved-settings.json`. It is only reported, and never applied. */
export function unsavedSettingsFile(
  options: JsonFileOptions,
): Pick<JsonFile<UnsavedSettings>, 'load' | 'save'> {
  const name = UNSAVED_SETTINGS_FILE_NAME;
  return new JsonFile<UnsavedSettings>(options, {
    name,
    valueField: 'settings',
    checksumField: 'checksum',
  });
}
