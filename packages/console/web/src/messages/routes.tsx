import type { Routes } from '../ui/index.js';
import { MessagePage } from './message-page.js';
import { MessagesPage } from './messages-page.js';

export const messageRoutes: Routes = { '/messages': MessagesPage, '/messages/$id': MessagePage };
