import { benchmarkSuite } from '../conformance/remoting/benchmark-programs.js';

benchmarkSuite('5.5.0');
