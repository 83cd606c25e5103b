import { afterEach, expect, test } from 'vitest'
import { sizeOf } from '../campaign.ts'
import { endAll, OsProcess } from './os-process.ts'

afterEach(endAll)

const ACTORS = sizeOf('idle-actors', 100_000)
const BUNDLE = new URL('../../bundle/index.js', import.meta.url).href

/** Runs a program that has `troupe`, and returns the JSON that it prints. */
async function resultOf(code: string): Promise<unknown> {
  const source = `
    import { defineActor, defineDynamicSupervisor, memoryDriver, open } from '${BUNDLE}'
    const troupe = await open({ driver: memoryDriver() })
    ${code}
    await troupe.close()`
  const program = new OsProcess(process.execPath, ['--expose-gc', '--input-type=module', '--eval', source])
  const ended = await program.ended
  expect(ended).toMatchObject({ code: 0 })
  return JSON.parse(ended.stdout)
}

test('a promise that an actor has not awaited, in a handler or in its start, ends only this actor when it rejects', async () => {
  const result = await resultOf(`
    const forget = (failure) => void failure.then(() => Promise.reject(new Error('forgotten')))
    const careless = defineActor('careless', {
      state: (failure) => failure && forget(failure),
      handlers: { forget: (_self, failure) => forget(failure) },
    })
    let fail
    const failure = new Promise((resolve) => { fail = resolve })
    const top = await troupe.spawn(defineDynamicSupervisor('top'))
    const actors = [
      await troupe.spawn(careless),
      await troupe.spawn(careless, { input: failure }),
      await top.call.start({ run: careless, input: failure, restart: 'temporary' }),
    ]
    await actors[0].call.forget(failure)
    const ends = Promise.all(actors.map((actor) => actor.ended()))
    fail()
    console.log(JSON.stringify([(await ends).map(({ message }) => message), await top.call.children()]))`)
  expect(result).toEqual([['forgotten', 'forgotten', 'forgotten'], []])
})

test('idle actors take less than 2 kB of resident memory each, so that a million fit into 2 GB', async () => {
  const result = await resultOf(`
    const idle = defineActor('idle', { state: () => ({ n: 0 }), handlers: {} })
    const actors = [await troupe.spawn(idle)]
    const before = process.memoryUsage()
    while (actors.length < ${ACTORS}) actors.push(await troupe.spawn(idle))
    gc()
    const { rss, heapUsed } = process.memoryUsage()
    console.log(JSON.stringify([rss - before.rss, heapUsed - before.heapUsed].map((bytes) => bytes / actors.length)))`)
  const [resident, heap] = result as readonly number[]
  // Leave 100 MB of the 2 GB for the program itself.
  expect(resident).toBeLessThan(1900)
  expect(heap).toBeLessThan(1500)
})
