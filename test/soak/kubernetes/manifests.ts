import { parseAllDocuments } from 'yaml';

/* Kubernetes' objects, as far as the chart's pods need them to run. */

type Labels = Readonly<Record<string, string>>;

interface Metadata {
  readonly name: string;
  readonly namespace: string;
}

export interface Probe {
  readonly httpGet: { readonly port: number; readonly path: string };
  readonly periodSeconds: number;
  readonly timeoutSeconds: number;
  readonly failureThreshold: number;
}

interface Container {
  readonly args: readonly string[];
  readonly env?: readonly {
    readonly name: string;
    readonly value?: string;
    readonly valueFrom?: { readonly fieldRef: { readonly fieldPath: string } };
  }[];
  readonly envFrom?: readonly { readonly configMapRef?: { readonly name: string } }[];
  readonly volumeMounts?: readonly { readonly name: string; readonly mountPath: string }[];
  readonly lifecycle?: { readonly preStop: { readonly sleep: { readonly seconds: number } } };
  readonly startupProbe: Probe;
  readonly livenessProbe: Probe;
  readonly readinessProbe: Probe;
}

interface SecretVolume {
  readonly items?: readonly { readonly key: string; readonly path: string }[];
}

interface NetworkPolicy {
  readonly kind: 'NetworkPolicy';
  readonly metadata: Metadata;
  readonly spec: {
    readonly ingress: readonly {
      readonly ports: readonly { readonly port: number }[];
      readonly from?: readonly object[];
    }[];
  };
}

interface ConfigMap {
  readonly kind: 'ConfigMap';
  readonly metadata: Metadata;
  readonly data: Labels;
}

export interface StatefulSet {
  /** Not a field of Kubernetes: the variables that the pods get from ConfigMaps. */
  readonly variables: Labels;
  readonly kind: 'StatefulSet';
  readonly metadata: Metadata;
  readonly spec: {
    readonly serviceName: string;
    readonly replicas: number;
    readonly template: {
      readonly metadata: { readonly labels: Labels };
      readonly spec: {
        readonly terminationGracePeriodSeconds: number;
        readonly containers: readonly [Container];
        readonly volumes?: readonly { readonly name: string; readonly secret?: SecretVolume }[];
      };
    };
  };
}

export interface Service {
  readonly kind: 'Service';
  readonly metadata: Metadata;
  readonly spec: {
    readonly type?: string;
    readonly clusterIP?: 'None';
    readonly publishNotReadyAddresses?: boolean;
    readonly selector: Labels;
    readonly ports: readonly { readonly port: number }[];
  };
}

export interface Manifests {
  readonly sets: readonly StatefulSet[];
  readonly services: readonly Service[];
  readonly policies: readonly NetworkPolicy[];
}

export interface Pod {
  readonly name: string;
  readonly labels: Labels;
  readonly container: Container;
  readonly set: StatefulSet;
}

export function parseManifests(text: string): Manifests {
  const all = parseAllDocuments(text).map((document) => {
    if (document.errors.length > 0) throw document.errors[0]!;
    return document.toJS() as StatefulSet | Service | NetworkPolicy | ConfigMap | null;
  });
  const maps = all.filter((one) => one?.kind === 'ConfigMap');
  const withVariables = (set: StatefulSet): StatefulSet => {
    const name = set.spec.template.spec.containers[0].envFrom?.[0]?.configMapRef?.name;
    return { ...set, variables: maps.find(({ metadata }) => metadata.name === name)?.data ?? {} };
  };
  return {
    sets: all.filter((one) => one?.kind === 'StatefulSet').map(withVariables),
    services: all.filter((one) => one?.kind === 'Service'),
    policies: all.filter((one) => one?.kind === 'NetworkPolicy'),
  };
}

export function podOf(set: StatefulSet, index: number): Pod {
  const { metadata, spec } = set.spec.template;
  const labels = { ...metadata.labels, 'apps.kubernetes.io/pod-index': String(index) };
  return { name: `${set.metadata.name}-${index}`, labels, container: spec.containers[0], set };
}

export function environmentOf({ container, labels, set }: Pod): Record<string, string> {
  const variables = { ...set.variables };
  for (const { name, value, valueFrom } of container.env ?? []) {
    const label = /^metadata\.labels\['(.*)'\]$/.exec(valueFrom?.fieldRef.fieldPath ?? '')?.[1];
    // The pods have no node, and so no zone.
    variables[name] = value ?? labels[label ?? ''] ?? '';
  }
  return variables;
}

export function selects({ spec }: Service, { labels }: Pod): boolean {
  return Object.entries(spec.selector).every(([name, value]) => labels[name] === value);
}
