import type { Routes } from '../ui/index.js';
import { GroupPage } from './detail.js';
import { GroupsPage } from './list.js';

export const groupRoutes: Routes = { '/groups': GroupsPage, '/groups/$group': GroupPage };
