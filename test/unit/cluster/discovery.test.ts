import { expect, onTestFinished, test, vi } from 'vitest'
import type { Network } from '../../../src/host/port.ts'
import { NameWatch } from '../../../src/platform/network/name-watch.ts'
import { TestCluster } from './cluster.ts'

const NAMES = ['n1', 'n2', 'n3']

test('three founders that start at once behind one name, and at first find only themselves, form exactly one cluster', async () => {
  let published: readonly string[] = []
  const dialled = new Map<string, readonly string[]>()
  const network = (node: string, simulated: Network): Network => {
    const dial = simulated.dial.bind(simulated)
    const watch = new NameWatch(
      (addresses) => {
        dialled.set(node, addresses)
        dial(addresses)
      },
      async (host) => (host !== 'troupe' ? [host] : published.includes(node) ? published : [node]),
      1,
    )
    onTestFinished(() => watch.close())
    return Object.assign(simulated, { dial: (addresses: readonly string[]) => watch.dial(addresses) })
  }
  const cluster = new TestCluster(NAMES, 4, { network, settings: { join: ['troupe:7400'], founders: 3 } })
  const publish = async (nodes: readonly string[]): Promise<void> => {
    published = nodes
    const counts = () => nodes.map((node) => dialled.get(node)?.length)
    await vi.waitFor(() => expect(counts()).toEqual(nodes.map(() => nodes.length)), { timeout: 60_000 })
    await cluster.run(30_000)
  }
  const foundings = () => cluster.events.flatMap((event) => (event.type === 'founded' ? [event.members] : []))

  await cluster.run(30_000)
  expect(foundings()).toEqual([])
  await publish(['n1', 'n2'])
  expect(cluster.events).toContainEqual({ type: 'connected', node: 'n2' })
  expect(foundings()).toEqual([])
  await publish(NAMES)
  expect(foundings()).toEqual([NAMES, NAMES, NAMES])

  void cluster.applicationAt('n1').maps.set('m', 'key', Uint8Array.of(7), {})
  await cluster.run(1000)
  const reads = NAMES.map((node) => cluster.applicationAt(node).maps.get('m', 'key', {}))
  await cluster.run(1000)
  expect((await Promise.all(reads)).map((found) => found?.value?.[0])).toEqual([7, 7, 7])
})
