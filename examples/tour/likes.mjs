/** Counts likes on both sides of a cut network, and shows the sum when the cut has ended (docs/guide/start/tour.md). */

import { setTimeout as sleep } from 'node:timers/promises'
import { crdt, defineMap, open } from 'troupe'

const likes = defineMap('likes', { consistency: 'eventual', merge: crdt.counter() })

const [n1, n3] = [await clientOf('n1'), await clientOf('n3')]
const post = `post-${Date.now()}`
const counts = () => Promise.all([n1, n3].map(async (side) => (await side.map(likes).get(post))?.value))

while ((await n3.cluster.status()).accepts?.strong !== 'none') await sleep(100)
await n1.map(likes).change(post, (count) => count.add(2))
await n3.map(likes).change(post, (count) => count.add(1))
const apart = await counts()
console.log(`during the cut: n1 counts ${apart[0]}, n3 counts ${apart[1]}`)

let merged = apart
while (merged[0] !== merged[1]) merged = await sleep(100).then(counts)
console.log(`after the cut: n1 counts ${merged[0]}, n3 counts ${merged[1]}`)
await Promise.all([n1.close(), n3.close()])

/**
 * A client chooses the node that takes its eventual writes, and stays with it. This one tries until it has chosen `node`.
 *
 * @param {string} node
 */
async function clientOf(node) {
  const any = await open()
  const { members } = await any.cluster.status()
  await any.close()
  const connect = members.filter((member) => member.node === node).map(({ address }) => address)
  for (;;) {
    const client = await open({ connect })
    if ((await client.cluster.status()).answeredBy === node) return client
    await client.close()
  }
}
