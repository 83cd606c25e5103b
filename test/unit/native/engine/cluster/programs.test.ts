import { describe, expect, test } from 'vitest'
import type { NodeId } from '../../../../../src/base/identity.ts'
import type { Membership, Peer } from '../../../../../src/contract/contract.ts'
import type { CompleteDriver } from '../../../../../src/contract/middleware/complete.ts'
import { TestCluster } from './cluster.ts'

/** A program on a driver, which records the events of its peers. */
class Program {
  readonly events: string[] = []
  readonly peers = new Map<string, Peer>()
  readonly membership: Membership

  constructor(driver: CompleteDriver, name: string) {
    const nameOf = ({ info }: Peer): string => new TextDecoder().decode(info)
    this.membership = driver.peers.join('room', new TextEncoder().encode(name), {
      joined: (peer) => {
        this.peers.set(nameOf(peer), peer)
        this.events.push(`${nameOf(peer)} joined`)
      },
      left: (peer) => {
        this.peers.delete(nameOf(peer))
        this.events.push(`${nameOf(peer)} left`)
      },
      received: (peer, bytes) => {
        this.events.push(`${nameOf(peer)}: ${bytes.length > 9 ? bytes.length : new TextDecoder().decode(bytes)}`)
      },
      hasRoom: () => {},
    })
  }

  say(to: string, text: string): void {
    this.peers.get(to)?.send(new TextEncoder().encode(text))
  }
}

/** Two programs, each at a node of its own, that see each other. */
async function pair(cluster: TestCluster): Promise<[Program, Program, CompleteDriver, CompleteDriver]> {
  const [first, second] = [cluster.applicationAt('n1'), cluster.applicationAt('n2')]
  await cluster.run(500)
  const [ann, bob] = [new Program(first, 'ann'), new Program(second, 'bob')]
  await cluster.run(100)
  expect([ann.events, bob.events]).toEqual([['bob joined'], ['ann joined']])
  return [ann, bob, first, second]
}

describe('programs at different nodes', () => {
  test('programs at different nodes exchange messages in order, and see at once when one is killed', async () => {
    const cluster = new TestCluster(['n1', 'n2', 'n3'])
    const [ann, bob, , second] = await pair(cluster)
    const started = cluster.queue.now()
    for (let at = 0; at < 50; at++) ann.say('bob', `${at}`)
    bob.say('ann', 'hello')
    await cluster.run(50)
    expect(bob.events.slice(1)).toEqual(Array.from({ length: 50 }, (_, at) => `ann: ${at}`))
    cluster.kill(second)
    await cluster.run(50)
    expect(ann.events).toEqual(['bob joined', 'bob: hello', 'bob left'])
    expect(cluster.queue.now() - started).toBeLessThan(110)
  })

  test('a program that hangs is seen to leave after a few seconds, and joins again when it wakes up', async () => {
    const cluster = new TestCluster(['n1', 'n2', 'n3'])
    const [ann, bob, , second] = await pair(cluster)
    cluster.computerOf(second).pause()
    await cluster.run(4000)
    expect(ann.events).toEqual(['bob joined'])
    ann.say('bob', 'lost')
    await cluster.run(4000)
    expect(ann.events).toEqual(['bob joined', 'bob left'])
    cluster.computerOf(second).resume()
    await cluster.run(1000)
    expect(ann.events).toEqual(['bob joined', 'bob left', 'bob joined'])
    ann.say('bob', 'again')
    await cluster.run(50)
    expect(bob.events).toEqual(['ann joined', 'ann: lost', 'ann left', 'ann joined', 'ann: again'])
  })

  test('when the connection between two nodes breaks, two programs at them see each other leave before any later message arrives', async () => {
    const cluster = new TestCluster(['n1', 'n2', 'n3'])
    const [ann, bob] = await pair(cluster)
    cluster.network.hangUp('n1' as NodeId, 'n2' as NodeId)
    // The connection still carries frames until one of its nodes notices the break.
    while (!cluster.events.some(({ type }) => type === 'disconnected')) await cluster.run(0.05)
    ann.say('bob', 'lost')
    bob.say('ann', 'lost')
    await cluster.run(3000)
    ann.say('bob', 'found')
    bob.say('ann', 'found')
    await cluster.run(50)
    expect(ann.events).toEqual(['bob joined', 'bob left', 'bob joined', 'bob: found'])
    expect(bob.events).toEqual(['ann joined', 'ann left', 'ann joined', 'ann: found'])
  })

  test('the programs of a killed node are seen to leave at once', async () => {
    const cluster = new TestCluster(['n1', 'n2', 'n3'])
    const [ann] = await pair(cluster)
    cluster.crash('n2')
    await cluster.run(50)
    expect(ann.events).toEqual(['bob joined', 'bob left'])
  })

  test('a program whose connection is lost joins again by itself, and others see it leave and return', async () => {
    const cluster = new TestCluster(['n1', 'n2', 'n3'])
    const [ann, bob, first] = await pair(cluster)
    cluster.disconnect(first)
    await cluster.run(1000)
    expect(ann.events).toEqual(['bob joined', 'bob left', 'bob joined'])
    expect(bob.events).toEqual(['ann joined', 'ann left', 'ann joined'])
  })

  test('if too many messages wait for a node, the programs that sent them see the programs of that node leave', {
    tags: 'long',
  }, async () => {
    const cluster = new TestCluster(['n1', 'n2', 'n3'])
    const [ann, bob, first] = await pair(cluster)
    const others = Array.from({ length: 40 }, (_, at) => new Program(first, `other-${at}`))
    await cluster.run(100)
    cluster.network.slowDown('n1' as NodeId, 'n2' as NodeId, 100)
    for (const { peers } of [ann, ...others]) peers.get('bob')?.send(new Uint8Array(2 ** 20))
    await cluster.run(2000)
    cluster.network.slowDown('n1' as NodeId, 'n2' as NodeId, undefined)
    await cluster.run(3000)
    expect(ann.events.filter((event) => event.startsWith('bob'))).toEqual(['bob joined', 'bob left', 'bob joined'])
    expect(bob.events.filter((event) => event.startsWith('ann')).slice(0, 3)).toContain('ann left')
    ann.say('bob', 'again')
    await cluster.run(50)
    expect(bob.events.at(-1)).toBe('ann: again')
  })
})
