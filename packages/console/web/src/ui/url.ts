/* View state that lives in the URL, so that every view can be shared and reloaded. */
import { useNavigate, useParams, useSearch } from '@tanstack/react-router';

type Values = Record<string, string>;

/** The `$name` segments of the current route. */
export function usePathParams<Name extends string>(): Record<Name, string> {
  const params: unknown = useParams({ strict: false });
  return params as Record<Name, string>;
}

/**
 * Strings in the query string. A value that equals its default is left out of the URL. Every change
 * returns to the first page, unless it sets `page`.
 */
export function useUrlState<Name extends string>(
  defaults: Readonly<Record<Name, string>>,
): [Record<Name, string>, (changes: Partial<Record<Name, string>>) => void] {
  const search: unknown = useSearch({ strict: false });
  const navigate = useNavigate();
  const values = Object.fromEntries(
    Object.entries<string>(defaults).map(([name, value]) => [
      name,
      (search as Values)[name] ?? value,
    ]),
  );
  const set = (changes: Partial<Record<Name, string>>): void => {
    const changed = Object.entries(changes).map(
      ([name, value]) => [name, value === defaults[name as Name] ? undefined : value] as const,
    );
    void navigate({
      to: '.',
      search: (current: Values) => ({
        ...current,
        page: undefined,
        ...Object.fromEntries(changed),
      }),
      replace: true,
      resetScroll: false,
    });
  };
  return [values as Record<Name, string>, set];
}
