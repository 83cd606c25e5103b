import { expect, test, vi } from 'vitest'
import type { NamedQueueStats } from '../../../../../src/contract/contract.ts'
import { Overview } from '../../../../../src/tool/server/service/overview.ts'
import { openRemoteWorld } from '../../../api/actor/remote-world.ts'
import { VirtualTime } from '../../../native/client/world.ts'
import { TestApi } from '../api.ts'
import { openApiWorld } from '../cluster-api.ts'

test('the first page of the console shows within 5 s that two of three nodes are lost, and that shards lack a quorum', async () => {
  const { cluster, open, settled } = await openRemoteWorld(['n1', 'n2', 'n3'])
  const overview = new Overview(open('n1').troupe, cluster.queue)
  const problems = async (): Promise<readonly string[]> =>
    (await settled(overview.describe({}))).problems.map(({ message }) => message)
  while ((await problems()).length > 0) await cluster.run(100)
  for (const node of ['n2', 'n3']) cluster.crash(node)
  const lostAt = cluster.queue.now()
  while (!(await problems()).some((message) => message.startsWith('NO_QUORUM shard'))) await cluster.run(100)
  expect(cluster.queue.now() - lostAt).toBeLessThan(5_000)
})

test('a monitor that asks for `/status` only now and then gets the present problems with each answer', async () => {
  const time = new VirtualTime()
  const api = await time.until(TestApi.open(time))
  const queue = { waiting: 1, delayed: 0, leased: 0, dead: 0, isPaused: false, oldestWaitingMs: 60_000, consumers: [] }
  const queueStats = vi.spyOn(api.troupe.cluster, 'queueStats')
  const codes = async (queues: readonly NamedQueueStats[]): Promise<readonly string[]> => {
    queueStats.mockImplementation(() => new Promise((resolve) => time.at(time.now() + 50, () => resolve(queues))))
    await time.advance(15_000)
    return (await time.until(api.get('GET /status'))).problems.map(({ code }) => code)
  }
  expect(await codes([{ name: 'mails', ...queue }])).toEqual(['NO_CONSUMER'])
  expect(await codes([])).toEqual([])
  await time.until(api.close())
})

test('a chart names the nodes whose numbers are missing in its sums', async () => {
  const { cluster, serve, settled } = await openApiWorld(['n1', 'n2', 'n3'])
  const [api] = [await serve('n1'), await serve('n2')]
  await cluster.run(100)
  expect(await settled(api.get('GET /api/series', '?names=troupe_log_bytes_total'))).toMatchObject({ silent: ['n3'] })
})
