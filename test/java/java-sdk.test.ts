import { javaSdk } from '../conformance/harness/java.js';
import { conformanceSuite } from '../conformance/harness/suite.js';

conformanceSuite(javaSdk);
