import {
  type AdminClient,
  type ConsumerGroupSummary,
  type FreshnessOptions,
  type SummarizeGroupsOptions,
  type SummarizeTopicsOptions,
  type SummaryPage,
  type TopicSummary,
} from '@raftmq/client';
import { pageOfGroups, pageOfTopics } from '@raftmq/client/internal';

/** A list costs the leader time for each of its rows, so a long list is refreshed less often. */
const MS_PER_ROW = 6;
const INTERVAL_MIN_MS = 1_000;
const INTERVAL_MAX_MS = 30_000;
/** Pages poll every 2 s, so all consoles share one computation at each broker. */
const FRESHNESS = { maxAgeMs: 2_000 };
/** The number of different pages of one list that are kept sorted. */
const MAX_PAGES = 32;

/** How long a list is reused: 1 s for a small or incomplete one, and 12 s for 2,000 rows. */
function listIntervalMs({ total, missing }: SummaryPage<unknown>): number {
  const rows = missing.length > 0 ? 0 : total;
  return Math.min(INTERVAL_MAX_MS, Math.max(INTERVAL_MIN_MS, rows * MS_PER_ROW));
}

/** One list that is loaded as a whole, and is dropped after its interval. */
class SharedList<Row, Options> {
  /** The interval of the list that was loaded last. */
  intervalMs = INTERVAL_MIN_MS;
  readonly #load: () => Promise<SummaryPage<Row>>;
  readonly #select: (rows: readonly Row[], options: Options) => Omit<SummaryPage<Row>, 'missing'>;
  #current: {
    readonly list: Promise<SummaryPage<Row>>;
    readonly pages: Map<string, SummaryPage<Row>>;
  } | null = null;
  #timer: NodeJS.Timeout | undefined;

  constructor(
    load: () => Promise<SummaryPage<Row>>,
    select: (rows: readonly Row[], options: Options) => Omit<SummaryPage<Row>, 'missing'>,
  ) {
    this.#load = load;
    this.#select = select;
  }

  async page(options: Options): Promise<SummaryPage<Row>> {
    this.#current ??= { list: this.#start(), pages: new Map<string, SummaryPage<Row>>() };
    const { list, pages } = this.#current;
    const { items, missing } = await list;
    const key = JSON.stringify(options);
    const page = pages.get(key) ?? { ...this.#select(items, options), missing };
    if (pages.size < MAX_PAGES) pages.set(key, page);
    return page;
  }

  forget(): void {
    clearTimeout(this.#timer);
    this.#current = null;
  }

  #start(): Promise<SummaryPage<Row>> {
    const list = this.#load();
    const isCurrent = (): boolean => this.#current?.list === list;
    list.then(
      (loaded) => {
        if (!isCurrent()) return;
        this.intervalMs = listIntervalMs(loaded);
        this.#timer = setTimeout(() => this.forget(), this.intervalMs).unref();
      },
      () => isCurrent() && this.forget(),
    );
    return list;
  }
}

/**
 * The topics and consumer groups that one caller may see. Each list is loaded once per interval,
 * however many pages and charts filter and sort it.
 */
export class SharedLists {
  readonly topics: SharedList<TopicSummary, SummarizeTopicsOptions>;
  readonly groups: SharedList<ConsumerGroupSummary, Omit<SummarizeGroupsOptions, 'topic'>>;

  constructor(admin: AdminClient) {
    this.topics = new SharedList(() => admin.topics.summarize(FRESHNESS), pageOfTopics);
    this.groups = new SharedList(() => admin.consumerGroups.summarize(FRESHNESS), pageOfGroups);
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
