/* The combinations of client version and fault that test/java and test/compat leave out. */
import {
  crossedSuite,
  quickstartTest,
  scenarioSuite,
} from '../conformance/remoting/client-suite.js';

quickstartTest('5.5.0', { kill: true });
scenarioSuite('5.5.0', 'lost');

quickstartTest('4.9.8', { kill: false });
quickstartTest('4.9.8', { kill: true });
scenarioSuite('4.9.8', 'restarted');
scenarioSuite('4.9.8', 'lost');
crossedSuite('4.9.8');
