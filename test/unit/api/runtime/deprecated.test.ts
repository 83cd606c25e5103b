import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { defineActor, defineQueue, memoryDriver, open, type Troupe } from '../../../../src/entry/index.ts'

/** The members of `Troupe` in version 0.2.0. */
const RELEASED = `activateVersion actors barrier campaign changeMoves close drain entities entity events findActors
  group health latch lease lock locks lookup map maps mergeMap metrics moves nextFirings nodes
  observe offer once outcome pauseSchedule placeTenant placements programs queue queueStats queues
  register removeNode replaceNode resizeMap resumeSchedule retire schedule schedules semaphore
  setLogLevel signal singleton spawn spawnOn splitMap status subscribe tenantTransaction topic
  topics trace transaction transferLeadership unschedule verify whereis withLock`.split(/\s+/)

const MOVED = [
  ['status', 'cluster', 'status'],
  ['nodes', 'cluster', 'nodes'],
  ['events', 'cluster', 'events'],
  ['setLogLevel', 'cluster', 'setLogLevel'],
  ['removeNode', 'cluster', 'removeNode'],
  ['replaceNode', 'cluster', 'replaceNode'],
  ['activateVersion', 'cluster', 'activateVersion'],
  ['transferLeadership', 'cluster', 'transferLeadership'],
  ['moves', 'cluster', 'moves'],
  ['changeMoves', 'cluster', 'changeMoves'],
  ['placeTenant', 'cluster', 'placeTenant'],
  ['placements', 'cluster', 'placements'],
  ['splitMap', 'cluster', 'split'],
  ['mergeMap', 'cluster', 'merge'],
  ['resizeMap', 'cluster', 'resize'],
  ['maps', 'cluster', 'maps'],
  ['queues', 'cluster', 'queues'],
  ['queueStats', 'cluster', 'queueStats'],
  ['topics', 'cluster', 'topics'],
  ['locks', 'cluster', 'locks'],
  ['actors', 'actors', 'list'],
  ['findActors', 'actors', 'find'],
  ['offer', 'actors', 'offer'],
  ['programs', 'actors', 'programs'],
  ['spawnOn', 'actors', 'spawnOn'],
  ['register', 'actors', 'register'],
  ['lookup', 'actors', 'lookup'],
  ['group', 'actors', 'group'],
  ['schedules', 'schedules', 'list'],
  ['unschedule', 'schedules', 'remove'],
  ['pauseSchedule', 'schedules', 'pause'],
  ['resumeSchedule', 'schedules', 'resume'],
  ['nextFirings', 'schedules', 'nextFirings'],
] as const

let troupe: Troupe

beforeEach(async () => {
  troupe = await open({ driver: memoryDriver() })
})
afterEach(() => troupe.close())

test('the prototype of a Troupe has all 63 members of version 0.2.0', () => {
  expect(RELEASED).toHaveLength(63)
  expect(Object.getOwnPropertyNames(Object.getPrototypeOf(troupe))).toEqual(expect.arrayContaining(RELEASED))
  expect(RELEASED.filter((name) => Reflect.get(troupe, name).name !== name)).toEqual(['signal'])
})

test.each(MOVED)('`troupe.%s` passes its arguments to `troupe.%s.%s`, and returns the result', (name, group, call) => {
  const spy = vi.fn<(...given: unknown[]) => string>(() => 'the result')
  Reflect.set(troupe[group], call, spy)
  const given = call === 'list' ? [{ timeout: 1 }] : ['one', 'two', { timeout: 1 }]
  expect(Reflect.apply(troupe[name], troupe, given)).toBe('the result')
  expect(Reflect.apply(Object.getPrototypeOf(troupe)[name], troupe, given)).toBe('the result')
  expect(spy.mock.calls).toEqual([given, given])
})

test('a program sets, pauses, lists and removes a schedule by the deprecated names, without a warning', async () => {
  const warned = vi.spyOn(process, 'emitWarning')
  const reports = defineQueue<number>('reports')
  await troupe.schedule(reports, 'hourly', { every: 3_600_000 }, { value: 1 })
  expect(await troupe.pauseSchedule(reports, 'hourly')).toBe(true)
  expect(await troupe.nextFirings(reports, 'hourly')).toEqual([])
  expect(await troupe.schedules()).toMatchObject([{ id: 'hourly' }])
  expect(await troupe.unschedule(reports, 'hourly')).toBe(true)
  expect(await troupe.schedules()).toEqual([])
  expect(warned).not.toHaveBeenCalled()
  warned.mockRestore()
})

test('the other deprecated names work on while spies replace `troupe.actors` and `troupe.schedules`', async () => {
  const spies = [vi.spyOn(troupe, 'actors').mockResolvedValue([]), vi.spyOn(troupe, 'schedules').mockResolvedValue([])]
  const actor = await troupe.spawn(defineActor('idle', { state: () => 0, handlers: {} }))
  await troupe.register('idle', actor)
  expect((await troupe.lookup('idle'))?.id).toBe(actor.id)
  expect(await troupe.unschedule({ name: 'reports' }, 'none')).toBe(false)
  expect(await troupe.actors()).toEqual([])
  for (const spy of spies) spy.mockRestore()
  expect(await troupe.actors.list()).toMatchObject([{ count: 1 }])
})

test('a spy on a deprecated name affects only its own Troupe', async () => {
  await using other = await open({ driver: memoryDriver() })
  vi.spyOn(troupe, 'maps').mockRejectedValue(new Error('replaced'))
  await expect(troupe.maps()).rejects.toThrow('replaced')
  expect(await other.maps()).toEqual([])
})

test('after `close`, the deprecated names reject with CLOSED and do not throw', async () => {
  await troupe.close()
  const calls = [troupe.maps(), troupe.schedules(), troupe.offer(), troupe.programs(), troupe.queues()]
  for (const call of await Promise.allSettled(calls)) expect(call).toMatchObject({ reason: { code: 'CLOSED' } })
})
