import { parseAllDocuments } from 'yaml';

/* The fields of Kubernetes objects that the chart's tests read. */

type Labels = Readonly<Record<string, string>>;

/** A label selector whose expressions all have the operator `In`. */
export interface Selector {
  readonly matchLabels: Labels;
  readonly matchExpressions?: readonly { readonly key: string; readonly values: string[] }[];
}

interface Metadata {
  readonly name: string;
}

interface Container {
  readonly args: readonly string[];
  readonly env?: readonly {
    readonly name: string;
    readonly value?: string;
    readonly valueFrom?: { readonly fieldRef: { readonly fieldPath: string } };
  }[];
  readonly envFrom?: readonly { readonly configMapRef?: { readonly name: string } }[];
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

interface StatefulSet {
  /** Not a field of Kubernetes: the variables that the pods get from ConfigMaps. */
  readonly variables: Labels;
  readonly kind: 'StatefulSet';
  readonly metadata: Metadata;
  readonly spec: {
    readonly replicas: number;
    readonly template: {
      readonly metadata: { readonly labels: Labels };
      readonly spec: { readonly containers: readonly [Container] };
    };
  };
}

interface Service {
  readonly kind: 'Service';
  readonly metadata: Metadata;
  readonly spec: { readonly type?: string };
}

interface Manifests {
  readonly sets: readonly StatefulSet[];
  readonly services: readonly Service[];
  readonly policies: readonly NetworkPolicy[];
}

interface Pod {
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
  return { labels, container: spec.containers[0], set };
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
