import { defineTexts } from '../ui/index.js';

export const t = defineTexts('settings', {
  title: ['Settings', '配置'],
  description: [
    'The values that the brokers use now, and where each value comes from.',
    'Broker 当前使用的配置值及其来源。',
  ],
  show: ['Settings to show', '显示范围'],
  live: ['Changeable now', '可在线修改'],
  changed: ['Not default', '非默认值'],
  advanced: ['Advanced', '高级'],
  advancedHelp: ['Advanced: may change in any release', '高级配置：任何版本都可能变更'],
  value: ['Value', '值'],
  source: ['Source', '来源'],
  replicas: ['Replicas', '副本'],
  allReplicas: ['All', '全部'],
  default: ['Default', '默认值'],
  start: ['Set at startup', '启动时设置'],
  cluster: ['Set at run time', '运行时设置'],
  emptyValue: ['empty', '空'],
  restart: ['Needs a restart', '需要重启'],
  noMatch: ['No setting matches', '没有匹配的配置项'],
  editTitle: ['Change {{name}}', '修改 {{name}}'],
  editHelp: [
    'All brokers apply the value at once and keep it after a restart.',
    '所有 Broker 会立即应用该值，重启后依然有效。',
  ],
  newValue: ['New value', '新值'],
  current: ['This replaces {{value}} on {{replicas}}.', '将替换 {{replicas}} 上的值 {{value}}。'],
  saved: ['{{name}} was changed.', '已修改 {{name}}。'],
  revert: ['Revert', '还原'],
  revertTitle: ['Revert {{name}}', '还原 {{name}}'],
  revertHelp: [
    'Each broker returns to the value that it was started with.',
    '每个 Broker 将恢复为其启动时的值。',
  ],
  reverted: ['{{name}} was reverted.', '已还原 {{name}}。'],
});
