/** Finds the queue or topic that a command names; for a misspelt name the error suggests the nearest one. */

import { type KindMap, MAP_KINDS, mapOfKind } from '../../../api/data/map/map-kind.ts'
import { placeOf } from '../../../api/data/name.ts'
import type { TroupeTopic } from '../../../api/message/topic.ts'
import { invalidArgument, nearestName } from '../../../base/argument.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { definitionOf } from '../../server/service/dataset.ts'
import type { Client } from '../line/command.ts'
import type { CommandLine, Flags } from '../line/command-line.ts'

/** The flag that says how a map was defined. */
export const KIND_FLAG: Flags = {
  kind: { value: 'KIND', help: `how programs define the map: ${MAP_KINDS.join(', ')}; default: strong` },
}

/** Opens the map with this full name, of the kind that `--kind` names. */
export function mapNamed(client: Client, line: CommandLine, name: string): KindMap {
  const given = line.text('kind') ?? 'strong'
  const kind = MAP_KINDS.find((name) => name === given)
  if (kind === undefined) throw line.wrong(`--kind must be ${MAP_KINDS.join(', ')}, got ${given}`)
  return mapOfKind(client, kind, placeOf(name))
}

export async function checkQueue(client: Client, name: string, options: CallOptions): Promise<void> {
  const known = await client.cluster.queues(options)
  if (!known.some((queue) => queue.name === name)) throw unknown('queue', name, known)
}

export async function knownTopic(client: Client, name: string, options: CallOptions): Promise<TroupeTopic<unknown>> {
  const known = await client.cluster.topics(options)
  const found = known.find((topic) => topic.name === name)
  if (found === undefined) throw unknown('topic', name, known)
  return client.topic(definitionOf(found))
}

function unknown(kind: 'queue' | 'topic', name: string, known: readonly { readonly name: string }[]): Error {
  const names = known.map((dataset) => dataset.name)
  const near = nearestName(name, names) ?? names.find((other) => other.startsWith(`${name}@`))
  const hint = near === undefined ? `run 'troupe ${kind}s' to list them` : `did you mean '${near}'?`
  return invalidArgument(`there is no ${kind} '${name}'; ${hint}`)
}
