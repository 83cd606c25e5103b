import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import ts from 'typescript'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { readSequencer } from '../../src/api/data/lock/lock.ts'
import { defineMap } from '../../src/api/data/map/map.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { open } from '../../src/platform/open.ts'
import { ObjectStore } from './object-store.ts'
import { endAll, OsProcess, root } from './os-process.ts'
import { Postgres } from './postgres.ts'

const accounts = defineMap<string>('accounts')

const MANUAL = ['docs/guide/data/fencing.md', 'docs/reference/data/fencing.md']
  .map((page) => readFileSync(join(root, page), 'utf8'))
  .join('\n')

/** The SQL statements of the guide, in order: the test runs exactly what people copy. */
const [column, update, insert, table, lockRow] = [...MANUAL.matchAll(/```sql\n(.*?)```/gs)].map(([, sql = '']) =>
  sql.trim(),
)

const [putFenced = ''] = [...MANUAL.matchAll(/```ts\n(.*?)```/gs)]
  .map(([, code = '']) => code)
  .filter((code) => code.includes('function putFenced'))

/**
 * A process that takes the lock and waits for a file. When the file exists, it writes, whether or not it still holds
 * the lock.
 */
const HOLDER = `
  const { open, defineMap } = await import(process.env.ENTRY)
  const { existsSync } = await import('node:fs')
  const { execFileSync } = await import('node:child_process')
  const client = await open({ connect: [process.env.ADDRESS] })
  // The lease is short, so a busy machine can lose it at any moment. The test needs a lock that was valid once.
  let lock
  for (let left = 20; lock === undefined || !(await client.verify(lock.sequencer)); left--) {
    if (left === 0) throw new Error('verify has accepted none of 20 new locks')
    lock = await client.lock('billing', { ttl: 1000 })
  }
  const go = async () => {
    console.log('holds ' + lock.sequencer)
    while (!existsSync(process.env.GO)) await new Promise((resolve) => setTimeout(resolve, 10))
  }
  if (process.env.PAUSE === 'between') {
    const { fetch } = globalThis
    globalThis.fetch = async (...words) => {
      const answer = await fetch(...words)
      globalThis.fetch = fetch
      await go()
      return answer
    }
  } else await go()
  if (process.env.STORE) {
    const { putFenced } = await import(process.env.RECIPE)
    const put = putFenced(process.env.STORE, 'late', lock.token)
    console.log('store: ' + await put.then(() => 'written', (error) => error.message))
  }
  console.log('was lost: ' + lock.signal.aborted)
  const set = client.map(defineMap('accounts')).set('ann', 'late', { fence: lock })
  console.log('map: ' + await set.then(() => 'written', (error) => error.code))
  if (process.env.PSQL) {
    const [command, ...words] = JSON.parse(process.env.PSQL)
    const sql = process.env.SQL.replaceAll('$1', lock.token)
    console.log('rows: ' + execFileSync(command, [...words, '-c', sql], { encoding: 'utf8' }).trim())
  }
  await client.close()
  console.log('ended')
`

describe('a lock holder that was suspended for longer than its lease', () => {
  let troupe: Troupe
  let address = ''
  let pauses = 0
  const directory = mkdtempSync(join(tmpdir(), 'troupe-fencing-'))
  beforeAll(async () => {
    troupe = await open({ listen: '127.0.0.1:0' })
    address = (await troupe.cluster.status()).members[0]?.address ?? ''
  })
  afterAll(async () => {
    await endAll()
    await troupe.close()
    rmSync(directory, { recursive: true })
  })

  /** Suspends the holder, calls `next` for the next holder's writes, then lets the first one continue to its end. */
  async function overtake(
    environment: Readonly<Record<string, string>>,
    next: (token: bigint) => Promise<void>,
  ): Promise<string> {
    const go = join(directory, `go-${++pauses}`)
    const ENTRY = new URL('../../bundle/index.js', import.meta.url).href
    const more = { ENTRY, ADDRESS: address, GO: go, ...environment }
    const holder = new OsProcess(process.execPath, ['--input-type=module', '--eval', HOLDER], more)
    await holder.says('holds ')
    const stale = /holds (\S+)/.exec(holder.stdout)?.[1] ?? ''
    holder.kill('SIGSTOP')
    await using lock = await troupe.lock('billing')
    expect(lock.token).toBeGreaterThan(readSequencer(stale).token)
    await troupe.map(accounts).set('ann', 'next', { fence: lock })
    await next(lock.token)
    expect([await troupe.verify(stale), await troupe.verify(lock.sequencer)]).toEqual([false, true])
    writeFileSync(go, '')
    holder.kill('SIGCONT')
    await holder.says('ended')
    expect((await troupe.map(accounts).get('ann'))?.value).toBe('next')
    return holder.stdout
  }

  test('a lock holder that was suspended learns that its lock is lost, and its write to a map is FENCED', async () => {
    const said = await overtake({}, async () => {})
    expect(said).toContain('was lost: true')
    expect(said).toContain('map: FENCED')
  })

  test.each(['before', 'between'])(
    "the guide's function for S3 refuses the write of a lock holder that was suspended %s reading and writing",
    async (pause) => {
      const recipe = join(directory, 'recipe.mjs')
      const { outputText } = ts.transpileModule(putFenced, { compilerOptions: { module: ts.ModuleKind.ESNext } })
      writeFileSync(recipe, outputText)
      const store = await ObjectStore.start()
      const url = `${store.url}/invoice-7`
      const put: (url: string, value: unknown, token: bigint) => Promise<void> = (await import(recipe)).putFenced
      try {
        // Write the same value as the next holder does: then only the token tells that the object has changed.
        await put(url, 'next', 0n)
        const said = await overtake({ STORE: url, RECIPE: recipe, PAUSE: pause }, (token) => put(url, 'next', token))
        expect(said).toContain('store: somebody else holds the lock')
        expect(await (await fetch(url)).json()).toMatchObject({ value: 'next' })
        const raced = await Promise.allSettled(
          [9n, 8n, 7n].map((token) => put(`${store.url}/new`, String(token), token)),
        )
        expect(raced[0]).toMatchObject({ status: 'fulfilled' })
        expect(await (await fetch(`${store.url}/new`)).json()).toEqual({ fence: '9', value: '9' })
      } finally {
        await store.end()
      }
    },
  )

  const isHere = Postgres.programs() !== undefined
  // CI must have Postgres; other machines may skip this test.
  test.skipIf(!isHere && process.env.CI === undefined)(
    'in Postgres, the SQL statements of the fencing guide refuse a lock holder that was suspended',
    async () => {
      const postgres = await Postgres.start()
      try {
        await postgres.run(`CREATE TABLE invoices (id int PRIMARY KEY, state text NOT NULL); ${column}; ${table}`)
        await postgres.run(`INSERT INTO invoices VALUES (1, 'new'), (2, 'new'), (4, 'new')`)
        const places = [
          [update, 1],
          [insert, 2],
          [insert, 3],
          [lockRow, 4],
        ] as const
        const rows = (state: string) =>
          places
            .map(([sql = '', id]) =>
              sql.replaceAll('$2', `${id}`).replace('sent', state).replace(/;$/, ' RETURNING id;'),
            )
            .join('\n')
        const environment = { PSQL: JSON.stringify(postgres.psql), SQL: rows('late') }
        const said = await overtake(environment, async (token) => {
          expect(await postgres.run(rows('next').replaceAll('$1', `${token}`))).toBe('1\n2\n3\n4')
        })
        expect(said).toMatch(/rows: *\nended/)
        expect(await postgres.run('SELECT state FROM invoices ORDER BY id')).toBe('next\nnext\nnext\nnext')
      } finally {
        await postgres.end()
      }
    },
  )
})
