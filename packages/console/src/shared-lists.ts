import { type Steps } from '@raftmq/base';
import {
  type AdminClient,
  type ConsumerGroupSummary,
  type FreshnessOptions,
  type SummarizeGroupsOptions,
  type SummarizeTopicsOptions,
  type SummaryPage,
  type TopicSummary,
} from '@raftmq/client';
import { listPacer, type Page, pageOfGroups, pageOfTopics } from '@raftmq/client/internal';
import { type ListBudget } from './list-budget.js';

/** A list costs the leader time for each of its rows, so a long list is refreshed less often. */
const MS_PER_ROW = 6;
const INTERVAL_MIN_MS = 1_000;
const INTERVAL_MAX_MS = 30_000;
/** Pages poll every 2 s, so all consoles share one computation at each broker. */
const FRESHNESS = { maxAgeMs: 2_000 };
const WHOLE_LIST = { ...FRESHNESS, unsorted: true };
/** The rows of the sorted pages that are kept with one list; an empty page counts as one. */
const MAX_PAGE_ROWS = 250;

/** How long a list is reused: 1 s for a small or incomplete one, and 12 s for 2,000 rows. */
function listIntervalMs({ total, missing }: SummaryPage<unknown>): number {
  const rows = missing.length > 0 ? 0 : total;
  return Math.min(INTERVAL_MAX_MS, Math.max(INTERVAL_MIN_MS, rows * MS_PER_ROW));
}

/** One load of a list. */
interface Load<Row> {
  /** Null after the budget has dropped the rows. The pages remain until the interval ends. */
  list: Promise<SummaryPage<Row>> | null;
  /** By their options, oldest first. */
  readonly pages: Map<string, SummaryPage<Row>>;
}

/** One list that is loaded as a whole, and is dropped after its interval. */
class SharedList<Row, Options> {
  /** The interval of the list that was loaded last. */
  intervalMs = INTERVAL_MIN_MS;
  readonly #budget: ListBudget;
  readonly #load: () => Promise<SummaryPage<Row>>;
  readonly #select: (rows: readonly Row[], options: Options) => Steps<Page<Row>>;
  #current: Load<Row> | null = null;
  #timer: NodeJS.Timeout | undefined;

  constructor(
    budget: ListBudget,
    load: () => Promise<SummaryPage<Row>>,
    select: (rows: readonly Row[], options: Options) => Steps<Page<Row>>,
  ) {
    this.#budget = budget;
    this.#load = load;
    this.#select = select;
  }

  async page(options: Options): Promise<SummaryPage<Row>> {
    const key = JSON.stringify(options);
    const kept = this.#current?.pages.get(key);
    if (kept !== undefined) return kept;
    const { list, pages } = this.#current?.list ? this.#current : this.#start();
    const { items, missing } = await list!;
    const page = { ...(await listPacer(true).run(this.#select(items, options))), missing };
    if (page.items.length <= MAX_PAGE_ROWS) pages.set(key, page);
    let rows = 0;
    for (const [one, { items }] of [...pages].reverse())
      if ((rows += Math.max(1, items.length)) > MAX_PAGE_ROWS) pages.delete(one);
    return page;
  }

  forget(): void {
    clearTimeout(this.#timer);
    if (this.#current !== null) this.#budget.remove(this.#current);
    this.#current = null;
  }

  #start(): Load<Row> {
    this.forget();
    const load: Load<Row> = { list: this.#budget.load(this.#load), pages: new Map() };
    load.list!.then(
      (loaded) => {
        if (this.#current !== load) return;
        this.intervalMs = listIntervalMs(loaded);
        this.#timer = setTimeout(() => this.forget(), this.intervalMs).unref();
        this.#budget.add(load, loaded.total);
      },
      () => this.#current === load && this.forget(),
    );
    return (this.#current = load);
  }
}

/**
 * The topics and consumer groups that one caller may see. Each list is loaded once per interval,
 * however many pages and charts filter and sort it.
 */
export class SharedLists {
  readonly topics: SharedList<TopicSummary, SummarizeTopicsOptions>;
  readonly groups: SharedList<ConsumerGroupSummary, Omit<SummarizeGroupsOptions, 'topic'>>;

  constructor(admin: AdminClient, budget: ListBudget) {
    this.topics = new SharedList(budget, () => admin.topics.summarize(WHOLE_LIST), pageOfTopics);
    this.groups = new SharedList(
      budget,
      () => admin.consumerGroups.summarize(WHOLE_LIST),
      pageOfGroups,
    );
  }

  /** For other figures that need all consumer groups, so that brokers reuse those of the list. */
  get freshness(): FreshnessOptions {
    return { maxAgeMs: this.groups.intervalMs + FRESHNESS.maxAgeMs / 2 };
  }

  /** Drops both lists, after a change. */
  forget(): void {
    this.topics.forget();
    this.groups.forget();
  }
}
