/** `troupe actors`, `call`, `send` and `stop`: the actors of all programs in the cluster. */

import type { ActorInfo, ProgramActors } from '../../../../api/actor/inspect/census.ts'
import type { ActorRef } from '../../../../api/actor/process/actor-ref.ts'
import { TroupeError } from '../../../../base/error.ts'
import { LIST_ACTORS } from '../../../operation/cluster.ts'
import { CLIENT_FLAGS, callOptions, onCluster } from '../../client/client-command.ts'
import { commandOf, ON_CLUSTER } from '../../client/operation-command.ts'
import type { Client, Command } from '../../line/command.ts'
import type { CommandLine } from '../../line/command-line.ts'
import type { Results } from '../../line/result.ts'
import { JSON_VALUE_FLAG, parseValue } from '../../line/value.ts'
import { columns, inTree } from '../../terminal/layout.ts'
import { elapsed, show } from '../../terminal/text.ts'

const HEADS = ['ACTOR', 'NAME', 'ID', 'STATE', 'WAITING', 'OLDEST', 'HANDLED', 'RESTARTS']

const list = commandOf(LIST_ACTORS, ON_CLUSTER, {
  name: 'actors',
  parameters: [],
  examples: [
    ['troupe actors', 'each actor below the one that started it'],
    ['troupe actors --json | jq .lost', 'lost messages of each program'],
  ],
  notes: [
    `WAITING is the number of messages in the mailbox, and OLDEST the age of the oldest one. The messages of an isolated
actor wait in its thread, and are not counted. If a program has more than 1,000 actors, those with the longest mailboxes
are shown.`,
    'Actors belong to programs that use the cluster, not to its nodes. A program appears once it has started an actor.',
  ],
  run: async ({ perform }) => {
    const shown = await perform()
    const text = shown.length === 0 ? 'no program has actors' : () => Promise.all(shown.map(programText))
    return { jsonLines: shown, text }
  },
})

const call: Command = {
  name: 'call',
  summary: 'call a handler of an actor, and print its reply',
  parameters: ['ACTOR', 'HANDLER', '[VALUE…]'],
  flags: { ...JSON_VALUE_FLAG, ...CLIENT_FLAGS },
  examples: [
    ['troupe call visits get', 'by the name of the actor'],
    ['troupe call p4k2/7 add 5 --json-value', 'by its id, with the number 5'],
  ],
  notes: ['If the handler throws, the actor ends, as after any other call.'],
  awaits: () => "the actor's answer",
  run: withActor(async (actor, line) => {
    const name = line.parameter(1)
    const given = line.parameters(2).map((text) => parseValue(line, text)) as never[]
    const handlers = actor.with(callOptions(line)).call
    if (handlers[name] === undefined) throw line.wrong(`${String(actor)} has no handler '${name}'`)
    const reply = await handlers[name](...given)
    return { jsonLines: [reply], text: () => show(reply) }
  }),
}

const send: Command = {
  name: 'send',
  summary: 'send a message to an actor',
  parameters: ['ACTOR', 'VALUE'],
  flags: { ...JSON_VALUE_FLAG, ...CLIENT_FLAGS },
  examples: [['troupe send printer "hello"', `to the actor's \`message\`, or to the mailbox of a process`]],
  notes: ['The command ends when the message is in the mailbox.'],
  run: withActor(async (actor, line, client) => {
    actor.send(parseValue(line, line.parameter(1)))
    // Ask the actor's program something: signals to one program arrive in order, so the message is there when this
    // question is answered.
    await client.actors.find(actor.id, callOptions(line))
    return { json: { actor: actor.id }, text: 'sent' }
  }),
}

const stop: Command = {
  name: 'stop',
  summary: 'end an actor',
  parameters: ['ACTOR'],
  flags: { kill: { help: 'at once, without its waiting messages and clean-up' }, ...CLIENT_FLAGS },
  examples: [
    ['troupe stop visits', 'after the messages that wait already'],
    ['troupe stop visits --kill', 'even if it hangs'],
  ],
  notes: ['A supervisor may start the actor again.'],
  run: withActor(async (actor, line) => {
    if (line.has('kill')) {
      actor.exit('kill')
      await actor.ended(callOptions(line))
    } else await actor.stop('normal', callOptions(line))
    return { json: { actor: actor.id }, text: 'stopped' }
  }),
}

export const ACTOR_COMMANDS: readonly Command[] = [list, call, send, stop]

/** Runs a command on the only actor with the given name or id. */
function withActor(use: (actor: ActorRef, line: CommandLine, client: Client) => Results): Command['run'] {
  return onCluster(async (client, line) => {
    const name = line.parameter(0)
    const [actor, ...others] = await client.actors.find(name, callOptions(line))
    if (actor === undefined) {
      const message = `no actor has the name or id '${name}': choose one that 'troupe actors' lists`
      throw new TroupeError('ACTOR_ENDED', message, { details: { reason: 'noproc' } })
    }
    if (others.length === 0) return use(actor, line, client)
    const ids = [actor, ...others].map(({ id }) => id)
    const message = `${ids.length} actors have the name '${name}': pass ${ids.join(' or ')}`
    throw new TroupeError('CONFLICT', message, { details: { actors: ids } })
  })
}

async function programText({ program, isSilent, count, lost, actors }: ProgramActors): Promise<string> {
  if (isSilent) return `PROGRAM ${program} does not answer: its event loop may be blocked`
  const head = `PROGRAM ${program}: ${count} actors, ${lost} lost messages`
  const more = count - actors.length
  const rows = [HEADS, ...inTree(actors, (actor) => actor).map(([actor, depth]) => rowOf(actor, depth))]
  return [head, await columns(rows), ...(more > 0 ? [`… and ${more} more`] : [])].join('\n')
}

function rowOf(actor: ActorInfo, depth: number): readonly string[] {
  const { type, name, id, state, waiting, oldestMs, handled, restarts } = actor
  const oldest = waiting === 0 ? '-' : elapsed(oldestMs)
  return [`${'  '.repeat(depth)}${type}`, name ?? '-', id, state, `${waiting}`, oldest, `${handled}`, `${restarts}`]
}
