import { Checkbox, Pagination, Table, UnstyledButton, VisuallyHidden } from '@mantine/core';
import {
  createPaginatedRowModel,
  createSortedRowModel,
  functionalUpdate,
  rowPaginationFeature,
  rowSelectionFeature,
  rowSortingFeature,
  tableFeatures,
  useTable,
  type ColumnDef,
} from '@tanstack/react-table';
import { useEffect, useState, type ReactNode } from 'react';
import { format } from './format.js';
import { Icon } from './icon.js';
import { Empty } from './states.js';
import { common } from './texts.js';
import { useUrlState } from './url.js';

export interface Column<Row> {
  readonly id: string;
  /** Empty for a column of buttons. */
  readonly header: string;
  readonly cell: (row: Row) => ReactNode;
  /** True if the server sorts by the column's ID; otherwise the value to sort by. */
  readonly sort?: true | ((row: Row) => string | number | null | undefined);
  /** Aligned right, and sorted in descending order first. */
  readonly numeric?: boolean;
  readonly width?: number | string;
}

export interface TableState<Sort extends string = string> {
  readonly sort: Sort;
  readonly descending: boolean;
  /** From 1. */
  readonly page: number;
  readonly limit: number;
  readonly offset: number;
  readonly setSort: (sort: string, descending: boolean) => void;
  readonly setPage: (page: number) => void;
}

const PAGE_SIZE = 50;

/** The order and the page of a table, kept in the URL. */
export function useTableState<Sort extends string = string>(
  defaults: { sort?: NoInfer<Sort>; descending?: boolean; limit?: number } = {},
): TableState<Sort> {
  const { sort = '', descending = false, limit = PAGE_SIZE } = defaults;
  const [url, setUrl] = useUrlState({ sort, order: descending ? 'desc' : 'asc', page: '1' });
  const page = Math.max(1, Number.parseInt(url.page) || 1);
  return {
    sort: url.sort as Sort,
    descending: url.order === 'desc',
    page,
    limit,
    offset: (page - 1) * limit,
    setSort: (by, isDescending) => setUrl({ sort: by, order: isDescending ? 'desc' : 'asc' }),
    setPage: (next) => setUrl({ page: String(next) }),
  };
}

/** The state of a table that has none in the URL, such as one in a dialog. */
function useLocalState(): TableState {
  const [state, set] = useState({ sort: '', descending: false, page: 1 });
  return {
    ...state,
    limit: PAGE_SIZE,
    offset: (state.page - 1) * PAGE_SIZE,
    setSort: (sort, descending) => set({ sort, descending, page: 1 }),
    setPage: (page) => set({ ...state, page }),
  };
}

const features = tableFeatures({
  rowSortingFeature,
  rowPaginationFeature,
  rowSelectionFeature,
  sortedRowModel: createSortedRowModel(),
  paginatedRowModel: createPaginatedRowModel(),
});

const compare = (a: unknown, b: unknown): number =>
  typeof a === 'number' && typeof b === 'number'
    ? a - b
    : String(a).localeCompare(String(b), 'en', { numeric: true });

export function DataTable<Row extends object>(props: {
  /** The table's name for screen readers. */
  label: string;
  columns: readonly (Column<Row> | false)[];
  rows: readonly Row[];
  rowId: (row: Row, index: number) => string;
  /** The number of all rows if `rows` is one page from the server. Without it, the table pages. */
  total?: number;
  state?: TableState;
  selection?: { ids: readonly string[]; onChange: (ids: string[]) => void } | undefined;
  empty?: ReactNode;
}): ReactNode {
  const localState = useLocalState();
  const { state = localState, selection, total = props.rows.length } = props;
  const columns = props.columns.filter((column) => column !== false);
  const sorting = columns.some(({ id }) => id === state.sort)
    ? [{ id: state.sort, desc: state.descending }]
    : [];
  const rowSelection = Object.fromEntries((selection?.ids ?? []).map((id) => [id, true as const]));
  const table = useTable({
    features,
    data: props.rows,
    columns: columns.map(({ id, sort, numeric }): ColumnDef<typeof features, Row> => ({
      id,
      accessorFn: (row) => (typeof sort === 'function' ? (sort(row) ?? undefined) : undefined),
      enableSorting: sort !== undefined,
      sortDescFirst: numeric ?? false,
      sortUndefined: 'last',
      sortFn: (a, b) => compare(a.getValue(id), b.getValue(id)),
    })),
    getRowId: props.rowId,
    manualSorting: props.total !== undefined,
    manualPagination: props.total !== undefined,
    autoResetPageIndex: false,
    enableSortingRemoval: false,
    enableMultiSort: false,
    state: {
      sorting,
      rowSelection,
      pagination: { pageIndex: state.page - 1, pageSize: state.limit },
    },
    onSortingChange: (update) => {
      const [next] = functionalUpdate(update, sorting);
      if (next) state.setSort(next.id, next.desc);
    },
    onRowSelectionChange: (update) =>
      selection?.onChange(Object.keys(functionalUpdate(update, rowSelection))),
  });
  const pages = Math.ceil(total / state.limit);
  useEffect(() => {
    if (pages > 0 && state.page > pages) state.setPage(pages);
  }, [pages, state.page]);

  if (total === 0) return props.empty ?? <Empty title={common('noRows')} />;
  return (
    <>
      <div className="table-scroll" tabIndex={0} role="group" aria-label={props.label}>
        <Table aria-label={props.label} highlightOnHover>
          <Table.Thead>
            <Table.Tr>
              {selection && (
                <Table.Td w={36}>
                  <Checkbox
                    size="xs"
                    aria-label={common('selectAll')}
                    checked={table.getIsAllPageRowsSelected()}
                    indeterminate={
                      table.getIsSomePageRowsSelected() && !table.getIsAllPageRowsSelected()
                    }
                    onChange={table.getToggleAllPageRowsSelectedHandler()}
                  />
                </Table.Td>
              )}
              {columns.map(({ id, header, sort, numeric, width }) => {
                const order = table.getColumn(id)!.getIsSorted();
                return (
                  <Table.Th
                    key={id}
                    style={{ width }}
                    data-numeric={numeric || undefined}
                    aria-sort={order ? `${order}ending` : undefined}
                  >
                    {sort === undefined ? (
                      header || <VisuallyHidden>{common('actions')}</VisuallyHidden>
                    ) : (
                      <UnstyledButton onClick={() => table.getColumn(id)!.toggleSorting()}>
                        {header}
                        <Icon name={order ? (order === 'asc' ? 'up' : 'down') : 'sort'} size={12} />
                      </UnstyledButton>
                    )}
                  </Table.Th>
                );
              })}
            </Table.Tr>
          </Table.Thead>
          <Table.Tbody>
            {table.getRowModel().rows.map((row) => (
              <Table.Tr key={row.id} data-selected={row.getIsSelected() || undefined}>
                {selection && (
                  <Table.Td>
                    <Checkbox
                      size="xs"
                      aria-label={common('selectRow', { id: row.id })}
                      checked={row.getIsSelected()}
                      onChange={row.getToggleSelectedHandler()}
                    />
                  </Table.Td>
                )}
                {columns.map(({ id, header, cell, numeric }) => (
                  <Table.Td key={id} data-numeric={numeric || header === '' || undefined}>
                    {cell(row.original)}
                  </Table.Td>
                ))}
              </Table.Tr>
            ))}
          </Table.Tbody>
        </Table>
      </div>
      {pages > 1 && <Pager state={state} total={total} pages={pages} />}
    </>
  );
}

function Pager({
  state,
  total,
  pages,
}: {
  state: TableState;
  total: number;
  pages: number;
}): ReactNode {
  return (
    <div className="pager">
      <span className="description">
        {common('range', {
          from: format.count(state.offset + 1),
          to: format.count(Math.min(total, state.offset + state.limit)),
          total: format.count(total),
        })}
      </span>
      <Pagination
        size="sm"
        total={pages}
        value={state.page}
        onChange={state.setPage}
        getItemProps={(page) => ({ 'aria-label': common('page', { page }) })}
        getControlProps={(control) => ({
          'aria-label': common(control === 'next' ? 'nextPage' : 'previousPage'),
        })}
      />
    </div>
  );
}
