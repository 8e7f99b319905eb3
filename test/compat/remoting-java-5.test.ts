import { quickstartTest, scenarioSuite } from '../conformance/remoting/client-suite.js';

quickstartTest('5.5.0', { kill: false });
scenarioSuite('5.5.0', 'restarted');
