import { crossedSuite } from '../conformance/remoting/client-suite.js';

crossedSuite('5.5.0');
