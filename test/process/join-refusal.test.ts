import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { defineMap } from '../../src/api/data/map/map.ts'
import { ProcessCluster } from './cluster.ts'
import { freePorts, main, OsProcess, until } from './os-process.ts'

const SECRET = 'a secret of this cluster, 32 bytes and more'
const OTHER_SECRET = 'another secret, that is of the same length'

let cluster: ProcessCluster
beforeAll(async () => {
  cluster = await ProcessCluster.start({ environmentOf: () => ({ TROUPE_SECRET: SECRET }), client: { secret: SECRET } })
})
afterAll(() => cluster.close())

/** The members and the places of all replicas, as each node sees them. */
function membership(): Promise<unknown[]> {
  return Promise.all(
    cluster.names.map(async (name) => {
      await using client = await cluster.client([cluster.addressOf(name)])
      const { members, groups } = await client.cluster.status()
      return [members.map(({ node, address }) => `${node} ${address}`), groups.map(({ replicas }) => replicas)]
    }),
  )
}

test.concurrent.for([
  [
    'the wrong secret',
    { TROUPE_SECRET: OTHER_SECRET },
    /UNAUTHENTICATED.*give all nodes and clients .* the same `secret`/,
  ],
  ['the name of another cluster', { TROUPE_CLUSTER: 'other' }, /WRONG_CLUSTER.*check `cluster`, `join` and `connect`/],
  [
    'the name of the member that it asks',
    { TROUPE_NODE: 'n1' },
    /INVALID_ARGUMENT.*give each node its own `node` name/,
  ],
  ['the name of another member', { TROUPE_NODE: 'n2' }, /DIRECTORY_IN_USE.*its own data directory and node name/],
] as const)(
  'a node with %s cannot join: it logs a code and the remedy, and the members stay the same',
  async ([, wrong, refusal]) => {
    const before = await membership()
    const [port] = await freePorts(1)
    const place = ['--listen', `127.0.0.1:${port}`, '--data-dir', join(cluster.directory, `stranger-${port}`)]
    const stranger = new OsProcess(process.execPath, [main, 'start', ...place, '--join', cluster.addressOf('n1')], {
      TROUPE_SECRET: SECRET,
      TROUPE_CLUSTER: 'test',
      TROUPE_NODE: `new-${port}`,
      ...wrong,
    })
    await until(() => /\[[A-Z_]+\]|troupe: /.test(stranger.stderr))
    expect(stranger.stderr).toMatch(refusal)
    const client = await cluster.client()
    await client.map(defineMap('after')).set(String(port), 'written')
    expect(await membership()).toEqual(before)
    const { stdout, stderr } = await stranger.end()
    for (const secret of [SECRET, OTHER_SECRET]) expect(stdout + stderr).not.toContain(secret)
  },
)
