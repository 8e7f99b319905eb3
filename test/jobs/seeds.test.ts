import { test } from '@jest/globals';
import { testWorkloads } from '../sim/workloads.js';

testWorkloads(test.concurrent, 100);
