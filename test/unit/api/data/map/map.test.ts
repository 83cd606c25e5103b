import { describe, expect, test } from 'vitest'
import { z } from 'zod'
import { crdt } from '../../../../../src/api/data/crdt/catalogue.ts'
import { defineMap } from '../../../../../src/api/data/map/map.ts'

describe('defineMap', () => {
  test('defineMap returns the given name and schema, with strong consistency by default', () => {
    const schema = z.object({ name: z.string() })
    expect(defineMap('users', { schema })).toEqual({
      kind: 'map',
      name: 'users',
      consistency: 'strong',
      onPartition: 'refuse',
      schema,
    })
  })

  test('the name of a map has 1 to 128 allowed characters', () => {
    for (const name of ['a', 'A.z_0:9/x-y', 'n'.repeat(128)]) expect(defineMap(name).name).toBe(name)
    for (const name of ['', 'n'.repeat(129), 'with space', 'ümlaut', 'a\n', undefined as unknown as string]) {
      expect(() => defineMap(name)).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT' }))
    }
  })

  test('the errors of `defineMap` name an unknown option, an unknown consistency and a malformed schema', () => {
    expect(() => defineMap('users', { shema: 1 } as object)).toThrow("did you mean 'schema'?")
    expect(() => defineMap('users', { consistency: 'eventually' as 'strong' })).toThrow(
      "`consistency` must be 'strong' or 'eventual', got 'eventually'",
    )
    expect(() => defineMap('users', { onPartition: 'accept' as 'refuse' })).toThrow(
      "`onPartition` must be 'refuse' or 'read-stale', got 'accept'",
    )
    expect(() => defineMap('users', { schema: {} as typeof z.string.prototype })).toThrow('must be a Standard Schema')
  })

  test('defineMap refuses options that do not fit together', () => {
    const wrong = { consistency: 'eventual', merge: 'newest' } as never
    expect(() => defineMap('users', wrong)).toThrow("`merge` must be 'last-writer-wins', 'keep-both', a function")
    expect(() => defineMap('users', { merge: 'keep-both' } as never)).toThrow("`merge` needs `consistency: 'eventual'`")
    const placed = { consistency: 'eventual', merge: 'keep-both', placement: 'one' } as never
    expect(() => defineMap('users', placed)).toThrow("`placement` needs `consistency: 'strong'`")
    const partitioned = { consistency: 'eventual', merge: 'keep-both', onPartition: 'refuse' } as never
    expect(() => defineMap('users', partitioned)).toThrow("`onPartition` needs `consistency: 'strong'`")
    const register = { consensus: 'paxos', onPartition: 'read-stale' } as never
    expect(() => defineMap('users', register)).toThrow("`onPartition` cannot be combined with `consensus: 'paxos'`")
    const checked = { consistency: 'eventual', merge: crdt.counter(), schema: z.number() } as never
    expect(() => defineMap('users', checked)).toThrow('`schema` cannot be combined with a type made by `crdt`')
  })
})
