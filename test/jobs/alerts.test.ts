import { runTool } from '../tools.js';
import { testWith } from '../with-tools.js';

testWith('promtool')('the Prometheus alerting rules pass their unit tests', () => {
  runTool('promtool', ['test', 'rules', 'deploy/prometheus/alerts.test.yml']);
});
