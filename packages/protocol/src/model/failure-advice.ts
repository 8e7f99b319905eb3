/* The words for the risks of single failures. `doctor` and the stop checks print only these. */
import { type Defect, type FailureRisk } from './failure-risks.js';
import { finding, type HealthFinding } from './findings.js';
import { membersText } from './recovery-advice.js';

const CHECK_LINK =
  'check the firewall and the network path between their Raft ports, in both directions';
const WAIT = 'wait until it has caught up';

/** What each defect is, and what to do. */
const DEFECTS: Readonly<Record<Defect['kind'], readonly [problem: string, remedy: string]>> = {
  silent: ['does not respond', 'start it, or check the network path to its Raft port'],
  stopping: ['is stopping', 'wait until it runs again'],
  recovering: ['is recovering', WAIT],
  installing: ['is installing a snapshot', WAIT],
  damaged: ['has a damaged log', 'wait for the repair'],
  'disk-hanging': ['has a hanging disk', 'repair or replace that disk'],
  behind: ['is far behind', WAIT],
  'disk-full': ['has a full disk', 'free space on that disk, or enlarge it'],
  outdated: ['lacks the newest messages', WAIT],
  'archive-missing': ['lacks archive files', WAIT],
  'cut-off': ['and its leader do not reach each other in time', CHECK_LINK],
  link: ['do not reach each other in time', CHECK_LINK],
};

const EFFECTS: readonly (readonly [text: string, applies: (risk: FailureRisk) => boolean])[] = [
  ['would stop the broker group', ({ outage }) => outage === 'no-leader'],
  ['would stop all sends', ({ outage }) => outage === 'sends-refused'],
  ['can lose acknowledged messages', ({ losesMessages }) => losesMessages],
];

/**
 * Describes the risks of one broker group.
 * @returns a finding if defects cause any of them, a notice for those that its design has, or nothing
 */
export function riskFindings(risks: readonly FailureRisk[]): {
  findings: HealthFinding[];
  notices: HealthFinding[];
} {
  const caused = risks.filter(({ defects }) => defects.length > 0);
  const inherent = risks.filter(({ defects }) => defects.length === 0);
  const idsOf = (some: readonly FailureRisk[]): string =>
    some.map(({ nodeId }) => nodeId).join(', ');
  const defects = caused.flatMap((risk) => risk.defects);
  const causes = defectsText(defects);
  const atRisk = finding(
    'failover-at-risk',
    { members: idsOf(caused), causes },
    `${effectsText(caused)}, because ${causes}`,
    `${distinct(defects.map(({ kind }) => DEFECTS[kind][1])).join('; ')}. Until then, keep ${membersText(caused.map(({ nodeId }) => nodeId))} running`,
  );
  const byDesign = finding(
    'single-failure',
    { members: idsOf(inherent) },
    `with these members and settings, ${effectsText(inherent)}`,
    'if it must survive any single failure, use three replicas with brokerRole SYNC_DOUBLE_WRITE',
  );
  return {
    findings: caused.length > 0 ? [atRisk] : [],
    notices: inherent.length > 0 ? [byDesign] : [],
  };
}

/**
 * Why the member of this risk must not be stopped; null if it may. A planned stop loses no disk, and
 * a leader hands over first.
 */
export function stopObstacleOf(risk: FailureRisk | undefined): string | null {
  if (risk === undefined || risk.outage === null) return null;
  const { outage, defects } = risk;
  const effect = outage === 'no-leader' ? 'there would be no leader' : 'sends would be refused';
  if (defects.length > 0) return `${effect} without it, because ${defectsText(defects)}`;
  return outage === 'no-leader'
    ? `${effect} without it, because too few members would remain`
    : `${effect} without it, because minInSyncReplicas is 2: to accept one copy, run "raftmq config set minInSyncReplicas 1"`;
}

function effectsText(risks: readonly FailureRisk[]): string {
  return EFFECTS.flatMap(([text, applies]) => {
    const ids = risks.filter(applies).map(({ nodeId }) => nodeId);
    return ids.length === 0 ? [] : `the failure of member ${ids.join(' or ')} ${text}`;
  }).join(', and ');
}

function defectsText(defects: readonly Defect[]): string {
  const textOf = ({ kind, nodeIds }: Defect): string =>
    `${kind === 'link' ? `members ${nodeIds.join(' and ')}` : membersText(nodeIds)} ${DEFECTS[kind][0]}`;
  return distinct(defects.map(textOf)).join(', and ');
}

function distinct(texts: readonly string[]): string[] {
  return [...new Set(texts)];
}
