import { scenarioSuite } from '../conformance/remoting/client-suite.js';

scenarioSuite('5.5.0', 'calm');
