/**
 * Stores an order and sends its message in one transaction of PostgreSQL, and then kills itself.
 * `postgres-sender.mjs ADDRESS SCHEMA before|after`: the last word says whether it dies before or after the commit.
 */

import { Client } from 'pg'
import { defineQueue, open } from 'troupe'
import { postgres } from 'troupe/postgres'

const [address = '', schema = '', moment = ''] = process.argv.slice(2)
const driver = postgres(address, { schema })
const troupe = await open({ driver })
const client = new Client({ connectionString: address, application_name: 'sender' })
await client.connect()

await client.query('BEGIN')
await client.query('INSERT INTO sold VALUES ($1)', [moment])
await driver.within(client, () => troupe.queue(defineQueue('jobs')).send(moment))
if (moment === 'after') await client.query('COMMIT')
process.kill(process.pid, 'SIGKILL')
