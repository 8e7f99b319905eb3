import { resolve } from 'node:path';

/** The path of the `raftmq` launcher. It resolves equally from src/, dist/ and bundle/. */
export const LAUNCHER = resolve(__dirname, '../bin/raftmq.js');
