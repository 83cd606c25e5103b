/**
 * An application with each kind of work, for the tests of pauses during a deploy. It runs in virtual and in real time. All
 * replicas do the work, and one of them also starts it. Slow handlers run beside the measured ones.
 */

/**
 * @typedef {import('../src/entry/index.ts').Troupe} Troupe
 * @typedef {readonly [edge: 'begin' | 'end', kind: string, id: number, at: number]} Note
 *
 * @typedef {object} Ports
 * @property {() => number} now the time of the calendar
 * @property {(duration: number) => Promise<unknown>} sleep
 * @property {(note: Note) => void} note
 * @property {readonly string[]} [kinds] the kinds of work that run; default: all
 *
 * @typedef {ReturnType<typeof defineWork>} Work
 */

export const FAMILIES = {
  data: ['map', 'cache', 'remember', 'watch', 'transaction'],
  messages: ['outbox', 'queue', 'keyed queue', 'topic', 'schedule'],
  actors: ['entity', 'timer', 'workflow', 'named actor', 'actor group'],
}
const KINDS = Object.values(FAMILIES).flat()
/** The longest pause of any work, after an orderly stop and after a kill. */
export const LIMIT_MS = { stop: 500, kill: 1500 }
const SLOW_MS = 2000
const QUICK_MS = 20
const EVERY_MS = 100
const KEYS = 7

/**
 * @param {typeof import('../src/entry/index.ts')} library
 * @param {Ports} ports
 */
export function defineWork({ defineActor, defineEntity, defineMap, defineQueue, defineTopic, defineWorkflow }, ports) {
  const { now, sleep, note } = ports
  const end = (/** @type {string} */ kind, /** @type {unknown} */ id) => note(['end', kind, Number(id), now()])
  const entity = defineEntity('worker', {
    state: () => ({ calls: 0 }),
    handlers: {
      work: async (self, /** @type {number} */ duration) => {
        await sleep(duration)
        self.state.calls++
      },
      wind: (self) => self.setTimer('ring', { delay: 1 }),
      ring: (self) => end('timer', self.id),
    },
  })
  const workflow = defineWorkflow('steps', async (run, /** @type {number} */ duration) => {
    await run.step('first', async () => {
      await sleep(duration)
    })
    await run.step('second', () => {})
  })
  return {
    kinds: KINDS,
    ...ports,
    end,
    entity,
    workflow,
    map: defineMap('plain'),
    cached: defineMap('cached', { cache: true }),
    accounts: defineMap('accounts'),
    jobs: defineQueue('jobs'),
    beats: defineQueue('beats'),
    events: defineTopic('events', { partitions: 6 }),
    relayed: defineTopic('relayed', { partitions: 6 }),
    actor: defineActor('echo', { state: () => ({}), handlers: { ping: () => true } }),
  }
}

/**
 * Lets a replica do its share of the work until its Troupe ends.
 * @param {Troupe} troupe
 * @param {Work} work
 */
export async function serve(troupe, work) {
  const { end, note, now, sleep } = work
  const repeat = async (/** @type {() => Promise<unknown>} */ task) => {
    for (; !troupe.signal.aborted; await sleep(EVERY_MS)) await task().catch(() => {})
  }
  const read = async (/** @type {string} */ kind, /** @type {Work['events']} */ topic) => {
    for await (const { records } of troupe.topic(topic).subscribe({ group: 'all', autoCommit: true }))
      for (const { value } of records) end(kind, value)
  }
  troupe.queue(work.jobs).work(
    async ({ key, value }) => {
      await sleep(value === 'slow' ? SLOW_MS : QUICK_MS)
      if (value !== 'slow') end(key === '' ? 'queue' : 'keyed queue', value)
    },
    { concurrency: 32 },
  )
  troupe.queue(work.beats).work((_, { dueAt = 0 }) => {
    note(['begin', 'schedule', dueAt, dueAt])
    end('schedule', dueAt)
  })
  void read('topic', work.events)
  void read('outbox', work.relayed)
  const actor = await troupe.spawn(work.actor)
  await troupe.actors.group('all').join(actor)
  void repeat(() => troupe.actors.register('one', actor))
  if (work.kinds.includes('transaction')) void repeat(() => transfer(troupe, work))
  if (work.kinds.includes('remember'))
    void repeat(() => troupe.map(work.cached).remember('page', () => sleep(QUICK_MS).then(now), { ttl: QUICK_MS }))
}

/**
 * Starts each kind of work again and again, until `isOver` returns true. Work that fails has no end.
 * @param {Troupe} troupe
 * @param {Work} work
 * @param {() => boolean} isOver
 */
export async function drive(troupe, work, isOver) {
  const { end, note, now, sleep } = work
  const watch = async () => {
    for await (const change of troupe.map(work.map).watch()) if (change.type === 'set') end('watch', change.value)
  }
  void watch()
  await troupe.schedule(work.beats, 'beat', { every: 1000 }, { value: 0 })
  for (let id = 1; !isOver(); id++) {
    for (const [kind, start] of Object.entries(startersOf(troupe, work, id))) {
      if (!work.kinds.includes(kind)) continue
      note(['begin', kind, id, now()])
      start(() => end(kind, id)).catch(() => {})
    }
    if (id % 3 === 0) {
      void Promise.allSettled([
        work.kinds.includes('queue') && troupe.queue(work.jobs).send('slow'),
        work.kinds.includes('entity') && troupe.entity(work.entity, `slow ${id}`).work(SLOW_MS),
        work.kinds.includes('workflow') && troupe.workflow(work.workflow).start(SLOW_MS),
      ])
    }
    await sleep(EVERY_MS)
  }
}

/**
 * @param {Troupe} troupe
 * @param {Work} work
 * @param {number} id
 * @returns {Record<string, (done: () => void) => Promise<unknown>>}
 */
function startersOf(troupe, work, id) {
  const key = `key ${id % KEYS}`
  const [map, cached, jobs] = [troupe.map(work.map), troupe.map(work.cached), troupe.queue(work.jobs)]
  const ping = (/** @type {unknown} */ actor) => /** @type {{ call: { ping(): Promise<true> } }} */ (actor).call.ping()
  const pingAll = async () => Promise.all((await troupe.actors.group('all').members()).map(({ actor }) => ping(actor)))
  const insist = async (/** @type {() => Promise<unknown>} */ call) => {
    while (!(await call().catch(() => troupe.signal.aborted))) await work.sleep(EVERY_MS / 2)
  }
  return {
    map: (done) => map.get(key).then(done),
    watch: () => map.set(key, id),
    cache: (done) => cached.set(key, id).then(() => cached.get(key).then(done)),
    remember: (done) => cached.remember('page', work.now, { ttl: 1 }).then(done),
    transaction: (done) => transfer(troupe, work).then(done),
    outbox: () =>
      troupe.transaction((t) => {
        t.set(work.accounts, `${id}`, 0)
        t.publish(work.relayed, id)
      }),
    queue: () => jobs.send(id),
    'keyed queue': () => jobs.send(id, { key }),
    topic: () => troupe.topic(work.events).publish(id),
    entity: (done) => troupe.entity(work.entity, key).work(0).then(done),
    timer: () => troupe.entity(work.entity, `${id}`).wind(),
    workflow: async (done) => (await troupe.workflow(work.workflow).start(0)).result().then(done),
    'named actor': (done) => insist(() => troupe.actors.lookup('one').then(ping)).then(done),
    'actor group': (done) => insist(pingAll).then(done),
  }
}

/**
 * @param {Troupe} troupe
 * @param {Work} work
 */
function transfer(troupe, { accounts }) {
  return troupe.transaction(async (t) => {
    const add = async (/** @type {string} */ key) => t.set(accounts, key, Number((await t.get(accounts, key)) ?? 0) + 1)
    await Promise.all(['ann', 'bob', 'eve'].map(add))
  })
}

/**
 * Returns for each kind the longest time that its work has taken, among all that began from `since` on.
 * @param {readonly Note[]} notes
 * @param {number} since
 * @param {readonly string[]} kinds
 * @returns {Record<string, number>}
 */
export function longestOf(notes, since, kinds = KINDS) {
  const longest = (/** @type {string} */ kind) => {
    const own = notes.filter((note) => note[1] === kind)
    const endOf = (/** @type {number} */ id) =>
      Math.min(...own.flatMap((note) => (note[0] === 'end' && note[2] === id ? note[3] : [])))
    const times = own.flatMap(([edge, , id, at]) => (edge === 'begin' && at >= since ? endOf(id) - at : []))
    return times.length === 0 ? Number.POSITIVE_INFINITY : Math.round(Math.max(...times))
  }
  return Object.fromEntries(kinds.map((kind) => [kind, longest(kind)]))
}
