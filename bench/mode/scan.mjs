/** Compares a scan of a range-sharded map with etcd's fastest paging over the same keys, in turns. */

import { client, installClients, PACKAGE, VALUE_BYTES } from '../harness/built.mjs'
import { repeat } from '../harness/inbox.mjs'
import { eventually } from '../harness/site.mjs'
import * as etcd from '../system/etcd.mjs'
import { serve } from '../system/troupe.mjs'

/** The most operations that etcd accepts in one transaction. */
const ETCD_BATCH = 128
/** The numbers of keys in a page with which etcd is tried. It counts all further keys for each page, so few are slow. */
const ETCD_PAGES = [50_000, 100_000]
const SHARDS = 4
const ROUNDS = 3
const TIMEOUT_MS = 60_000

/**
 * @param {import('../harness/site.mjs').Site} site
 * @param {{ keys: number, json: boolean }} options
 */
export async function printScan(site, { keys, json }) {
  const missing = etcd.missing()
  if (missing !== undefined) throw new Error(missing)
  installClients()
  const [own, other] = [await filledTroupe(site, keys), await filledEtcd(site, keys)]
  const scans = [
    { system: 'troupe', scan: own.scan },
    ...ETCD_PAGES.map((page) => ({ system: `etcd, pages of ${page}`, scan: () => other.scan(page) })),
  ]
  /** @type {number[][]} */
  const rates = scans.map(() => [])
  for (let round = 0; round < ROUNDS; round++) {
    for (const [at, { system, scan }] of scans.entries()) {
      const begun = performance.now()
      const found = await scan()
      if (found !== keys) throw new Error(`the scan of ${system} has found ${found} of ${keys} keys`)
      console.error(`${system}: ${Math.round(performance.now() - begun)} ms`)
      rates[at]?.push(Math.round((1000 * keys) / (performance.now() - begun)))
    }
  }
  await Promise.all([own.close(), other.close()])
  const medians = rates.map((all) => all.toSorted((a, b) => a - b)[ROUNDS >> 1] ?? 0)
  const rows = scans.map(({ system }, at) => ({ system, 'keys/s': medians[at] }))
  const ratio = Number(((medians[0] ?? 0) / Math.max(...medians.slice(1))).toFixed(2))
  if (json) console.log(JSON.stringify({ rows, ratio }))
  else {
    console.table(rows)
    console.log(`Troupe scans ${ratio} times as fast as etcd with its best size of pages.`)
  }
}

/**
 * @param {import('../harness/site.mjs').Site} site
 * @param {number} keys
 */
async function filledTroupe(site, keys) {
  const addresses = await serve(site, undefined)
  /** @type {typeof import('../../src/entry/index.ts')} */
  const { defineMap, open } = await import(new URL('index.js', PACKAGE).href)
  const troupe = await eventually(() => open({ connect: addresses }), TIMEOUT_MS)
  const definition = defineMap('scanned', { sharding: 'range' })
  const map = troupe.map(definition)
  const value = new Uint8Array(VALUE_BYTES)
  await eventually(() => map.set(keyOf(0), value), TIMEOUT_MS)
  for (let shard = 1; shard < SHARDS; shard++)
    await troupe.cluster.split(definition, keyOf(Math.floor((shard * keys) / SHARDS)))
  let next = 0
  await repeat(keys, () => map.set(keyOf(next++), value))
  const scan = async () => {
    let found = 0
    for await (const _ of map.scan()) found++
    return found
  }
  return { scan, close: () => troupe.close() }
}

/**
 * @param {import('../harness/site.mjs').Site} site
 * @param {number} keys
 */
async function filledEtcd(site, keys) {
  const { Etcd3 } = await client('etcd3')
  const store = new Etcd3({ hosts: await etcd.serve(site), grpcOptions: { 'grpc.max_receive_message_length': -1 } })
  const value = Buffer.alloc(VALUE_BYTES)
  await eventually(() => store.put('ready').value('1'), TIMEOUT_MS)
  let next = 0
  const putBatch = () => {
    const success = []
    for (; success.length < ETCD_BATCH && next < keys; next++)
      success.push({ request_put: { key: Buffer.from(keyOf(next)), value } })
    return store.kv.txn({ success })
  }
  await repeat(Math.ceil(keys / ETCD_BATCH), putBatch, 16)
  const scan = async (/** @type {number} */ limit) => {
    let found = 0
    for (let key = Buffer.from(keyOf(0)); ;) {
      const { kvs, more } = await store.kv.range({ key, range_end: Buffer.from('key.'), limit })
      found += kvs.length
      if (!more) return found
      key = Buffer.concat([kvs.at(-1).key, Buffer.of(0)])
    }
  }
  return { scan, close: () => store.close() }
}

/** @param {number} at */
function keyOf(at) {
  return `key-${String(at).padStart(10, '0')}`
}
