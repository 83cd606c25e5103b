/** Reads the README's table of patterns, and makes a program of its lines. */

import { textOf } from './blocks.ts'

export interface Pattern {
  readonly title: string
  readonly code: string
}

const [, section = ''] = /^## Patterns\n(.*?)^## /ms.exec(textOf('README.md')) ?? []

/** All rows below the head of the table. A row without a link or a line of code has an empty `title` or `code`. */
export const PATTERNS: readonly Pattern[] = section
  .split('\n')
  .filter((line) => line.startsWith('|'))
  .slice(2)
  .map((row) => ({ title: /^\| \[(.+?)\]\(/.exec(row)?.[1] ?? '', code: /\| `(.+)` \|$/.exec(row)?.[1] ?? '' }))

/** The definitions that the lines name. */
const READER = `
  import { crdt, defineActor, defineEntity, defineMap, defineQueue, defineSupervisor, defineTopic, defineWorkflow, open } from 'troupe'
  import { postgres } from 'troupe/postgres'
  const [users, stock] = [defineMap<string>('users'), defineMap<number>('stock')]
  const [emails, orders] = [defineQueue<{ to: string }>('emails'), defineTopic<{ id: number }>('orders')]
  const counter = defineActor('counter', { state: () => ({ n: 0 }), handlers: { add: (self) => ++self.state.n } })
  const cart = defineEntity('cart', {
    state: () => ({ items: [] as string[] }),
    handlers: { add: (self, item: string) => self.state.items.push(item) },
    queries: { items: (self) => self.state.items },
  })
  const order = defineWorkflow('order', (run, { item }: { item: string }) => run.step('ship', () => item + '-parcel'))
  async function checkOut() {}
  const troupe = await open({ entities: [cart], workflows: [order] })`

/** Prints the effects of the lines. */
const END = `
  const { waiting, delayed } = await troupe.queue(emails).stats()
  console.log(
    (await troupe.map(users).get('ann'))?.value,
    (await troupe.map(stock).get('tea'))?.value,
    waiting + delayed,
    office.name,
    await (await troupe.actors.lookup<typeof counter>('visits'))?.call.add(),
    ...(await troupe.entity(cart, 'cart-42').items()),
    await troupe.workflow(order).run('order-7').result(),
  )
  await troupe.close()`

/** A line that only defines something is also used, because the cluster checks some options only then. */
function statementOf({ code }: Pattern): string {
  if (code.startsWith('defineMap(')) return `await troupe.map(${code}).get('acme/key')`
  return code.startsWith('defineSupervisor(') ? `await troupe.spawn(${code})` : code
}

export function patternProgram(patterns: readonly Pattern[]): string {
  return [READER, ...patterns.map(statementOf), END].join('\n')
}
