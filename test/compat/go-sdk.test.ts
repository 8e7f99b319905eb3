import { goSdk } from '../conformance/harness/go.js';
import { conformanceSuite } from '../conformance/harness/suite.js';

conformanceSuite(goSdk);
