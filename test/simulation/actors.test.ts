import { expect, test } from 'vitest'
import { defineActor, defineSupervisor, isTroupeError } from '../../src/entry/index.ts'
import { type Application, simulateApplication } from '../../src/entry/simulation.ts'

/** Runs an application whose nodes send growing numbers to each other's actors. Returns what the actors have heard. */
async function heardWith(seed: number): Promise<readonly string[]> {
  const heard: string[] = []
  const application: Application = async (troupe, { node, start, signal, sleep }) => {
    const listener = defineActor('listener', {
      state: async (_: undefined, self) => {
        await troupe.actors.group('all').join(self.ref)
      },
      handlers: {},
      message: (_self, message) => void heard.push(`${node} from ${String(message)}`),
    })
    await troupe.spawn(defineSupervisor('top', { children: [listener] }))
    for (let number = 1; !signal.aborted; number++) {
      try {
        await troupe.actors.group('all').broadcast(`${node}/${start}: ${number}`)
      } catch (error) {
        if (!isTroupeError(error)) throw error
      }
      await sleep(100)
    }
  }
  const result = await simulateApplication(application, {
    seed,
    nodes: 3,
    faults: ['crash', 'partition'],
    duration: '5s',
  })
  expect(result.failure).toBeUndefined()
  return heard
}

test('actors of a simulated application get the messages of each sender in order under faults, and the same seed repeats the run', async () => {
  const heard = await heardWith(1)
  const last = new Map<string, number>()
  for (const [pair = '', number] of heard.map((line) => line.split(': '))) {
    expect(Number(number)).toBeGreaterThan(last.get(pair) ?? 0)
    last.set(pair, Number(number))
  }
  // Each of three nodes has heard each one.
  expect(last.size).toBeGreaterThanOrEqual(9)
  expect(await heardWith(1)).toEqual(heard)
})
