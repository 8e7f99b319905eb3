import { pythonSdk } from '../conformance/harness/python.js';
import { conformanceSuite } from '../conformance/harness/suite.js';

conformanceSuite(pythonSdk);
