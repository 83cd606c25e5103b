/**
 * Runs real nodes under load, with failures or overload, and checks that they keep their promises.
 *
 *   npm run kills -- --kills 30
 *       kills the leader 30 times while a map is written and read
 *   npm run kills -- --mishaps 5
 *       suspends nodes, copies their directories, restores old copies, and cuts log files
 *   npm run kills -- --queue --minutes 10 --messages 2000000
 *       kills a node every 5 s, and consumers now and then, while workers empty a queue
 *   npm run kills -- --overload --seconds 60
 *       sends much faster than workers can work
 *   npm run kills -- --crowd 1000000
 *       lets a million messages wait beside ten of another tenant
 *   npm run kills -- --entities 100000
 *       kills one of three nodes that run so many entities, and calls all of them
 *   npm run kills -- --timers 1000000
 *       sets so many timers of entities, kills all nodes twice, and checks that each timer fires once and not early
 *   npm run kills -- --cron --minutes 10
 *       kills leaders of five simulated nodes while a schedule fires each second
 *   npm run kills -- --races 1000
 *       lets five simulated programs race for a name so many times, while one node is cut off
 *   npm run kills -- --steps 1000
 *       kills simulated nodes and workers at so many steps of a handler and of an entity
 *   npm run kills -- --console 1000
 *       opens each page of the console on each node while there are so many queues
 *   npm run kills -- --registers --minutes 10 --history FILE
 *       suspends, isolates and kills nodes whose entities are registers, and writes all calls to a file of JSON Lines
 *   npm run kills -- --paxos 10000 --history FILE
 *       makes so many calls on Paxos registers before a node is suspended, while it is, and after it is killed
 *   npm run kills -- --members --minutes 10
 *       upgrades, replaces, adds, removes and restarts nodes under 500 writes a second. The nodes begin with version
 *       0.1.0, or with the commit in --from
 *   npm run kills -- --moves 200
 *       splits and merges shards and places tenants so many times under 1,000 increments a second, and kills their leaders
 *   npm run kills -- --catch-up 2000
 *       empties a follower of so many megabytes, and cuts its connections while it gets them again
 *   npm run kills -- --scan 1000000
 *       scans a hash-sharded and a range-sharded map with so many keys each, and measures the memory of the client
 *   npm run kills -- --engine rabbitmq --messages 100000
 *       kills the server of another engine five times and suspends it once, while its driver sends and handles messages,
 *       or writes to a map if the engine has no queues
 */

import { spawnSync } from 'node:child_process'
import { dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { built, RELEASED } from './campaign/earlier-version.mjs'
import { readOptions } from './usage.mjs'

const values = readOptions(import.meta.url, {
  kills: { type: 'string', default: '30' },
  mishaps: { type: 'string' },
  queue: { type: 'boolean', default: false },
  minutes: { type: 'string', default: '10' },
  messages: { type: 'string' },
  overload: { type: 'boolean', default: false },
  seconds: { type: 'string', default: '60' },
  crowd: { type: 'string' },
  entities: { type: 'string' },
  timers: { type: 'string' },
  cron: { type: 'boolean', default: false },
  races: { type: 'string' },
  steps: { type: 'string' },
  console: { type: 'string' },
  registers: { type: 'boolean', default: false },
  moves: { type: 'string' },
  paxos: { type: 'string' },
  members: { type: 'boolean', default: false },
  from: { type: 'string', default: RELEASED },
  'catch-up': { type: 'string' },
  scan: { type: 'string' },
  history: { type: 'string' },
  engine: { type: 'string' },
})
demand('kills', /^[1-9]\d{0,4}$/)
demand('mishaps', /^[1-9]\d{0,3}$/)
demand('minutes', /^[1-9]\d{0,3}$/)
demand('messages', /^[1-9]\d{0,7}$/)
demand('seconds', /^[1-9]\d{0,3}$/)
demand('crowd', /^[1-9]\d{0,7}$/)
demand('entities', /^[1-9]\d{0,6}$/)
demand('timers', /^[1-9]\d{0,6}$/)
demand('console', /^[1-9]\d{0,4}$/)
demand('races', /^[1-9]\d{0,4}$/)
demand('steps', /^[1-9]\d{0,4}$/)
demand('catch-up', /^[1-9]\d{0,4}$/)
demand('paxos', /^[1-9]\d{0,5}$/)
demand('moves', /^(?:[7-9]|[1-9]\d{1,3})$/, 7)
demand('scan', /^[1-9]\d{0,7}$/)

const root = dirname(dirname(fileURLToPath(import.meta.url)))
const [file, name, numbers] = campaign()
const words = [join(root, 'scripts/test.mjs'), `test/${file}.test.ts`, '-t', name]
const { status } = spawnSync(process.execPath, words, {
  cwd: root,
  env: { ...process.env, CAMPAIGN: '1', ...numbers },
  stdio: ['ignore', 'inherit', 'inherit'],
})
process.exitCode = status ?? 1

/** @returns {[file: string, name: string, numbers: Record<string, string>]} */
function campaign() {
  if (values.engine !== undefined)
    return ['adapter/engine-kills', '', { ENGINE: values.engine, ENGINE_MESSAGES: values.messages ?? '100000' }]
  if (values.crowd !== undefined) return ['process/fairness', '', { CROWD: values.crowd }]
  if (values.mishaps !== undefined) return ['process/mishaps', '', { MISHAPS: values.mishaps }]
  if (values.entities !== undefined) return ['process/entity-kill', '', { ENTITIES: values.entities }]
  if (values.timers !== undefined) return ['process/entity-timers', '', { TIMERS: values.timers }]
  if (values.cron) return ['simulation/due', 'a cron schedule', { CRON_MINUTES: values.minutes }]
  if (values.races !== undefined) return ['simulation/name-race', '', { RACES: values.races }]
  if (values.steps !== undefined) return ['simulation/atomic', '', { KILLED_STEPS: values.steps }]
  if (values.console !== undefined) return ['browser/speed', '', { CONSOLE_QUEUES: values.console }]
  if (values.registers) return ['process/entity-faults', '', { REGISTER_MINUTES: values.minutes, ...historyFile() }]
  if (values.paxos !== undefined) return ['process/failover', 'Paxos', { PAXOS_CALLS: values.paxos, ...historyFile() }]
  if (values.moves !== undefined) return ['process/moves', '', { MOVES: values.moves }]
  if (values.members)
    return ['process/members', '', { MEMBER_MINUTES: values.minutes, UPGRADE_FROM: built(values.from) }]
  if (values['catch-up'] !== undefined) return ['process/catch-up', '', { CATCH_UP_MEGABYTES: values['catch-up'] }]
  if (values.scan !== undefined) return ['process/long-scan', '', { SCANNED_KEYS: values.scan }]
  if (values.overload) return ['process/overload', 'senders', { OVERLOAD_SECONDS: values.seconds }]
  if (!values.queue) return ['process/failover', 'kills of a leader', { KILLS: values.kills }]
  return ['process/queue-kills', '', { QUEUE_MINUTES: values.minutes, QUEUE_MESSAGES: values.messages ?? '2000000' }]
}

/** @returns {Record<string, string>} */
function historyFile() {
  return values.history === undefined ? {} : { REGISTER_HISTORY: resolve(values.history) }
}

/**
 * @param {'kills' | 'mishaps' | 'minutes' | 'messages' | 'seconds' | 'crowd' | 'entities' | 'timers' | 'races' | 'steps' | 'console' | 'catch-up' | 'scan' | 'paxos' | 'moves'} option
 * @param {RegExp} pattern
 */
function demand(option, pattern, least = 1) {
  const value = values[option]
  if (value === undefined || pattern.test(value)) return
  console.error(`--${option} must be an integer of at least ${least}, got '${value}'`)
  process.exit(2)
}
