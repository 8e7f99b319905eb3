// The menus of the site. A test fails when a page cannot be reached from them.
import { readFileSync } from 'node:fs';

/** A menu entry that shows the title of the page. */
function entry(path) {
  const text = readFileSync(new URL(`../${path}.md`, import.meta.url), 'utf8');
  return {
    text: /^# (.+)/m.exec(text)[1].replace(/`|^Your first application \w+ /g, ''),
    link: `/${path.replace(/index$/, '')}`,
  };
}

function section(text, folder, names, collapsed = false) {
  return { text, collapsed, items: names.split(/\s+/).map((name) => entry(`${folder}/${name}`)) };
}

const sections = [
  section('Start', 'start', 'quickstart java spring-boot go python nodejs three-node-cluster'),
  section(
    'Develop',
    'develop',
    `normal-messages ordered-messages delayed-messages transactional-messages consumers retries
     filters testing`,
  ),
  section(
    'Operate',
    'operate',
    `install rocketmq-scripts compose kubernetes console failover addresses load-balancers
     production security users tls audit quotas consumer-groups lanes apply
     monitoring scaling tiered-storage master-slave witness upgrade
     backup staging-copy disk-faults replace-replica disaster-recovery mirror migration on-call troubleshooting debug-bundle`,
    true,
  ),
  section(
    'Reference',
    'reference',
    `cli settings rocketmq-keys metrics errors permissions client-api/index admin-api http-api compatibility client-events remoting consume-modes
    mqadmin admin-fields fields guarantee-conditions message-rules message-properties filter-rules retention repair recovery pairs quota-rules
    threats diagnosis helm-chart migration-rules migrate-copy benchmark-method limitations limits glossary`,
    true,
  ),
  section(
    'Concepts',
    'concepts',
    'comparison architecture guarantees replication storage threat-model benchmarks',
    true,
  ),
  section(
    'Internals',
    'internals',
    `index code-map design-rules message-path event-loop archiver raft-rules admin-tools writing suites testing verification measurements
     simulator chaos wine bad-input release formats/index adr/index`,
    true,
  ),
];

export const english = {
  label: 'English',
  lang: 'en-US',
  description: 'A RocketMQ-compatible message broker with Raft replication.',
  themeConfig: {
    nav: sections.map(({ text, items }) => ({
      text,
      link: items[0].link,
      activeMatch: `^/${text.toLowerCase()}/`,
    })),
    sidebar: sections,
  },
};

const chineseSections = [
  section('入门', 'zh/start', 'quickstart java spring-boot'),
  section(
    '开发',
    'zh/develop',
    'normal-messages ordered-messages delayed-messages transactional-messages',
  ),
  section(
    '运维',
    'zh/operate',
    'install rocketmq-scripts console production security upgrade migration on-call troubleshooting',
  ),
  section('概念', 'zh/concepts', 'comparison guarantees'),
  section(
    '参考',
    'zh/reference',
    'guarantee-conditions message-rules diagnosis migrate-copy limitations limits glossary',
  ),
];

export const chinese = {
  label: '简体中文',
  lang: 'zh-CN',
  description: '兼容 RocketMQ、基于 Raft 复制的消息中间件。',
  themeConfig: {
    nav: chineseSections.map(({ text, items }) => ({ text, link: items[0].link })),
    sidebar: [...chineseSections, { items: [{ text: '完整文档（英文）', link: '/' }] }],
    outline: { level: [2, 3], label: '本页内容' },
    docFooter: { prev: '上一页', next: '下一页' },
    sidebarMenuLabel: '菜单',
    returnToTopLabel: '回到顶部',
    darkModeSwitchLabel: '外观',
    langMenuLabel: '切换语言',
  },
};
