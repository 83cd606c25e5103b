import { describe, expect, test } from 'vitest'
import { defineQueue } from '../../../../../src/api/message/queue.ts'
import type { Handler, WorkOptions } from '../../../../../src/api/message/worker/handler.ts'
import { createTroupe } from '../../../../../src/api/runtime/open-troupe.ts'
import type { Troupe } from '../../../../../src/api/runtime/troupe.ts'
import { SeededRandom } from '../../../../../src/base/random.ts'
import type { CompleteDriver } from '../../../../../src/contract/middleware/complete.ts'
import { type NoteFile, Notes } from '../../../../../src/native/client/queue/notes.ts'
import { SimulatedNotes } from '../../../../../src/testing/simulation/cluster/program.ts'
import { TestCluster } from './cluster.ts'

const jobs = defineQueue<string>('jobs', { maxAttempts: 2, lease: 5000, retry: () => 0 })

/** `notes` are those of a process that is also a node. */
type Work = WorkOptions & { readonly notes?: NoteFile }

/** Applications on a cluster of three nodes, each on a computer of its own. */
class Scene {
  readonly cluster = new TestCluster(['n1', 'n2', 'n3'], 1)
  readonly sender: Troupe = this.open().troupe

  open(notes?: NoteFile): { readonly driver: CompleteDriver; readonly troupe: Troupe } {
    const driver = this.cluster.application(true, notes)
    const computer = this.cluster.computerOf(driver)
    const ports = { clock: computer, scheduler: computer, random: new SeededRandom(3) }
    return { driver, troupe: createTroupe({ driver, ...ports }) }
  }

  /** Opens an application that works on the queue. `begun` lists each message with its attempt. */
  work(consumer: string, handler: Handler<string> = () => new Promise(() => {}), options: Work = {}) {
    const { notes, ...more } = options
    const { driver, troupe } = this.open(notes)
    const begun: string[] = []
    const aborted: string[] = []
    const run: Handler<string> = (message, context) => {
      begun.push(`${message.value}#${message.attempt}`)
      context.signal.addEventListener('abort', () => aborted.push(message.value))
      return handler(message, context)
    }
    troupe.queue(jobs).work(run, { consumer, ...more })
    return { driver, begun, aborted }
  }

  async send(...values: readonly string[]): Promise<void> {
    for (const value of values) void this.sender.queue(jobs).send(value)
    await this.cluster.run(500)
  }

  async deadLetters(): Promise<readonly unknown[]> {
    const letters: unknown[] = []
    const read = async (): Promise<void> => {
      for await (const { value, attempts, lastError } of this.sender.queue(jobs).deadLetters())
        letters.push([value, attempts, lastError?.message])
    }
    void read()
    await this.cluster.run(500)
    return letters
  }

  /** Returns a node that leads the shard, or one that does not. */
  node(isLeader: boolean): string {
    const leader = this.cluster.nodes[0]?.status().groups.find(({ shard }) => shard === 0)?.leader
    const found = this.cluster.nodes.find(({ settings }) => (settings.node === leader) === isLeader)
    return found?.settings.node ?? ''
  }
}

async function openScene(): Promise<Scene> {
  const scene = new Scene()
  await scene.cluster.run(4000)
  return scene
}

describe('a worker whose process is killed', () => {
  test('from the fourth killed worker on, a message has failed an attempt, and the dead letter names the last worker', async () => {
    const scene = await openScene()
    for (const name of ['A', 'B', 'C', 'D', 'E']) {
      const worker = scene.work(name)
      if (name === 'A') await scene.send('poison')
      await scene.cluster.run(3000)
      expect(worker.begun).toEqual([`poison#${name === 'E' ? 2 : 1}`])
      scene.cluster.kill(worker.driver)
    }
    await scene.cluster.run(3000)
    const why = "again, the worker 'E' ended, or lost its connection, while it worked on this message"
    expect(await scene.deadLetters()).toEqual([['poison', 2, why]])
  })

  test('when a worker is killed, messages that its handlers had not begun go to others at once, and no attempt is counted', async () => {
    const scene = await openScene()
    const first = scene.work('A', undefined, { prefetch: 2 })
    await scene.send('one', 'two', 'three')
    expect(first.begun).toEqual(['one#1'])
    const second = scene.work('B', () => undefined)
    await scene.cluster.run(500)
    scene.cluster.kill(first.driver)
    await scene.cluster.run(500)
    expect(second.begun).toEqual(['two#1', 'three#1'])
    await scene.cluster.run(3000)
    expect(second.begun).toEqual(['two#1', 'three#1', 'one#1'])
  })
})

describe('a process that is killed together with its own node', () => {
  const notes = (): Work => ({ notes: new SimulatedNotes() })

  test('a process that was killed reports at its next start which messages it was handling, and only a prime suspect has failed an attempt', async () => {
    const scene = await openScene()
    const options = notes()
    await scene.send('poison')
    const begun: string[] = []
    for (let lives = 0; lives < 5; lives++) {
      const worker = scene.work('A', undefined, options)
      await scene.cluster.run(3000)
      begun.push(...worker.begun)
      if (lives === 0) scene.cluster.crash(scene.node(true))
      scene.cluster.kill(worker.driver)
      await scene.cluster.run(3000)
    }
    expect(begun).toEqual(['poison#1', 'poison#1', 'poison#1', 'poison#1', 'poison#2'])
  })

  test.each([0, 3000])(
    'if a killed worker restarts after %i ms, when another node leads the shard, each crash is recorded only once',
    async (pause) => {
      const scene = await openScene()
      const options = notes()
      let worker = scene.work('A', undefined, options)
      await scene.send('poison')
      for (const attempt of [1, 1, 1, 2]) {
        scene.cluster.kill(worker.driver)
        await scene.cluster.run(pause)
        worker = scene.work('A', undefined, options)
        await scene.cluster.run(4000)
        expect(worker.begun).toEqual([`poison#${attempt}`])
      }
      expect(await scene.deadLetters()).toEqual([])
    },
  )

  test('a process that was closed, not killed, does not count its unfinished messages as failed attempts when it starts again', async () => {
    const scene = await openScene()
    const options = notes()
    const first = scene.work('A', undefined, options)
    await scene.send('innocent')
    void first.driver.close()
    await scene.cluster.run(1000)
    const second = scene.work('A', undefined, options)
    await scene.cluster.run(4000)
    expect(second.begun).toEqual(['innocent#1'])
  })

  test('the file in which a process notes the messages that it handles does not list settled messages', async () => {
    const scene = await openScene()
    const options = notes()
    const first = scene.work('A', () => undefined, options)
    await scene.send('one', 'two')
    scene.cluster.kill(first.driver)
    expect(first.begun).toEqual(['one#1', 'two#1'])
    const computer = scene.cluster.computerOf(first.driver)
    const ports = { clock: computer, scheduler: computer }
    const begun = new Notes(options.notes ?? new SimulatedNotes(), ports)
    expect(begun.earlier).toEqual([])
  })
})

describe('a worker that is suspended', () => {
  test('when a worker is suspended, others get its messages, and it gets no messages until it resumes', async () => {
    const scene = await openScene()
    const first = scene.work('A', undefined, { prefetch: 2 })
    await scene.send('one', 'two', 'three')
    scene.cluster.computerOf(first.driver).pause()
    const second = scene.work('B', () => undefined)
    await scene.cluster.run(7000)
    expect([...second.begun].sort()).toEqual(['one#1', 'three#1', 'two#1'])
    await scene.send('four')
    expect(second.begun).toContain('four#1')
    scene.cluster.computerOf(first.driver).resume()
    await scene.cluster.run(1000)
    expect([first.begun, first.aborted]).toEqual([['one#1'], ['one']])
  })

  test('a resumed worker ignores messages that other workers have settled meanwhile', async () => {
    const scene = await openScene()
    const first = scene.work('A')
    await scene.cluster.run(1000)
    scene.cluster.computerOf(first.driver).pause()
    await scene.send('one')
    const second = scene.work('B', () => undefined)
    await scene.cluster.run(7000)
    expect(second.begun).toEqual(['one#1'])
    scene.cluster.computerOf(first.driver).resume()
    await scene.cluster.run(1000)
    expect(first.begun).toEqual([])
    scene.cluster.kill(second.driver)
    await scene.send('two')
    expect(first.begun).toEqual(['two#1'])
  })
})

describe('a worker that loses a connection or its leader', () => {
  const handler: Handler<string> = async (_, { signal }) => {
    await new Promise((resolve) => signal.addEventListener('abort', resolve))
  }

  test('a worker keeps its message when its connections break for a moment', async () => {
    const scene = await openScene()
    const worker = scene.work('A', handler, { concurrency: 2 })
    await scene.send('long')
    for (let round = 0; round < 3; round++) {
      scene.cluster.disconnect(worker.driver)
      await scene.cluster.run(4000)
    }
    expect([worker.begun, worker.aborted]).toEqual([['long#1'], []])
  })

  test('after a change of leader, a worker keeps its message even if another worker connects to the new leader first', async () => {
    const scene = await openScene()
    const worker = scene.work('A', handler)
    await scene.send('long')
    const other = scene.work('B', handler)
    await scene.cluster.run(500)
    const lost = scene.node(true)
    scene.cluster.computerOf(worker.driver).pause()
    scene.cluster.crash(lost)
    await scene.cluster.run(1000)
    expect(scene.node(true)).not.toBe(lost)
    scene.cluster.computerOf(worker.driver).resume()
    await scene.cluster.run(8000)
    expect([worker.begun, worker.aborted, other.begun]).toEqual([['long#1'], [], []])
  })

  test('a worker keeps its message when the leader changes or is lost', async () => {
    const scene = await openScene()
    let finish: (() => void) | undefined
    const slow = (): Promise<void> =>
      new Promise((done) => {
        finish = done
      })
    const worker = scene.work('A', slow, { concurrency: 2 })
    await scene.send('long')
    const first = scene.node(true)
    scene.cluster.nodes.find(({ settings }) => settings.node === first)?.drain(5000, () => undefined)
    await scene.cluster.run(4000)
    expect(scene.node(true)).not.toBe(first)
    scene.cluster.crash(scene.node(true))
    await scene.cluster.run(8000)
    expect([worker.begun, worker.aborted]).toEqual([['long#1'], []])
    finish?.()
    await scene.cluster.run(1000)
    let waiting: unknown
    void scene.sender
      .queue(jobs)
      .stats()
      .then((stats) => {
        waiting = [stats.waiting, stats.leased, stats.dead]
      })
    await scene.cluster.run(1000)
    expect(waiting).toEqual([0, 0, 0])
  })
})
