/** Opens the map of a command, and reads the options that commands on maps share. */

import type { KnownMap } from '../../../api/data/map/catalogue.ts'
import type { TroupeMap } from '../../../api/data/map/map.ts'
import { handleOf, mapOfKind } from '../../../api/data/map/map-kind.ts'
import { checkName, placeOf } from '../../../api/data/name.ts'
import { defined } from '../../../base/argument.ts'
import type { Millis } from '../../../base/time.ts'
import type { WriteOptions } from '../../../contract/contract.ts'
import type { Client, Command, Terminal } from '../line/command.ts'
import type { CommandLine, Flags } from '../line/command-line.ts'
import type { Results } from '../line/result.ts'
import { callOptions, withClient } from './client-command.ts'
import { emptyMapNote, meantMap } from './map-name.ts'

export const READ_FLAG: Flags = {
  read: { value: 'LEVEL', help: 'linearizable (default), local, or the greatest age allowed, such as 500ms' },
}

export const IF_REVISION_FLAG: Flags = {
  'if-revision': {
    value: 'N',
    help: 'write only if the key has this revision, else fail with CONFLICT; 0: only if the key is absent',
  },
}

export const EXPIRY_FLAGS: Flags = {
  ttl: {
    value: 'DURATION',
    help: 'let the key expire after this long, such as 30s or 7d; default: as programs define the map',
  },
  'keep-ttl': { help: 'a present key keeps its own end; --ttl then counts only for a new key' },
}

/** A map of any kind. It refuses the calls and options that its kind does not have, with a coded error. */
export type AnyMap = TroupeMap<unknown>

type Access = 'read' | 'change' | 'delete' | 'clear'

/** Returns a note if the map has no keys at all. A command calls it when it has found nothing. */
export type EmptyNote = () => Promise<string | undefined>

type Use = (map: AnyMap, line: CommandLine, terminal: Terminal, emptyNote: EmptyNote) => Results

/** Runs a command that gets, sets, deletes or scans keys of the map in its first parameter. It sees values in conflict. */
export function withMap(access: Access, use: Use): Command['run'] {
  return running(access, use, mapOfKind)
}

/** Runs any other command on the map in its first parameter. Of values in conflict, it sees the newest. */
export function withHandle(access: Access, use: Use): Command['run'] {
  return running(access, use, handleOf)
}

function running(access: Access, use: Use, open: (client: Client, map: KnownMap) => object): Command['run'] {
  return (line, terminal) => {
    const isChanged = access === 'change'
    const needsTtl = isChanged && !line.has('ttl')
    const given = { name: line.parameter(0), isChanged, needsTtl, isCleared: access === 'clear' }
    checkName('the name of a map', placeOf(given.name).name)
    return withClient(line, terminal, async (client) => {
      const map = await meantMap(client, line, terminal, given)
      return use(Object.assign(open(client, map), { name: map.name }) as AnyMap, line, terminal, () =>
        emptyMapNote(client, map),
      )
    })
  }
}

/** Returns the options of a write: those of `--timeout`, `--if-revision`, `--ttl` and `--keep-ttl` that were given. */
export function writeOptions(line: CommandLine): WriteOptions {
  const keepTtl = line.has('keep-ttl') || undefined
  return { ...callOptions(line), ...defined({ ifRevision: line.revision('if-revision'), ttl: ttlOf(line), keepTtl }) }
}

export function ttlOf(line: CommandLine): Millis | undefined {
  return line.text('ttl') === 'never' ? Number.POSITIVE_INFINITY : line.milliseconds('ttl')
}
