import { rustSdk } from '../conformance/harness/rust.js';
import { conformanceSuite } from '../conformance/harness/suite.js';

conformanceSuite(rustSdk);
