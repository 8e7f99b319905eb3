import { choice, flag, list, MqError, subject, text, type SettingsOf } from '@raftmq/base';

/** The TLS settings that brokers and NameServers share (docs/operate/tls.md). */
export const tlsSettings = subject('TLS', {
  tlsMode: choice({
    default: 'permissive',
    of: ['disabled', 'permissive', 'enforcing'],
    doc: 'What all ports accept: disabled = plaintext only, permissive = TLS and plaintext, enforcing = TLS only. With enforcing, brokers also need a node certificate.',
  }),
  tlsMetricsMode: choice({
    default: 'same',
    of: ['same', 'disabled', 'permissive', 'enforcing'],
    doc: 'Overrides tlsMode for /metrics. /livez and /readyz always accept plaintext.',
  }),
  tlsCertFile: text({
    default: '',
    doc: 'PEM certificate of this node, followed by its intermediate certificates. All TLS files are reloaded within 10 s of a change. Empty = a self-signed certificate.',
  }),
  tlsKeyFile: text({ default: '', doc: 'PEM private key that belongs to tlsCertFile.' }),
  tlsClusterCaFile: text({
    default: '',
    doc: 'PEM certificates of the CAs that issue the certificates of brokers and NameServers. Required for mutual TLS between them.',
  }),
  tlsClusterNames: list({
    default: [],
    doc: 'Subject alternative names that only the certificates of brokers and NameServers have. A node certificate must have one of them. A leading "*." matches one label.',
  }),
  tlsOutgoing: flag({
    default: false,
    doc: 'Connect to other brokers and to NameServers with mutual TLS. Always on with tlsMode=enforcing. NameServers open no connections.',
  }),
  tlsClientAuth: choice({
    default: 'none',
    of: ['none', 'optional', 'required'],
    doc: 'Certificates of TLS clients: none = ignored, optional = verified if presented, required = every TLS client needs one.',
  }),
  tlsClientCaFile: text({
    default: '',
    doc: 'PEM certificates of the CAs that issue client certificates. Required unless tlsClientAuth is none.',
  }),
});

export type TlsSettings = SettingsOf<typeof tlsSettings>;

/**
 * Checks constraints between the TLS settings.
 *
 * @param isInCluster the node has connections to or from other brokers or NameServers
 * @throws MqError CONFIG_INVALID naming the conflicting settings
 */
export function checkTlsSettings(settings: TlsSettings, isInCluster: boolean): void {
  const problem = problemOf(settings, isInCluster);
  if (problem !== null) throw new MqError('CONFIG_INVALID', problem);
}

function problemOf(settings: TlsSettings, isInCluster: boolean): string | null {
  const { tlsMode, tlsCertFile, tlsOutgoing, tlsClientAuth } = settings;
  const isMutual = settings.tlsClusterCaFile !== '';
  if ((tlsCertFile === '') !== (settings.tlsKeyFile === ''))
    return 'settings "tlsCertFile" and "tlsKeyFile" must be given together';
  if (isMutual !== settings.tlsClusterNames.length > 0)
    return 'settings "tlsClusterCaFile" and "tlsClusterNames" must be given together: the names distinguish the certificates of brokers and NameServers from other certificates of the same CA';
  if (isMutual && tlsCertFile === '')
    return 'setting "tlsClusterCaFile" needs "tlsCertFile" and "tlsKeyFile": other nodes cannot verify a self-signed certificate';
  if (!isMutual && (tlsOutgoing || (tlsMode === 'enforcing' && isInCluster)))
    return `setting ${tlsOutgoing ? '"tlsOutgoing"' : '"tlsMode" is enforcing, which in a cluster'} needs "tlsClusterCaFile" and "tlsClusterNames", so that brokers and NameServers can verify each other`;
  if ((tlsClientAuth === 'none') !== (settings.tlsClientCaFile === ''))
    return 'settings "tlsClientAuth" (optional or required) and "tlsClientCaFile" must be given together';
  if (tlsMode === 'disabled' && (tlsOutgoing || tlsClientAuth !== 'none'))
    return `setting "${tlsOutgoing ? 'tlsOutgoing' : 'tlsClientAuth'}" needs "tlsMode" permissive or enforcing, but it is disabled`;
  return null;
}
