// The documentation site. The pages are plain Markdown that also reads well in the repository.
import { posix } from 'node:path';
import Slugger from 'github-slugger';
import { defineConfig } from 'vitepress';
import { chinese, english } from './navigation.mjs';

/** Where the files of the repository can be browsed, such as `https://HOST/OWNER/NAME/blob/main`. */
const sourceUrl = process.env.DOCS_SOURCE_URL;

/** Points links to files outside `docs/` at `sourceUrl`. Without it, only their text is kept. */
function sourceLinks(markdown) {
  markdown.core.ruler.push('source-links', ({ tokens, env }) => {
    for (const { children } of tokens) {
      children?.forEach((token, index) => {
        if (token.type !== 'link_open' || !token.attrGet('href').startsWith('../')) return;
        const path = posix.join('docs', posix.dirname(env.relativePath), token.attrGet('href'));
        if (path.startsWith('docs/')) return;
        if (sourceUrl !== undefined) return token.attrSet('href', `${sourceUrl}/${path}`);
        const end = children.find(({ type }, at) => at > index && type === 'link_close');
        Object.assign(token, { type: 'span_open', tag: 'span', attrs: [['title', path]] });
        Object.assign(end, { type: 'span_close', tag: 'span' });
      });
    }
  });
}

export default defineConfig({
  title: 'RaftMQ',
  base: process.env.DOCS_BASE ?? '/',
  outDir: '../.build/docs/site',
  cacheDir: '../.build/docs/cache',
  // The output of TypeDoc replaces the page that links lead to in the repository.
  srcExclude: ['reference/client-api/index.md'],
  rewrites: (path) => path.replace('client-api/typedoc/', 'client-api/'),
  head: [['link', { rel: 'icon', href: `${process.env.DOCS_BASE ?? '/'}logo.svg` }]],
  markdown: {
    // The same anchors as on GitHub, so that one link works in both places.
    anchor: { slugify: (heading) => Slugger.slug(heading) },
    attrs: { disable: true },
    languageAlias: { haproxy: 'ini' },
    config: sourceLinks,
  },
  // The table of results needs the width of the outline, or its last two brokers are cut off.
  transformPageData({ relativePath, frontmatter }) {
    if (relativePath === 'concepts/benchmarks.md') frontmatter.aside = false;
  },
  // The search index is one chunk, which is loaded on the first search.
  vite: { build: { chunkSizeWarningLimit: 2_000 } },
  ignoreDeadLinks: 'localhostLinks',
  locales: { root: english, zh: chinese },
  themeConfig: {
    logo: '/logo.svg',
    outline: [2, 3],
    // Only some pages are translated, so the language menu leads to the start page of a language.
    i18nRouting: false,
    search: {
      provider: 'local',
      options: {
        miniSearch: {
          options: {
            // Chinese has no spaces between words. This function also runs in the browser.
            tokenize: (text) =>
              text.match(/\p{Script=Han}|(?:(?!\p{Script=Han})[\p{L}\p{N}])+/gu) ?? [],
          },
          searchOptions: {
            combineWith: 'AND',
            boostDocument: (id) => (/\/(internals|client-api)\//.test(id) ? 0.3 : 1),
          },
        },
        locales: {
          zh: {
            translations: {
              button: { buttonText: '搜索', buttonAriaLabel: '搜索' },
              modal: {
                noResultsText: '没有找到结果',
                footer: { selectText: '选择', navigateText: '切换', closeText: '关闭' },
              },
            },
          },
        },
      },
    },
  },
});
