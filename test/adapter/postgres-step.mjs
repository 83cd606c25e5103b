/** Runs a step with its own SQL. The program is stopped before its COMMIT, or killed after it. */

import { writeSync } from 'node:fs'
import pg from 'pg'
import { defineWorkflow, open } from 'troupe'
import { postgres } from 'troupe/postgres'

const [address = '', id = ''] = process.argv.slice(2)
const driver = postgres(address)
const client = new pg.Client(address)
await client.connect()

const booking = defineWorkflow(id, async (run) =>
  run.step('book', async ({ commit }) => {
    await client.query('BEGIN')
    await client.query('INSERT INTO bookings VALUES ($1, 1)', [id])
    await driver.within(client, () => commit('old'))
    writeSync(1, 'there\n')
    if (id === 'stopped') process.kill(process.pid, 'SIGSTOP')
    await client.query('COMMIT')
    process.kill(process.pid, 'SIGKILL')
  }),
)
const troupe = await open({ driver, workflows: [booking] })
await troupe.workflow(booking).start(undefined, { id, timeout: 120_000 })
