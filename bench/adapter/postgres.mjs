/** PostgreSQL, used with `pg` alone. */

import pg from 'pg'
import { built } from '../harness/built.mjs'

/** @param {string} address */
export async function driver(address) {
  return (await built('postgres')).postgres(address)
}

/**
 * @param {string} address
 * @param {string} value
 */
export async function bare(address, value) {
  const pool = new pg.Pool({ connectionString: address, max: 10 })
  const bytes = Buffer.from(value)
  await pool.query('create table if not exists bare_map (key text primary key, value bytea)')
  // Each queue has a table. In a shared one, PostgreSQL sometimes chooses to read all messages of the other queue.
  for (const queue of ['sent', 'drained'])
    await pool.query(`create table if not exists bare_${queue} (id bigserial primary key, value bytea)`)
  return {
    /** @param {number} number */
    set: (number) =>
      pool.query('insert into bare_map values ($1, $2) on conflict (key) do update set value = excluded.value', [
        `key-${number % 1000}`,
        bytes,
      ]),
    /** @param {string} queue */
    send: (queue) => pool.query(`insert into bare_${queue} (value) values ($1)`, [bytes]),
    /**
     * @param {string} queue
     * @param {number} count
     */
    consume: async (queue, count) => {
      let left = count
      const worker = async () => {
        const client = await pool.connect()
        while (left > 0) {
          // The message is locked while it is handled, and deleted when it is done.
          await client.query('begin')
          const { rows } = await client.query(
            `select id, value from bare_${queue} order by id limit 1 for update skip locked`,
          )
          if (rows.length > 0) await client.query(`delete from bare_${queue} where id = $1`, [rows[0].id])
          await client.query('commit')
          left -= rows.length
        }
        client.release()
      }
      await Promise.all(Array.from({ length: 10 }, worker))
    },
    close: () => pool.end(),
  }
}
