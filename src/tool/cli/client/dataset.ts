/** Finds the queue or topic that a command names; for a misspelt name the error suggests the nearest one. */

import type { TroupeTopic } from '../../../api/message/topic.ts'
import { invalidArgument, nearestName } from '../../../base/argument.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { definitionOf, KIND, queueNames } from '../../operation/dataset.ts'
import type { Client } from '../line/command.ts'
import type { Flags } from '../line/command-line.ts'
import { flagsOf } from '../line/option-flag.ts'

/** How long a command waits for the list of members, if it needs it only for a note. */
const MEMBERS_MS = 5000

/** The flag that says how a map was defined. */
export const KIND_FLAG: Flags = flagsOf({ kind: KIND })

export async function checkQueue(client: Client, name: string, options: CallOptions): Promise<void> {
  const known = await queueNames(client, name, options)
  if (!known.includes(name)) throw unknown('queue', name, known)
}

export async function knownTopic(client: Client, name: string, options: CallOptions): Promise<TroupeTopic<unknown>> {
  const known = await client.cluster.topics(options)
  const found = known.find((topic) => topic.name === name)
  if (found !== undefined) return client.topic(definitionOf(found))
  const names = known.map((topic) => topic.name)
  throw unknown('topic', name, names)
}

function unknown(kind: 'queue' | 'topic', name: string, names: readonly string[]): Error {
  return invalidArgument(`there is no ${kind} '${name}'; ${nameHint(kind, name, names)}`)
}

/** Suggests the name that somebody may have meant, or else the command that lists all of this kind. */
export function nameHint(kind: string, name: string, names: readonly string[]): string {
  const near = nearestName(name, names) ?? names.find((other) => other.startsWith(`${name}@`))
  return near === undefined ? `run 'troupe ${kind}s' to list them` : `did you mean '${near}'?`
}

/** Lists the members for a note; undefined if that fails, because a note must not stop a repair. */
export async function memberNames({ cluster }: Client): Promise<readonly string[] | undefined> {
  const status = await cluster.status({ timeout: MEMBERS_MS }).catch(() => undefined)
  return status?.members.map(({ node }) => node)
}
