/** Gives an actor a name in the whole cluster, as soon as that name is free (docs/guide/start/tour.md). */

import { setTimeout as sleep } from 'node:timers/promises'
import { defineActor, isTroupeError, open } from 'troupe'

const [name = 'ann'] = process.argv.slice(2)
const greeter = defineActor('greeter', { state: () => ({}), handlers: { hello: () => `hello from ${name}` } })

const troupe = await open()
const actor = await troupe.spawn(greeter)
for (;;) {
  try {
    await troupe.actors.register('reception', actor)
    break
  } catch (error) {
    if (!isTroupeError(error) || error.code !== 'CONFLICT') throw error
    await sleep(500)
  }
}
console.log(name, 'has the name')
