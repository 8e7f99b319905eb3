import { BROKER_KEYS, TRACE_TOPIC } from '@raftmq/protocol';
import { type BrokerSettings } from './settings.js';

/** The settings that have a RocketMQ equivalent, under RocketMQ's names and in its units. */
export function rocketMqSettings(settings: BrokerSettings): Record<string, string> {
  const isEnforced = String(settings.accessControl === 'enforce');
  const shown: Record<string, string> = {
    brokerPermission: '6',
    enablePropertyFilter: 'true',
    traceTopicEnable: 'true',
    msgTraceTopicName: TRACE_TOPIC,
    authenticationEnabled: isEnforced,
    authorizationEnabled: isEnforced,
  };
  const named = new Set<string>();
  for (const [key, rule] of BROKER_KEYS) {
    // TLS keys are system properties in RocketMQ, and would reveal the paths of private keys.
    if (rule.kind !== 'setting' || key.startsWith('tls.') || named.has(rule.setting)) continue;
    named.add(rule.setting);
    const value = settings[rule.setting as keyof BrokerSettings];
    shown[key] =
      rule.scale === undefined
        ? [value].flat().join(';')
        : String(Math.round(Number(value) / rule.scale));
  }
  return shown;
}
