// SPDX-License-Identifier: Apache-2.0
import type { Database, Resource } from './index.js';

/** A node that runs for one test. */
export interface TemporaryDatabase extends Resource {
  /** The URL of its keyspace, which starts empty. */
  readonly url: string;
  readonly db: Database;
  /** Closes `db`, stops the node and deletes its data. The end of the process does that too. */
  close(): Promise<void>;
}

/** Starts a node: $LIGHTCONED, or else `lightconed` from the PATH. Given the context of a `node:test` test, it closes after that test. */
export function temporaryDatabase(test?: { after(hook: () => Promise<void>): void }): Promise<TemporaryDatabase>;
