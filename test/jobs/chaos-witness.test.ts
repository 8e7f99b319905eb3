import { testThreeMinutes } from './chaos-runs.js';

testThreeMinutes('witness', '--witness --durability SYNC_FLUSH');
