/** `troupe place` and `placements`: the nodes on which tenants are. */

import { defined } from '../../../../base/argument.ts'
import { CLIENT_FLAGS, callOptions, onCluster } from '../../client/client-command.ts'
import type { Command } from '../../line/command.ts'
import { columns } from '../../terminal/layout.ts'
import { showingMoves } from './move-progress.ts'

const place: Command = {
  name: 'place',
  summary: 'move a tenant to a node, while programs use its data',
  parameters: ['TENANT'],
  flags: {
    on: { value: 'NODE', help: 'the node that is to lead the shard of this tenant' },
    anywhere: { help: 'let the cluster choose the node again' },
    ...CLIENT_FLAGS,
    timeout: { value: 'DURATION', help: 'wait no longer than this for the move, which goes on; default: no limit' },
  },
  examples: [
    ['troupe place tenant-7 --on n5', 'n5 leads a shard that has all keys of tenant-7, and no others'],
    ['troupe place tenant-7 --anywhere', 'tenant-7 is no longer bound to n5'],
  ],
  notes: [
    "A tenant is the part before the first slash of the keys in maps with `sharding: 'directory'`.",
    `Other nodes have copies of the data too, and one of them leads while NODE is down. If NODE leaves the cluster, the
tenant returns when a node of this name joins.`,
  ],
  run: onCluster(async (client, line, terminal) => {
    const [tenant, on] = [line.parameter(0), line.text('on')]
    if ((on === undefined) !== line.has('anywhere')) throw line.wrong("'place' needs either --on NODE or --anywhere")
    await showingMoves(
      client,
      terminal,
      client.cluster.placeTenant(tenant, { ...callOptions(line), ...defined({ on }) }),
    )
    const text = on === undefined ? `${tenant} can be on any node` : `${on} leads ${tenant}`
    return { json: { tenant, node: on ?? null }, text }
  }),
}

const placements: Command = {
  name: 'placements',
  summary: 'list the tenants that were placed on nodes',
  parameters: [],
  flags: CLIENT_FLAGS,
  examples: [
    ['troupe placements', 'one line per tenant'],
    ['troupe placements --json', 'for programs'],
  ],
  notes: ["All other tenants share shards: 'troupe where' tells the shard of a key."],
  run: onCluster(async (client, line) => {
    const placed = await client.cluster.placements(callOptions(line))
    const rows = placed.map(({ tenant, node, shard, leader, replicas }) => [
      tenant,
      node,
      String(shard),
      leader ?? '(none)',
      replicas.join(' '),
    ])
    return { json: placed, text: () => columns([['TENANT', 'ON', 'SHARD', 'LEADER', 'REPLICAS'], ...rows]) }
  }),
}

export const TENANT_COMMANDS: readonly Command[] = [place, placements]
