import { expect, test } from 'vitest'
import { SeededRandom } from '../../../../../src/base/random.ts'
import type { LinkHandler } from '../../../../../src/native/client/route/link.ts'
import { Links } from '../../../../../src/native/client/route/links.ts'
import type { Channel } from '../../../../../src/native/format/wire/channel.ts'
import { VirtualTime } from '../world.ts'

test('a client sends a request that any node can answer to a node that has answered lately', async () => {
  const time = new VirtualTime()
  const channel: Channel = { send: () => true, onFrame: () => {}, onClose: () => {}, close: () => {} }
  const links = new Links({
    clock: time,
    scheduler: time,
    random: new SeededRandom(1),
    direct: false,
    handler: { leaving: () => {} } as LinkHandler,
    connect: () => Promise.resolve(channel),
    seeds: ['n1:7400', 'n2:7400', 'n3:7400'],
  })
  links.dial(undefined, new Set())
  await time.settle()
  const [silent, ...others] = links.open
  if (silent !== undefined) silent.isSilent = true
  const asked = new Set(Array.from({ length: 6 }, () => links.any()))
  expect(asked).toEqual(new Set(others))
})
