import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { selects, type Pod, type Service } from './manifests.js';

/** The file is overwritten in place and never shrinks, so a reader never finds it empty. */
const HOSTS_SIZE_BYTES = 16_384;

export interface Endpoint {
  readonly pod: Pod;
  readonly address: string;
  readonly ready: boolean;
}

const shell = (script: string, input = ''): void =>
  void execFileSync('sh', ['-ec', script], { input });

/**
 * Emulates the network plugin, kube-proxy and DNS: a namespace and a new address for each pod,
 * iptables rules for Services, and host names. The calling process needs its own network and mount
 * namespaces, in which the clients of the Services also run.
 */
export class PodNetwork {
  readonly #services: readonly Service[];
  readonly #hostsFile: string;
  #lastHost = 1;

  constructor(services: readonly Service[], folder: string) {
    this.#services = services;
    this.#hostsFile = join(folder, 'hosts');
    writeFileSync(this.#hostsFile, '');
    shell(`mount --bind '${this.#hostsFile}' /etc/hosts
      mount --bind /dev/null /etc/resolv.conf
      mount -t tmpfs none /run
      ip link set lo up
      ip link add name pods address 02:00:00:00:00:01 up type bridge
      ip address add 10.244.0.1/24 dev pods
      ip route add 10.96.0.0/24 dev pods`);
  }

  /** Creates a network namespace with this name, and returns its previously unused address. */
  attach(name: string): string {
    const host = ++this.#lastHost;
    shell(`ip netns add ${name}
      ip link add name pod${host} up master pods type veth peer name eth0 netns ${name}
      ip -n ${name} address add 10.244.0.${host}/24 dev eth0
      ip -n ${name} link set lo up
      ip -n ${name} link set eth0 up`);
    return `10.244.0.${host}`;
  }

  /** Afterwards, packets to the pod's address are dropped; connections are not even refused. */
  detach(name: string): void {
    shell(`ip -n ${name} link delete eth0; ip netns delete ${name}`);
  }

  /** Points names and Services at these pods. Open connections are not affected. */
  publish(endpoints: readonly Endpoint[]): void {
    const hosts = ['127.0.0.1 localhost clients'];
    const rules: string[] = [];
    for (const [i, service] of this.#services.entries()) {
      const { metadata, spec } = service;
      const name = `${metadata.name}.${metadata.namespace}.svc.cluster.local`;
      const chosen = endpoints.filter(
        ({ pod, ready }) =>
          selects(service, pod) && (ready || spec.publishNotReadyAddresses === true),
      );
      if (spec.clusterIP === 'None') {
        for (const { pod, address } of chosen)
          if (pod.set.spec.serviceName === metadata.name)
            hosts.push(`${address} ${pod.name}.${name}`);
        continue;
      }
      const clusterIp = `10.96.0.${i + 1}`;
      hosts.push(`${clusterIp} ${name}`);
      for (const { port } of spec.ports)
        for (const [k, { address }] of chosen.entries())
          rules.push(
            `-A OUTPUT -d ${clusterIp} -p tcp --dport ${port} -m statistic --mode random ` +
              `--probability ${1 / (chosen.length - k)} -j DNAT --to-destination ${address}`,
          );
    }
    writeFileSync(this.#hostsFile, hosts.join('\n').padEnd(HOSTS_SIZE_BYTES, '\n'), { flag: 'r+' });
    shell('iptables-restore', ['*nat', ...rules, 'COMMIT\n'].join('\n'));
  }
}
