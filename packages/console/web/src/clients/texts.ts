import { defineTexts } from '../ui/index.js';

export const t = defineTexts('clients', {
  title: ['Clients', '客户端'],
  description: [
    'The producers and consumers that are connected, over gRPC and remoting.',
    '通过 gRPC 和 Remoting 协议连接的生产者和消费者。',
  ],
  filter: ['ID, user, SDK or topic', 'ID、用户、SDK 或主题'],
  user: ['User {{name}}', '用户 {{name}}'],
  empty: ['No client is connected', '没有已连接的客户端'],
  emptyHelp: [
    'Producers and consumers appear here when they start. To see an example, run:',
    '生产者和消费者启动后会显示在这里。运行以下命令查看示例：',
  ],
  noMatch: ['No client matches', '没有匹配的客户端'],
  more: ['Only the first 20,000 clients are searched.', '仅搜索前 20,000 个客户端。'],
  typeAndSdk: ['Type and SDK', '类型与 SDK'],
  group: ['Group', '分组'],
  topics: ['Topics and filters', '主题与过滤表达式'],
  held: ['In flight', '处理中'],
  heldFor: ['Held for', '最长持有'],
  disconnected: ['Disconnected', '已断开'],
  moreTopics: ['+{{count}} more', '另有 {{count}} 个'],
  grpc: ['gRPC', 'gRPC'],
  remoting: ['Remoting', 'Remoting'],
  PRODUCER: ['Producer', '生产者'],
  PUSH_CONSUMER: ['Push consumer', 'Push 消费者'],
  SIMPLE_CONSUMER: ['Simple consumer', 'Simple 消费者'],
  PULL_CONSUMER: ['Pull consumer', 'Pull 消费者'],
  LITE_PUSH_CONSUMER: ['Lite push consumer', 'Lite Push 消费者'],
  LITE_SIMPLE_CONSUMER: ['Lite simple consumer', 'Lite Simple 消费者'],
});
