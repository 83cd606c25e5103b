import { expect, test } from 'vitest'
import { SeededRandom } from '../../../../../src/base/random.ts'
import { despiteMoves } from '../../../../../src/native/client/map/ranged.ts'
import { Moved } from '../../../../../src/native/client/route/operation.ts'
import { VirtualTime } from '../world.ts'

test('a read of keys that never arrive in their new shard ends at its timeout', async () => {
  const time = new VirtualTime()
  const ports = { clock: time, scheduler: time, random: new SeededRandom(1) }
  const began = time.now()
  const read = despiteMoves(ports, { timeout: 3000 }, () => Promise.reject(new Moved()))
  await expect(time.until(read)).rejects.toMatchObject({ code: 'TIMEOUT' })
  expect(Math.floor((time.now() - began) / 1000)).toBe(3)
})
