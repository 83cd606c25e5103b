/** Reads the values of options, and checks them. `name` is the option or variable that an error names. */

import { badArgument, checkChoice, checkInteger, invalidArgument } from '../../base/argument.ts'
import { checkedDuration, type Duration, millisOf } from '../../base/duration.ts'
import { isNodeId, type NodeId } from '../../base/identity.ts'
import type { Millis } from '../../base/time.ts'
import type { FacetDriver } from '../../contract/contract.ts'
import { isNamespace } from '../../contract/convention/namespace.ts'
import { acceptDriver } from '../../contract/middleware/complete.ts'
import { type AcceptedDrivers, acceptDrivers } from '../../contract/middleware/drivers.ts'
import { LOG_LEVELS } from '../../telemetry/log/event.ts'
import { type LevelTable, readLevels } from '../../telemetry/log/levels.ts'
import type { Logger } from '../../telemetry/log/logger.ts'
import { checkDefinition } from '../data/name.ts'
import type { EntityDefinition } from '../entity/definition/entity.ts'
import type { Around } from '../message/around.ts'
import type { WorkflowDefinition } from '../workflow/definition/workflow.ts'
import { type Address, parseAddress } from './address.ts'

export const LEAST_SECRET_BYTES = 32

export type Reader<Value> = (raw: unknown, name: string) => Value

export function text(raw: unknown, name: string): string {
  if (typeof raw !== 'string' || raw === '') throw badArgument(name, 'a string of at least 1 character', raw)
  return raw
}

export function addresses(raw: unknown, name: string): readonly Address[] {
  if (!Array.isArray(raw) || raw.length === 0) {
    throw badArgument(name, "an array of at least one 'host:port'", raw)
  }
  return raw.map((item: unknown) => parseAddress(text(item, name)))
}

export function names(raw: unknown, name: string): readonly string[] {
  if (!Array.isArray(raw)) throw badArgument(name, 'an array of host names', raw)
  return raw.map((item: unknown) => parseAddress(`${text(item, name)}:1`).host.toLowerCase())
}

export function id(raw: unknown, name: string): NodeId {
  const given = text(raw, name)
  if (!isNodeId(given)) throw badArgument(name, '1 to 64 characters of A-Z a-z 0-9 . _ -', given)
  return given
}

export function namespace(raw: unknown, name: string): string {
  const given = text(raw, name)
  if (!isNamespace(given)) throw badArgument(name, "1 to 64 characters of A-Z a-z 0-9 . _ -, or '*'", given)
  return given
}

export function secret(raw: unknown, name: string): string {
  const bytes = typeof raw === 'string' ? new TextEncoder().encode(raw).length : 0
  if (typeof raw === 'string' && bytes >= LEAST_SECRET_BYTES) return raw
  // Never show the secret in this error, even if it has the wrong type, because errors are logged.
  const given = typeof raw === 'string' ? `${bytes} bytes` : 'a value of another type'
  throw invalidArgument(`\`${name}\` must be a string of at least ${LEAST_SECRET_BYTES} bytes, got ${given}`)
}

export function oneOf<const Choice extends string>(...choices: Choice[]): Reader<Choice> {
  return (raw, name) => {
    checkChoice(name, raw, choices)
    return raw as Choice
  }
}

export function duration(least: Duration, most: Duration): Reader<Millis> {
  return (raw, name) => checkedDuration(name, raw, millisOf(least), millisOf(most))
}

/** The least and the most memory of a node, in MB. */
const MEMORY_MB: readonly [least: number, most: number] = [128, 16_777_216]

/** Reads an amount of memory. Returns it in MB. */
export function memory(raw: unknown, name: string): number {
  const [, count, unit] = /^(\d+) ?(MB|GB)$/i.exec(typeof raw === 'string' ? raw : '') ?? []
  const [least, most] = MEMORY_MB
  const megabytes = Number(count) * (unit?.toUpperCase() === 'GB' ? 1024 : 1)
  if (megabytes >= least && megabytes <= most) return megabytes
  throw badArgument(name, `a whole number of MB or GB, from '${least} MB', such as '512 MB'`, raw)
}

export function copies(raw: unknown, name: string): number {
  if (raw === 3 || raw === 5) return raw
  throw badArgument(name, '3 or 5', raw)
}

export function integer(least: number, most: number): Reader<number> {
  return (raw, name) => {
    checkInteger(name, raw as number, least, most)
    return raw as number
  }
}

export function driver(raw: unknown, name: string): FacetDriver {
  return acceptDriver(name, raw, 'a driver, such as memoryDriver()')
}

export function drivers(raw: unknown, name: string): AcceptedDrivers {
  if (typeof raw !== 'object' || raw === null) throw badArgument(name, 'an object such as { queues: driver }', raw)
  return acceptDrivers(name, raw)
}

export function levels(raw: unknown, name: string): LevelTable {
  const table = readLevels(text(raw, name))
  if (table !== undefined) return table
  throw badArgument(name, `one of ${LOG_LEVELS.join(', ')}, or a list such as 'info,disk=debug'`, raw)
}

export function logger(raw: unknown, name: string): Logger {
  const methods = typeof raw === 'object' && raw !== null ? (raw as Partial<Logger>) : {}
  if (LOG_LEVELS.every((level) => typeof methods[level] === 'function')) return raw as Logger
  throw badArgument(name, `an object with the methods ${LOG_LEVELS.join(', ')}`, raw)
}

export function around(raw: unknown, name: string): Around {
  if (typeof raw === 'function') return raw as Around
  throw badArgument(name, 'a function such as `(work, next) => next()`', raw)
}

export function entities(raw: unknown, name: string): readonly EntityDefinition[] {
  return definitionsOf<EntityDefinition>(raw, name, 'entity')
}

export function workflows(raw: unknown, name: string): readonly WorkflowDefinition[] {
  return definitionsOf<WorkflowDefinition>(raw, name, 'workflow')
}

function definitionsOf<Definition extends EntityDefinition | WorkflowDefinition>(
  raw: unknown,
  name: string,
  kind: Definition['kind'],
): readonly Definition[] {
  if (!Array.isArray(raw)) throw badArgument(name, 'an array of definitions', raw)
  const definitions = raw as readonly Definition[]
  for (const definition of definitions) checkDefinition(`an element of \`${name}\``, definition, kind)
  const names = definitions.map((definition) => definition.name)
  const repeated = names.find((each, at) => names.indexOf(each) !== at)
  if (repeated !== undefined) throw badArgument(name, 'definitions with different names', repeated)
  return definitions
}
