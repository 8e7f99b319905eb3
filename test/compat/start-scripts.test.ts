/* RocketMQ's quickstart on the start scripts. test/nightly repeats it in the usual layouts. */
import { testQuickstart } from './quickstart.js';

testQuickstart('no configuration', []);
