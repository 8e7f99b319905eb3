import { scenarioSuite } from '../conformance/remoting/client-suite.js';

scenarioSuite('4.9.8', 'calm');
