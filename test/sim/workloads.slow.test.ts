import { test } from '@jest/globals';
import { testWorkloads } from './workloads.js';

testWorkloads(test);
