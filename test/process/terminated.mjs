/** An application without `handleSignals`, whose work never ends. */

import { setTimeout as sleep } from 'node:timers/promises'
import { defineEntity, defineQueue, defineTopic, open } from 'troupe'

const [options = '{}', kind = 'job', twist = ''] = process.argv.slice(2)
const say = (/** @type {string} */ text) => process.stdout.write(`${text}\n`)
const work = async (/** @type {number} */ attempt) => {
  say(`began ${attempt}`)
  await sleep(3_600_000)
}
const alarm = defineEntity('alarm', {
  state: () => ({}),
  timerAttempts: 1,
  handlers: { set: (self) => self.setTimer('ring', { delay: 1 }), ring: () => work(1) },
})
const troupe = await open({ ...JSON.parse(options), entities: kind === 'timer' ? [alarm] : [] })
const isFirst = twist === 'first'

if (kind === 'job') {
  const jobs = troupe.queue(defineQueue('jobs', { maxAttempts: 1 }))
  if (twist !== 'again') await jobs.send(1)
  jobs.work(({ attempt }) => work(attempt))
}
if (kind === 'timer' && isFirst) await troupe.entity(alarm, 'one').set()
if (kind === 'batch') {
  const events = troupe.topic(defineTopic('events', { partitions: 1 }))
  if (isFirst) await events.publish(1)
  for await (const _ of events.subscribe({ group: 'readers' })) await work(1)
}

if (twist === 'listener') process.once('SIGTERM', () => say(`heard, and ending: ${troupe.signal.aborted}`))
if (twist === 'library')
  process.on('SIGTERM', function cleanUp() {
    // Libraries such as signal-exit act only if nobody else listens.
    if (process.listenerCount('SIGTERM') > 1) return
    process.off('SIGTERM', cleanUp)
    say('cleaned up')
    process.kill(process.pid, 'SIGTERM')
  })
if (twist === 'two') (await open()).queue(defineQueue('others')).work(() => {})
if (twist === 'closed') await troupe.close()
troupe.signal.addEventListener('abort', () => {
  say('gave back')
  throw new Error('this must not end the process')
})
await sleep(0)
say(`ready with ${process.listenerCount('SIGTERM')} and ${process.listenerCount('SIGINT')} listeners`)
