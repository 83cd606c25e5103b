/** Records the bytes of a simulated cluster, as samples for the fuzzers. */

import assert from 'node:assert/strict'
import { lazy } from '../../src/base/lazy.ts'
import { pick } from '../../src/base/random.ts'
import { Shard } from '../../src/native/engine/machine/shard/shard.ts'
import { SimulatedNetwork } from '../../src/testing/simulation/world/network.ts'
import { IS_CAMPAIGN, optionOf } from '../campaign.ts'
import { simulateWorkload, WORKLOADS } from '../workload/runner/simulate-workload.ts'
import { randomFor } from './fuzzer.ts'

interface Recording {
  readonly frames: readonly Uint8Array[]
  /** The log entries of each replica of a shard. */
  readonly logs: readonly (readonly Uint8Array[])[]
  readonly queries: readonly Uint8Array[]
}

/** A round of the campaign adds a second workload, which its seed chooses. */
export const recording: () => Promise<Recording> = lazy(async () => {
  const [frames, queries, logs] = [[] as Uint8Array[], [] as Uint8Array[], new Map<object, Uint8Array[]>()]
  const stops = [
    listen(SimulatedNetwork.prototype, 'send', (_, bytes) => frames.push(bytes)),
    listen(Shard.prototype, 'query', (_, bytes) => queries.push(bytes)),
    listen(Shard.prototype, 'apply', (shard, bytes) => logs.get(shard)?.push(bytes) ?? logs.set(shard, [bytes])),
  ]
  const others = WORKLOADS.filter((name) => name !== 'emptied' && name !== 'workflows')
  const workloads = IS_CAMPAIGN ? (['mixed', pick(randomFor('workload'), others)] as const) : (['mixed'] as const)
  try {
    for (const workload of workloads) {
      const seed = Number(optionOf('seed') ?? 1)
      const { failure } = await simulateWorkload({ workload, seed, nodes: 3, shards: 1, faults: [], duration: '5s' })
      assert.equal(failure, undefined)
    }
  } finally {
    for (const stop of stops) stop()
  }
  return { frames, queries, logs: [...logs.values()] }
})

/** Reports a copy of the bytes that each call of a method gets, until the returned function is called. */
function listen(prototype: object, name: string, hear: (self: object, bytes: Uint8Array) => void): () => void {
  const method = Reflect.get(prototype, name)
  Reflect.set(prototype, name, function (this: object, ...given: unknown[]): unknown {
    hear(this, new Uint8Array(given.find((each) => each instanceof Uint8Array) ?? []))
    return method.apply(this, given)
  })
  return () => Reflect.set(prototype, name, method)
}

/** Keeps a few short inputs of each kind, so that heartbeats do not crowd out the rare ones. */
export function varied(inputs: readonly Uint8Array[], kindBytes = 1): readonly Uint8Array[] {
  const counts = new Map<string, number>()
  return inputs.filter((input) => {
    const kind = `${input.subarray(0, kindBytes).join()} ${Math.floor(Math.log2(input.length))}`
    counts.set(kind, (counts.get(kind) ?? 0) + 1)
    return input.length < 4096 && (counts.get(kind) ?? 0) <= 3
  })
}
