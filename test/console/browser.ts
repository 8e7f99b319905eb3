/* Chromium with a page of the console, for the browser tests and the screenshots. */
import axe from 'axe-core';
import { chromium, type Browser, type Page } from 'playwright-core';
import { runTool } from '../tools.js';

/** Only ends a wait that hangs. */
const TIMEOUT_MS = 60_000;

const COLOR_RULES = ['color-contrast', 'link-in-text-block'];
const AXE_RULES = {
  all: {},
  colors: { runOnly: COLOR_RULES },
  'without colors': {
    rules: Object.fromEntries(COLOR_RULES.map((id) => [id, { enabled: false }])),
  },
};

export function launchChromium(): Promise<Browser> {
  const executablePath = runTool('sh', ['-c', 'command -v chromium']).trim();
  return chromium.launch({ executablePath, args: ['--disable-gpu'] });
}

export interface TabOptions {
  readonly language?: 'en' | 'zh';
  readonly theme?: 'light' | 'dark';
  readonly widthPx?: number;
  readonly heightPx?: number;
}

/** A browser tab with its own cookies, which records everything that a page must never do. */
export class ConsoleTab {
  readonly page: Page;
  /** Script errors, CSP violations, failed requests, and requests to other hosts. */
  readonly problems: string[] = [];
  readonly #url: string;
  readonly #expectedStatuses = new Set<number>();

  private constructor(page: Page, url: string) {
    this.page = page;
    this.#url = url.replace(/\/$/, '');
    page.setDefaultTimeout(TIMEOUT_MS);
    page.on('pageerror', (error) => this.problems.push(error.stack ?? error.message));
    page.on('dialog', (dialog) => {
      this.problems.push(`a script opened a dialog: ${dialog.message()}`);
      void dialog.dismiss();
    });
    // Chromium reports CSP violations and error responses here too.
    page.on('console', (message) => {
      const status = Number(/responded with a status of (\d+)/.exec(message.text())?.[1]);
      if (message.type() === 'error' && !this.#expectedStatuses.has(status))
        this.problems.push(`${message.text()} (${message.location().url})`);
    });
    page.on('request', (request) => {
      if (!request.url().startsWith(`${this.#url}/`) && !/^(data|blob):/.test(request.url()))
        this.problems.push(`a request left the console: ${request.url()}`);
    });
  }

  static async create(
    browser: Browser,
    url: string,
    options: TabOptions = {},
  ): Promise<ConsoleTab> {
    const page = await browser.newPage({
      locale: options.language === 'zh' ? 'zh-CN' : 'en-US',
      colorScheme: options.theme ?? 'light',
      viewport: { width: options.widthPx ?? 1440, height: options.heightPx ?? 900 },
      reducedMotion: 'reduce',
    });
    return new ConsoleTab(page, url);
  }

  /** Accepts responses with these HTTP error statuses from now on. */
  expectStatus(...statuses: number[]): void {
    for (const status of statuses) this.#expectedStatuses.add(status);
  }

  /** Opens a path below the console's URL, and waits until its data has loaded. */
  async open(path: string): Promise<Page> {
    await this.page.goto(this.#url + path);
    await this.loaded();
    return this.page;
  }

  async loaded(): Promise<void> {
    await this.page.locator('h1').waitFor();
    await this.page.locator('[aria-busy=true]').first().waitFor({ state: 'detached' });
  }

  /** The number of lines that the first value with this label takes in a list of facts. */
  linesOfFact(label: string): Promise<number> {
    return this.page.evaluate(`{
      const term = [...document.querySelectorAll('dt')].find((one) => one.textContent === ${JSON.stringify(label)});
      const value = term.nextElementSibling;
      Math.round(value.offsetHeight / parseFloat(getComputedStyle(value).lineHeight));
    }`);
  }

  /** Fills in the login page, in either language. */
  async logIn(user: string, password: string): Promise<void> {
    await this.page.locator('[autocomplete=username]').fill(user);
    await this.page.locator('[type=password]').fill(password);
    await this.page.keyboard.press('Enter');
  }

  /** Runs axe-core's default rules, or a part of them, and returns a line per violation. */
  async accessibilityViolations(rules: keyof typeof AXE_RULES = 'all'): Promise<string[]> {
    if (await this.page.evaluate('globalThis.axe === undefined'))
      await this.page.evaluate(axe.source);
    const options = { resultTypes: ['violations'], preload: false, ...AXE_RULES[rules] };
    const violations = await this.page.evaluate<axe.Result[]>(
      `axe.run(${JSON.stringify(options)}).then(({ violations }) => violations)`,
    );
    return violations.flatMap(({ id, nodes }) =>
      nodes.map(({ html, failureSummary }) => `${id}: ${html} ${failureSummary}`),
    );
  }
}
