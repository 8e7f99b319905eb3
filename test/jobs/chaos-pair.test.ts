import { testThreeMinutes } from './chaos-runs.js';

testThreeMinutes('pair', '--pair');
