/** Conformance cases of questions to single nodes. */

import type { CompleteDriver } from '../../contract/middleware/complete.ts'
import { type Case, casesOf, check, checkEqual } from './case.ts'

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
