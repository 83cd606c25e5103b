/** Finds the sides of a cut network, and says what each of them accepts. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Acceptance, ClusterStatus, MemberStatus } from '../../../../contract/contract.ts'
import { isServing } from '../../../../contract/model/status.ts'
import { askAndClose } from '../../client/client-command.ts'
import type { ClientOptions, Terminal } from '../../line/command.ts'
import { columns } from '../../terminal/layout.ts'
import { elapsed } from '../../terminal/text.ts'

/** Nodes that reach each other. */
export interface Side {
  readonly nodes: readonly string[]
  readonly accepts: Acceptance
}

const TIMEOUT_MS = 1_500

/** Returns the side of the node that gave the status, and those of nodes that it does not reach but this program does. */
export async function sidesOf(
  status: ClusterStatus,
  terminal: Terminal,
  options: ClientOptions,
): Promise<readonly Side[]> {
  const lost = status.members.filter(({ state, address }) => state === 'down' && address !== '')
  /** Asks a single node. Undefined if it does not answer in time. */
  const askAlone = ({ address }: MemberStatus): Promise<ClusterStatus | undefined> => {
    const asked = terminal
      .connectNode(address, options)
      .then((client) => askAndClose(client, ({ troupe }) => troupe.cluster.status({ timeout: TIMEOUT_MS })))
    return Promise.race([asked.catch(() => undefined), sleep(TIMEOUT_MS, undefined)])
  }
  const others = await Promise.all(lost.map(askAlone))
  const sides = new Map<string, Side>()
  for (const found of [status, ...others]) {
    if (found?.accepts === undefined) continue
    const nodes = found.members.filter(isServing).map(({ node }) => node)
    if (!sides.has(nodes.join())) sides.set(nodes.join(), { nodes, accepts: found.accepts })
  }
  return [...sides.values()]
}

/** A table of what each side accepts; `''` if no node has told that. */
export async function sidesTable(sides: readonly Side[]): Promise<string> {
  const rows = sides.map(({ nodes, accepts }) => [nodes.join(' '), ...cells(accepts)])
  if (rows.length === 0) return ''
  return columns([['THESE NODES ACCEPT', 'STRONG MAPS', 'STALE READS', 'EVENTUAL MAPS', 'PAXOS MAPS'], ...rows])
}

function cells({ strong, stale, staleMs, eventual, paxos }: Acceptance): readonly string[] {
  const age = strong === 'all' || stale === 'none' || staleMs === undefined ? '' : `, ${elapsed(staleMs)} old`
  return [extent(strong), `${extent(stale)}${age}`, eventual ? 'yes' : 'no', paxos ? 'yes' : 'no']
}

function extent(part: Acceptance['strong']): string {
  if (part === 'some') return 'some keys'
  return part === 'all' ? 'yes' : 'no'
}
