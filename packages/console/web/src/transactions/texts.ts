import { defineTexts } from '../ui/index.js';

export const t = defineTexts('transactions', {
  title: ['Transactions', '事务'],
  description: [
    'Half messages that wait for a commit or rollback. Consumers cannot see them yet.',
    '等待提交或回滚的半事务消息，消费者尚不可见。',
  ],
  pending: ['Pending', '未决'],
  parked: ['Parked', '挂起'],
  committed: ['Committed', '已提交'],
  'rolled-back': ['Rolled back', '已回滚'],
  discarded: ['Discarded', '已丢弃'],
  parkedTitle: [
    '{{count}} transaction needs your decision',
    '{{count}} transactions need your decision',
    '有 {{count}} 个事务需要你处理',
  ],
  chooseTopic: ['Choose a topic', '请选择主题'],
  chooseTopicHelp: [
    'You may not list the transactions of all topics at once.',
    '你没有一次列出所有主题事务的权限。',
  ],
  parkedHelp: [
    "The broker has stopped checking, because no producer gave a decision. Look up each outcome in the producer's database and commit or roll back, or resume the checks.",
    '生产者未给出结果，Broker 已停止回查。请在生产者的数据库中核实结果后提交或回滚，或恢复回查。',
  ],
  age: ['Age', '已等待'],
  checks: ['Checks', '回查次数'],
  nextCheck: ['Next check', '下次回查'],
  idAndKeys: ['Message ID and keys', '消息 ID 与 Key'],
  producer: ['Producer', '生产者'],
  none: ['No transaction is open', '没有未决的事务'],
  noneHelp: [
    'A transactional message is listed here from its send until its commit or rollback.',
    '事务消息从发送到提交或回滚之前会显示在这里。',
  ],
  noMatch: ['No open transaction matches', '没有匹配的未决事务'],
  noMatchHelp: [
    'Clear the filters to see all open transactions.',
    '清除筛选条件可查看所有未决的事务。',
  ],
  more: [
    'Only the oldest transactions are listed. Filter by topic or state to see others.',
    '仅列出最早的事务。按主题或状态筛选可查看其他事务。',
  ],
  commit: ['Commit', '提交'],
  commitTitle: ['Commit the transaction', '提交事务'],
  commitPreview: [
    'Consumers will receive this message. The decision is final.',
    '消费者将收到此消息。此决定无法更改。',
  ],
  commitDone: ['The transaction was committed.', '事务已提交。'],
  rollback: ['Roll back', '回滚'],
  rollbackTitle: ['Roll the transaction back', '回滚事务'],
  rollbackPreview: [
    'This message will never be delivered. The decision is final.',
    '此消息将永远不会投递。此决定无法更改。',
  ],
  rollbackDone: ['The transaction was rolled back.', '事务已回滚。'],
  decideHelp: [
    "Check the outcome of the local transaction in the producer's database before you decide.",
    '决定之前，请在生产者的数据库中核实本地事务的结果。',
  ],
  decided: [
    'The transaction has been decided meanwhile: {{state}}.',
    '此事务已有结果：{{state}}。',
  ],
  bodyCut: ['Only the beginning of the body is shown.', '仅显示消息体的开头。'],
  resume: ['Resume checks', '恢复回查'],
  resumeAll: ['Resume all checks', '恢复全部回查'],
  resumePreview: [
    'The broker will ask a producer about {{count}} parked transaction again.',
    'The broker will ask the producers about {{count}} parked transactions again.',
    'Broker 将重新向生产者回查 {{count}} 个挂起的事务。',
  ],
  resumed: [
    'Checks were resumed for {{count}} transaction.',
    'Checks were resumed for {{count}} transactions.',
    '已恢复 {{count}} 个事务的回查。',
  ],
});
