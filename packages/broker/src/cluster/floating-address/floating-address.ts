/*
 * The floating address of a broker group (ADR 0092). keepalived gives it to one host, and this replica
 * only observes that. The holder tells the other replicas about its connections, and the next holder
 * resets them. A replica that is cut off fails the check of keepalived, and so does not hold the
 * address. Any replica serves any request, so safety does not depend on who holds the address.
 */

import { networkInterfaces } from 'node:os';
import { isIP } from 'node:net';
import {
  counter,
  gauge,
  PeriodicTask,
  withLabels,
  type Clock,
  type HostPort,
  type Logger,
  type ProbedMetric,
} from '@raftmq/base';
import { finding, type HealthFinding } from '@raftmq/protocol';
import {
  type ConnectionResets,
  type peerProto,
  type TcpConnection,
  type UnaryHandlers,
} from '@raftmq/rpc';
import { type BrokerSettings } from '../../config/settings.js';
import { type GroupAddresses } from '../nameservers/addresses.js';
import { type PeerCalls } from '../peers/peer-calls.js';
import { type PortState } from '../peers/probe-port.js';
import { Holders, MOVE_MS, NOTE_INTERVAL_MS } from './holders.js';
import { type LeaderLink } from './leader-link.js';

const CHECK_INTERVAL_MS = 100;
/** New connections are reported after at most this time. */
const REPORT_INTERVAL_MS = 250;
const CONNECTIONS_MAX = 10_000;

export interface FloatingAddressOptions {
  readonly settings: Pick<BrokerSettings, 'floatingAddress' | 'nodeId'>;
  readonly addresses: Pick<GroupAddresses, 'routeFloating' | 'peers' | 'own'>;
  readonly peers: Pick<PeerCalls, 'askOthers'>;
  readonly resets: () => Pick<
    ConnectionResets,
    'connectionsAt' | 'closeAt' | 'resetHalfOpen' | 'failure' | 'attempts'
  >;
  readonly probePort: (address: HostPort, timeoutMs: number) => Promise<PortState>;
  /** See `Isolation`. */
  readonly isIsolated: () => boolean;
  readonly leaderLink: Pick<LeaderLink, 'isCut' | 'check'>;
  /** Whether this replica is about to stop. */
  readonly draining: () => boolean;
  /** Routes must now name the address, or no longer. */
  readonly onRouteChanged: () => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Follows the address, and decides whether routes name it. Without the setting, it does nothing. */
export class FloatingAddress {
  readonly #options: FloatingAddressOptions;
  readonly #holders = new Holders();
  readonly #task: PeriodicTask;
  readonly #startedAtMs: number;
  #ownHosts: ReadonlySet<string> = new Set();
  #holds = false;
  #isRouted = false;
  /** A third replica hears a holder with a lower node ID, and this replica does not. */
  #missesHolder = false;
  /** The last note that was sent. */
  #sent = { atMs: -Infinity, isLeaving: false, connections: [] as readonly TcpConnection[] };
  #comparedAtMs = -Infinity;

  constructor(options: FloatingAddressOptions) {
    const { clock, logger } = options;
    this.#options = options;
    this.#startedAtMs = clock.monotonicMs();
    this.#task = new PeriodicTask({
      clock,
      intervalMs: () => CHECK_INTERVAL_MS,
      run: () => this.#check(),
      onError: (error) => {
        // Without the list of interfaces, every further check would fail too.
        logger.warn({ error: String(error) }, 'cannot check the floating address');
        this.#task.start(MOVE_MS);
      },
    });
  }

  /** The address if this replica holds it; otherwise ''. */
  get held(): string {
    return this.#holds ? this.#options.settings.floatingAddress : '';
  }

  /** The replica that remoting clients reach; null if routes do not name the address. */
  get holderId(): number | null {
    const ids = this.#holders.ids(this.#options.clock.monotonicMs());
    return this.#isRouted && ids.length === 1 ? ids[0]! : null;
  }

  /**
   * Whether this replica must not hold the address, because it has lost its link to a leader or a holder
   * that a third member still hears. keepalived would take that silence for a lost host.
   */
  get isCutOff(): boolean {
    return this.#options.leaderLink.isCut || this.#missesHolder;
  }

  start(): void {
    if (this.#options.settings.floatingAddress !== '') this.#task.start(0);
  }

  stop(): void {
    this.#task.stop();
  }

  peerHandlers(): UnaryHandlers<peerProto.Peer> {
    const unary = async (
      note: peerProto.NoteHolderRequest,
    ): Promise<peerProto.NoteHolderResponse> => {
      const { settings, addresses, clock, probePort } = this.#options;
      const isPeer =
        note.nodeId !== settings.nodeId &&
        addresses.peers.some(({ nodeId }) => nodeId === note.nodeId);
      if (!isPeer || note.address !== settings.floatingAddress)
        return { hasReached: false, holderIds: [] };
      const connections = note.connections.slice(0, CONNECTIONS_MAX).filter(isValid);
      this.#holders.note({ ...note, connections }, clock.monotonicMs());
      // Two replicas have held the address, and the other one has given it up.
      if (this.#holds && !note.holds) this.#resetOthers();
      const holderIds = this.#holders.freshIds(clock.monotonicMs());
      if (this.#holds || !note.holds) return { hasReached: false, holderIds };
      // The replicas of a broker group with a floating address have the same ports.
      const address = { host: note.address, port: addresses.own.port };
      const hasReached = (await probePort(address, NOTE_INTERVAL_MS / 2)) === 'open';
      if (hasReached) this.#holders.reached(clock.monotonicMs());
      return { hasReached, holderIds };
    };
    return { NoteHolder: { unary } };
  }

  /** @param isLeader only the leader reports on the whole broker group */
  findings(isLeader: boolean): HealthFinding[] {
    const { settings, clock, resets } = this.#options;
    const { floatingAddress: address } = settings;
    if (address === '') return [];
    const { failure: reason } = resets();
    const found: HealthFinding[] = [];
    if (reason !== '')
      found.push(
        finding(
          'resets-unavailable',
          { reason },
          `the broker cannot reset dead connections (${reason}), so remoting consumers pause for 30 s after a failure`,
          'allow the broker to start a child process, and restart it',
        ),
      );
    const nowMs = clock.monotonicMs();
    if (!isLeader || nowMs - this.#startedAtMs < MOVE_MS) return found;
    const ids = this.#holders.ids(nowMs);
    const effect =
      'so routes name the leader, and remoting clients pause for up to a minute after a failure';
    if (this.#holders.isUnreachable(nowMs))
      found.push(
        finding(
          'floating-address-unreachable',
          { address },
          `replica ${ids[0]} holds the floating address ${address}, but the other replicas cannot connect to it, ${effect}`,
          'check that no other machine has the address, and that no firewall drops it; in a cloud, use a load balancer instead',
        ),
      );
    if (this.#holders.isHeld(nowMs)) return found;
    return [
      ...found,
      ids.length === 0
        ? finding(
            'floating-address-unheld',
            { address },
            `no replica holds the floating address ${address}, ${effect}`,
            'see "systemctl status raftmq-keepalived" on the hosts of this broker group',
          )
        : finding(
            'floating-address-duplicated',
            { address, replicas: ids.join(', ') },
            `replicas ${ids.join(', ')} all hold the floating address ${address}, ${effect}`,
            'allow VRRP (IP protocol 112) between their hosts, and check that each keepalived.conf lists all other hosts',
          ),
    ];
  }

  metrics(brokerGroup: string): ProbedMetric[] {
    const { settings, resets } = this.#options;
    return withLabels({ broker_group: brokerGroup }, [
      gauge(
        'raftmq_floating_address_held',
        '1 if this replica holds the floating address, else 0. Absent without the setting floatingAddress.',
        () => (settings.floatingAddress === '' ? [] : [{ labels: {}, value: Number(this.#holds) }]),
      ),
      gauge(
        'raftmq_floating_address_routed',
        '1 if routes name the floating address, as far as this replica knows, else 0. Absent without the setting floatingAddress.',
        () =>
          settings.floatingAddress === '' ? [] : [{ labels: {}, value: Number(this.#isRouted) }],
      ),
      counter(
        'raftmq_floating_address_resets_total',
        'Connections of earlier holders of the floating address that this replica has tried to reset.',
        () => resets().attempts,
      ),
    ]);
  }

  #check(): void {
    const { settings, addresses, clock, logger, resets, draining, isIsolated } = this.#options;
    const { floatingAddress: address, nodeId } = settings;
    const nowMs = clock.monotonicMs();
    this.#options.leaderLink.check();
    const interfaces = Object.values(networkInterfaces()).flatMap((all) => all ?? []);
    this.#ownHosts = new Set(interfaces.map((one) => one.address));
    const holds = this.#ownHosts.has(address);
    if (holds !== this.#holds) {
      this.#holds = holds;
      logger.info({ address }, holds ? 'floating address acquired' : 'floating address released');
      this.#report(resets().connectionsAt(address), nowMs);
      if (holds) this.#resetOthers();
      else resets().closeAt(address);
    } else if (holds && nowMs - this.#comparedAtMs >= REPORT_INTERVAL_MS) {
      this.#comparedAtMs = nowMs;
      const connections = resets().connectionsAt(address);
      const sent = this.#sent;
      // A new connection is the last one.
      const isNew = JSON.stringify(connections.at(-1)) !== JSON.stringify(sent.connections.at(-1));
      if (isNew || draining() !== sent.isLeaving || nowMs - sent.atMs >= NOTE_INTERVAL_MS)
        this.#report(connections, nowMs);
    } else if (this.#missesHolder && nowMs - this.#sent.atMs >= NOTE_INTERVAL_MS)
      this.#report([], nowMs);
    this.#holders.note({ nodeId, holds, isLeaving: draining(), connections: [] }, nowMs);
    if (holds && addresses.peers.length <= 1) this.#holders.reached(nowMs);
    if (isIsolated() || this.isCutOff) {
      // Without the address, this host could no longer send the resets.
      if (holds) resets().closeAt(address);
      // The NameServer on this side must keep sending clients to the holder on the other side.
      if (this.#isRouted) this.#holders.assumeHeld(nowMs);
    }
    const isRouted = this.#holders.isRouted(nowMs);
    if (isRouted === this.#isRouted) return;
    this.#isRouted = isRouted;
    addresses.routeFloating(isRouted);
    this.#options.onRouteChanged();
  }

  #report(connections: readonly TcpConnection[], nowMs: number): void {
    const { settings, peers, draining, clock } = this.#options;
    this.#sent = { atMs: nowMs, isLeaving: draining(), connections };
    const note = {
      nodeId: settings.nodeId,
      address: settings.floatingAddress,
      holds: this.#holds,
      isLeaving: draining(),
      connections: connections.slice(0, CONNECTIONS_MAX),
    };
    void peers.askOthers('NoteHolder', note, NOTE_INTERVAL_MS).then((all) => {
      const isSilent = (id: number): boolean => this.#holders.isSilent(id, clock.monotonicMs());
      this.#missesHolder = all.some(({ response }) =>
        response.holderIds.some((id) => id < settings.nodeId && isSilent(id)),
      );
      if (all.length === 0) this.#observeAlone(connections);
      else if (all.some(({ response }) => response.hasReached))
        this.#holders.reached(clock.monotonicMs());
    });
  }

  /** No other replica can probe the address, as when one of two is down. A client shows that it works. */
  #observeAlone(connections: readonly TcpConnection[]): void {
    const nowMs = this.#options.clock.monotonicMs();
    this.#holders.notProbed(nowMs);
    if (this.#holds && connections.some(({ remoteHost }) => !this.#ownHosts.has(remoteHost)))
      this.#holders.reached(nowMs);
  }

  #resetOthers(): void {
    const { settings, resets, logger } = this.#options;
    const connections = this.#holders.takeConnections(settings.nodeId);
    if (connections.length === 0) return;
    logger.info({ count: connections.length }, 'resetting the connections of the previous holder');
    void resets().resetHalfOpen(settings.floatingAddress, connections);
  }
}

function isValid({ remoteHost, remotePort }: TcpConnection): boolean {
  return isIP(remoteHost) !== 0 && remotePort > 0 && remotePort <= 65_535;
}
