import { testArchiveRound } from './chaos-runs.js';

testArchiveRound('replicas', '--mix archive,damage-logs');
