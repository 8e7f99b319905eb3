/* The credential of a witness (docs/internals/adr/0112-witness-key.md). */

import { createHmac, timingSafeEqual } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { errorText, MqError } from '@raftmq/base';
import { type ClusterSecret } from './cluster-secret.js';

/** The witness for which a key is valid. */
export interface WitnessName {
  readonly cluster: string;
  readonly brokerGroup: string;
  readonly nodeId: number;
}

const LINE = /^(witness:\S+:)[0-9a-f]{64}$/;

/** The command that writes the key of a witness. */
export function witnessKeyCommand({ cluster, brokerGroup, nodeId }: WitnessName): string {
  return `raftmq init witness --cluster ${cluster} --broker-group ${brokerGroup} --node-id ${nodeId} --cluster-secret-file FILE --out DIRECTORY`;
}

/**
 * Signs the Raft handshakes between one witness and its replicas, in both directions. The replicas
 * derive it from the cluster secret, which it does not reveal.
 */
export class WitnessKey {
  /** `witness:CLUSTER:GROUP:ID:HEX` for each secret. The first signs, and all are accepted. */
  readonly #lines: readonly string[];

  private constructor(lines: readonly string[]) {
    this.#lines = lines;
  }

  /** Computes the key of a witness. During a rotation, it has a line for each secret. */
  static derive(secret: ClusterSecret, name: WitnessName): WitnessKey {
    const prefix = prefixOf(name);
    return new WitnessKey(secret.digests(prefix).map((digest) => prefix + digest));
  }

  /** @throws MqError CONFIG_INVALID unless the file has the key of this witness */
  static read(file: string, name: WitnessName): WitnessKey {
    const wrong = (reason: string): MqError =>
      new MqError(
        'CONFIG_INVALID',
        `setting "witnessKeyFile": ${reason}. Write the file on a broker's machine with "${witnessKeyCommand(name)}"`,
      );
    let lines: readonly string[];
    try {
      lines = readFileSync(resolve(file), 'utf8').trim().split(/\s+/);
    } catch (error) {
      throw new MqError(
        'CONFIG_INVALID',
        `setting "witnessKeyFile": ${errorText(error)}. Correct the path or the working directory, and let this user read the file that "raftmq init witness" wrote`,
      );
    }
    for (const line of lines) {
      const prefix = LINE.exec(line)?.[1];
      if (prefix === undefined) throw wrong(`${file} is not the key of a witness`);
      if (prefix !== prefixOf(name))
        throw wrong(`${file} is for ${prefix.slice(0, -1)}, not ${prefixOf(name).slice(0, -1)}`);
    }
    return new WitnessKey(lines);
  }

  /** The content of a key file. */
  get text(): string {
    return `${this.#lines.join('\n')}\n`;
  }

  /** Returns the HMAC-SHA256 of the text, as base64url. */
  sign(signedText: string): string {
    return hmac(this.#lines[0]!, signedText).toString('base64url');
  }

  /** Whether any line of the key made this signature. */
  hasSigned(signature: string, signedText: string): boolean {
    const given = Buffer.from(signature, 'base64url');
    return this.#lines.some((line) => {
      const expected = hmac(line, signedText);
      return given.length === expected.length && timingSafeEqual(given, expected);
    });
  }
}

function prefixOf({ cluster, brokerGroup, nodeId }: WitnessName): string {
  return `witness:${cluster}:${brokerGroup}:${nodeId}:`;
}

function hmac(key: string, text: string): Buffer {
  return createHmac('sha256', key).update(text).digest();
}
