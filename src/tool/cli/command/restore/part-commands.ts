/** `troupe map restore` and `troupe entity restore`: bring a part of a backup back into the running cluster. */

import { isOwnMap } from '../../../../api/data/map/catalogue.ts'
import { refuseEntities } from '../../../operation/dataset.ts'
import { CLIENT_FLAGS, withClient } from '../../client/client-command.ts'
import { KIND_FLAG } from '../../client/dataset.ts'
import type { Command } from '../../line/command.ts'
import type { Flags } from '../../line/command-line.ts'
import { NEEDS_PROGRAM } from '../data/entity-commands.ts'

const FLAGS: Flags = {
  until: { value: 'TIME', help: 'take the last moment of a target up to this time, such as 2031-12-24T18:00Z' },
  prefix: { value: 'TEXT', help: 'only the keys or ids that begin with this' },
  yes: { help: 'make the changes; default: only show them' },
  key: { value: 'FILE', help: 'the file of age-keygen that opens an encrypted backup' },
}
const NOTES = [
  `FILE is a backup or a target, as for 'troupe restore'. The command loads all of it into the system's temporary folder
(TMPDIR), and lists what differs. Without --yes, it then ends with the exit code 2.`,
  `The changes are ordinary writes, and no transaction. They replace what programs write meanwhile. After an interruption,
the same command makes the remaining changes.`,
]
const AWAITS = (): string => 'the backup, which it reads'

const ofMap: Command = {
  name: 'map restore',
  summary: 'put the keys of a map back as they were at a time',
  parameters: ['MAP', 'FILE'],
  flags: { ...FLAGS, ...KIND_FLAG, ...CLIENT_FLAGS },
  examples: [
    ['troupe map restore users /mnt/backups --until 2031-12-24T14:03Z', 'show what would change'],
    ['troupe map restore users monday.backup --prefix acme/ --yes', 'change only these keys'],
  ],
  notes: [
    ...NOTES,
    `Keys that were added since then are deleted. A key expires at its original time. Keys of leases stay as they are, and
values made by \`crdt\` are refused. A map may exceed its \`limit\` until a program writes to it.`,
  ],
  awaits: AWAITS,
  run: (line, terminal) => {
    const name = line.parameter(0)
    refuseEntities(name)
    if (isOwnMap(name.replace(/^[\w.-]+~/, '')))
      throw line.wrong(
        `${name} is only a part of Troupe's own data, such as that of workflows: 'troupe restore' loads all of it`,
      )
    return restoring('map')(line, terminal)
  },
}

const ofEntities: Command = {
  name: 'entity restore',
  summary: 'put entities back as they were at a time',
  parameters: ['ENTITY', 'FILE'],
  flags: { ...FLAGS, id: { value: 'ID', help: 'only this entity' }, ...CLIENT_FLAGS },
  examples: [
    ['troupe entity restore cart /mnt/backups --until 2031-12-24T14:03Z', 'show what would change'],
    ['troupe entity restore cart monday.backup --id ann --yes', 'change only this cart'],
  ],
  notes: [
    ...NOTES,
    `Each entity gets its state and its timers back, and no handler runs. A timer whose time has passed fires at once, also
if it has fired before. Entities that were created since then are deleted.`,
    NEEDS_PROGRAM,
  ],
  awaits: AWAITS,
  run: restoring('entity'),
}

export const PART_COMMANDS: readonly Command[] = [ofMap, ofEntities]

function restoring(kind: 'map' | 'entity'): Command['run'] {
  return (line, terminal) => {
    if (line.has('prefix') && line.has('id')) throw line.wrong(`'${line.name}' takes --prefix or --id, and not both`)
    return withClient(line, terminal, async (client) =>
      (await import('./restore-part.ts')).restorePart(kind, client, line, terminal),
    )
  }
}
