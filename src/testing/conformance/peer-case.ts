/** Conformance cases of messages between programs, and of questions to single nodes. */

import type { Membership, Peer, PeerHandler, Peers } from '../../contract/contract.ts'
import type { CompleteDriver } from '../../contract/middleware/complete.ts'
import { bytes, type Case, type CaseContext, casesOf, check, checkEqual } from './case.ts'

/** How often a case looks whether something has happened, and for how long. */
const STEP_MS = 20
const STEPS = 500

/** A program that joins, and records the events of its peers. */
class RecordingPeer implements PeerHandler {
  /** The present peers, by the name with which each has joined. */
  readonly peers = new Map<string, Peer>()
  readonly events: string[] = []
  readonly membership: Membership
  readonly #name: string

  constructor(peers: Peers, room: string, name: string) {
    this.#name = name
    this.membership = peers.join(room, bytes(name), this)
  }

  joined(peer: Peer): void {
    this.peers.set(text(peer.info), peer)
    this.events.push(`${text(peer.info)} joined`)
  }

  left(peer: Peer): void {
    this.peers.delete(text(peer.info))
    this.events.push(`${text(peer.info)} left`)
  }

  received(peer: Peer, message: Uint8Array): void {
    this.events.push(`${text(peer.info)}: ${message.length > 100 ? message.length : text(message)}`)
  }

  hasRoom(peer: Peer): void {
    this.events.push(`${text(peer.info)} has room`)
  }

  send(to: string, message: Uint8Array): boolean {
    const peer = this.peers.get(to)
    check(peer !== undefined, `${this.#name} must see ${to}`)
    return peer.send(message)
  }
}

function text(info: Uint8Array): string {
  return new TextDecoder().decode(info)
}

async function until({ sleep }: CaseContext, holds: () => boolean, promise: string): Promise<void> {
  for (let step = 0; step < STEPS && !holds(); step++) await sleep(STEP_MS)
  check(holds(), promise)
}

/** Joins two programs, and waits until each knows that the other has joined. */
async function pair(context: CaseContext): Promise<readonly [RecordingPeer, RecordingPeer]> {
  const { peers } = context.driver
  const [ann, bob] = [new RecordingPeer(peers, context.name, 'ann'), new RecordingPeer(peers, context.name, 'bob')]
  await until(context, () => ann.peers.size === 1 && bob.peers.size === 1, 'both programs must see each other')
  return [ann, bob]
}

export const PEER_CASES: readonly Case[] = casesOf({
  async 'programs that join under the same name see each other, but not themselves'(context) {
    const [ann, bob] = await pair(context)
    new RecordingPeer(context.driver.peers, `${context.name}-other`, 'cyd')
    const late = new RecordingPeer(context.driver.peers, context.name, 'dan')
    await late.membership.ready
    checkEqual([...late.peers.keys()].sort(), ['ann', 'bob'], 'peers when `ready` resolves')
    await until(context, () => ann.peers.size === 2, 'ann must see bob and dan')
    checkEqual([...ann.peers.keys()], ['bob', 'dan'], 'peers')
    checkEqual(ann.peers.get('bob')?.id, bob.membership.id, 'id of bob')
    check(new Set([ann, bob, late].map(({ membership }) => membership.id)).size === 3, 'the ids must differ')
  },
  async 'messages from one program to another arrive once, in order and unchanged'(context) {
    const [ann, bob] = await pair(context)
    const messages = Array.from({ length: 200 }, (_, at) => `${at}`)
    const buffer = new Uint8Array(3)
    for (const message of messages) {
      const { written } = new TextEncoder().encodeInto(message, buffer)
      check(ann.send('bob', buffer.subarray(0, written)), 'a few bytes must fit')
      if (message === '100') await context.sleep(STEP_MS)
    }
    bob.send('ann', new Uint8Array(0))
    await until(context, () => bob.events.length > 200 && ann.events.length > 1, 'all messages must arrive')
    checkEqual(bob.events, ['ann joined', ...messages.map((message) => `ann: ${message}`)], 'events of bob')
    checkEqual(ann.events, ['bob joined', 'bob: '], 'events of ann')
  },
  async 'a peer is refused more messages than its buffer can hold, until it has room'(context) {
    const [ann, bob] = await pair(context)
    const message = new Uint8Array(100_000)
    let sent = 0
    while (sent < 100 && ann.send('bob', message)) sent++
    check(sent > 0 && sent < 100, 'the buffer must have room for some messages, and a limit')
    await until(context, () => ann.events.includes('bob has room'), 'the sender must be told when there is room')
    check(ann.send('bob', bytes('last')), 'the buffer must have room again')
    await until(context, () => bob.events.includes('ann: last'), 'the last message must arrive')
    const wanted = ['ann joined', ...Array.from({ length: sent }, () => 'ann: 100000'), 'ann: last']
    checkEqual(bob.events, wanted, 'events of bob')
  },
  async 'other programs see a program leave only after its last message, and it gets no further message'(context) {
    const [ann, bob] = await pair(context)
    const peer = bob.peers.get('ann')
    ann.send('bob', bytes('bye'))
    ann.membership.leave()
    await until(context, () => bob.events.includes('ann left'), 'bob must be told that ann has left')
    checkEqual(bob.events, ['ann joined', 'ann: bye', 'ann left'], 'events of bob')
    checkEqual(peer?.send(bytes('too late')), true, 'the result of a message to a peer that has left')
    await context.sleep(STEP_MS)
    checkEqual(ann.events, ['bob joined'], 'events of ann')
  },
})

const FACTS = { type: 'facts', sampleMs: 0 } as const

/** Returns the names of the members; that of the answering node if a new cluster has no members yet. */
async function membersOf(driver: CompleteDriver): Promise<readonly string[]> {
  const { members, answeredBy = '' } = await driver.status({})
  return members.length === 0 ? [answeredBy] : members.map(({ node }) => node)
}

export const NODE_CASES: readonly Case[] = casesOf({
  async 'a node describes itself, and a node that does not exist has no answer'({ driver }) {
    const { nodes } = driver
    const members = await membersOf(driver)
    for (const node of members) checkEqual((await nodes.ask(node, FACTS, {}))?.node, node, 'the name of the node')
    checkEqual(await nodes.ask('nobody', FACTS, {}), undefined, 'the answer of no node')
  },
  async 'an event that a program reports is among the events of a node'({ driver, name }) {
    const { nodes } = driver
    const event = { time: 1, level: 'warn', module: 'test', code: 'TESTED', message: name } as const
    await nodes.ask('', { type: 'report', events: [event] }, {})
    const asked = (await membersOf(driver)).map((node) =>
      nodes.ask(node, { type: 'events', query: { module: 'test' } }, {}),
    )
    const found = (await Promise.all(asked)).flatMap((events) => events ?? [])
    check(
      found.some(({ message }) => message === name),
      'the reported event must be found',
    )
  },
})
