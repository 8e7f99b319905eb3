import { defineTexts } from '../ui/index.js';

export const t = defineTexts('delayed', {
  title: ['Delayed messages', '定时消息'],
  description: [
    'Messages that are stored but not due yet. The next one to be delivered comes first.',
    '已存储但尚未到期的消息，最先投递的排在最前。',
  ],
  due: ['Due', '投递时间'],
  dueIn: ['Time left', '剩余时间'],
  created: ['Created', '创建时间'],
  size: ['Size', '大小'],
  anyTime: ['Due at any time', '不限投递时间'],
  within: ['Due within {{duration}}', '{{duration}}内到期'],
  shown: ['{{count}} message.', '{{count}} messages.', '共 {{count}} 条消息。'],
  shownMore: [
    '{{count}} message so far.',
    '{{count}} messages so far.',
    '已加载 {{count}} 条消息。',
  ],
  none: ['No message is waiting for its delivery time', '没有等待到期的消息'],
  noneHelp: [
    'A message that is sent to a topic of type DELAY is listed here until it is due.',
    '发送到 DELAY 类型主题的消息在到期前会显示在这里。',
  ],
  noMatch: ['No delayed message matches', '没有匹配的定时消息'],
  noMatchHelp: [
    'An ID or key must match exactly. The message may be due already.',
    'ID 或 Key 必须完全匹配。消息也可能已经到期。',
  ],
  noMatchYet: ['No match so far', '暂未找到匹配的消息'],
  noMatchYetHelp: [
    'Each step examines a limited number of messages. Load more to continue.',
    '每次只检查有限数量的消息。请加载更多以继续。',
  ],
  recall: ['Recall', '撤回'],
  recallTitle: ['Recall the delayed message', '撤回定时消息'],
  recallPreview: [
    'This message will never be delivered. You cannot undo a recall.',
    'These {{count}} copies of the message will never be delivered. You cannot undo a recall.',
    '这 {{count}} 条消息将永远不会投递。撤回后无法恢复。',
  ],
  recalled: ['The message was recalled.', '消息已撤回。'],
});
