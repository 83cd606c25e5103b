/** Commits in the consumer groups that adapters share, on a store that the test controls. */

import { once } from 'node:events'
import { expect, test } from 'vitest'
import { Calls } from '../../src/adapter/shared/calls.ts'
import { OpenFeeds } from '../../src/adapter/shared/feeds.ts'
import type { StoredText, TextStore } from '../../src/adapter/shared/group/record.ts'
import type { GroupState } from '../../src/adapter/shared/group/state.ts'
import { subscribe } from '../../src/adapter/shared/group/subscription.ts'
import type { RecordBatch } from '../../src/contract/contract.ts'
import { until } from '../process/os-process.ts'

class Store implements TextStore {
  #stored: StoredText = { text: '', revision: 0 }
  isAway = false
  hasWaitingCall = false

  async read(): Promise<StoredText> {
    return this.#stored
  }

  async replace({ revision }: StoredText, text: string): Promise<StoredText | undefined> {
    this.hasWaitingCall = this.isAway
    await until(() => !this.isAway)
    if (revision !== this.#stored.revision) return undefined
    this.#stored = { text, revision: Number(revision) + 1 }
    return this.#stored
  }

  /** Stores that another member has committed the first record, and still has the partition or has left. */
  takeOver(owner: 'other' | ''): void {
    const state: GroupState = JSON.parse(this.#stored.text)
    const taken = { ...state, members: owner === '' ? {} : { other: 1 }, partitions: [{ owner, next: 1 }] }
    this.#stored = { text: JSON.stringify(taken), revision: Number(this.#stored.revision) + 1 }
  }
}

/** Joins a group whose partition yields one record each time that the member gains it. */
function join(store: Store): AsyncIterator<RecordBatch> {
  async function* read(): AsyncGenerator<RecordBatch> {
    const record = { topic: 't', partition: 0, offset: 0n, time: 0, key: '', headers: {}, payload: new Uint8Array() }
    const lost = new AbortController().signal
    yield { topic: 't', partition: 0, records: [record], lag: { records: 0, ms: 0 }, lost, commit: async () => {} }
  }
  const parts = { topic: 't', calls: new Calls(), feeds: new OpenFeeds(), storeOf: () => store, read }
  return subscribe({ ...parts, starts: async () => [0] }, { group: 'g', batch: 1 })[Symbol.asyncIterator]()
}

test.concurrent('a batch cannot be committed after its partition has moved away and back', async () => {
  const store = new Store()
  const loop = join(store)
  const { value: batch } = await loop.next()
  store.takeOver('other')
  await once(batch.lost, 'abort')
  store.takeOver('')
  await loop.next()
  await expect(batch.commit({})).rejects.toMatchObject({ code: 'FENCED' })
  await loop.return?.()
})

test.concurrent('a commit that waits during an outage fails if its partition moves away and back', async () => {
  const store = new Store()
  const loop = join(store)
  const { value: batch } = await loop.next()
  store.isAway = true
  await until(() => store.hasWaitingCall)
  const commit = batch.commit({ timeout: Number.POSITIVE_INFINITY })
  await once(batch.lost, 'abort')
  store.takeOver('')
  store.isAway = false
  await expect(commit).rejects.toMatchObject({ code: 'FENCED' })
  await loop.return?.()
})

test.concurrent('a commit that waits while its member leaves still counts', async () => {
  const store = new Store()
  const loop = join(store)
  const { value: batch } = await loop.next()
  await Promise.all([batch.commit({}), loop.return?.()])
  expect(JSON.parse((await store.read()).text).partitions).toEqual([{ owner: '', next: 1 }])
})
