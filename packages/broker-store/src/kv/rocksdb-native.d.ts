/** The subset of `rocksdb-native` that rocksdb-engine.ts uses (ADR 0002). */
declare module 'rocksdb-native' {
  export interface RocksDb {
    ready(): Promise<void>;
    get(key: Buffer): Promise<Buffer | null>;
    write(options?: { readonly capacity: number }): RocksWriteBatch;
    iterator(
      range: { readonly gte: Buffer; readonly lt?: Buffer },
      options?: { readonly capacity: number; readonly limit?: number },
    ): RocksIterator;
    /** A session that sees the pairs as of this call; it has to be closed. */
    snapshot(): RocksDb;
    flush(): Promise<void>;
    close(): Promise<void>;
  }

  export interface RocksPair {
    readonly key: Buffer;
    readonly value: Buffer;
  }

  /** A readable stream. It emits `close` last, also after an error. */
  export interface RocksIterator extends AsyncIterable<RocksPair> {
    on(event: 'data', listener: (pair: RocksPair) => void): this;
    on(event: 'error', listener: (error: Error) => void): this;
    on(event: 'close', listener: () => void): this;
  }

  export interface RocksWriteBatch {
    tryPut(key: Buffer, value: Buffer): void;
    tryDelete(key: Buffer): void;
    flush(): Promise<void>;
    destroy(): void;
  }

  const RocksDB: new (path: string, options: object) => RocksDb;
  export default RocksDB;
}
