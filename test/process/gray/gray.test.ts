/** Lets one host or link of three real replicas work badly, and checks that the others go on and name it. */

import { spawnSync } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { sizeOf } from '../../campaign.ts'
import { hasPodNetwork } from '../../examples/chart/pod-network.ts'
import { until } from '../os-process.ts'
import { type HostOptions, Hosts, NODES } from './hosts.ts'
import { callsOf, compare, failuresOf, lossesOf, medianOf, type Note, type Period } from './judge.ts'

/** The first calls of a program load code, and create its entities. */
const WARM_UP_MS = 2000
/** Slower writes show that the machine is busy. Any fault would look harmless beside them. */
const USUAL_WRITE_MS = 50
const USUAL_MS = 3000
const RECOVERY_MS = 15_000
const JUDGED_MS = 5000
/** How long the last judged calls may take. */
const ANSWER_MS = 2000
/** The line in the log of a node that hands its leaderships over because of its score. */
const MOVED_BY_SCORE = /^.*"SLOW_NODE".*$/gm

interface Harm {
  /** The nodes that `troupe doctor` must name. */
  readonly culprits: readonly string[]
  /** The nodes whose calls may be slow. Default: the culprits. */
  readonly slow?: readonly string[]
  /** The nodes whose calls may fail. Default: the slow ones. */
  readonly failing?: readonly string[]
}

interface GrayCase extends HostOptions {
  readonly fault: string
  /** Returns when the fault has begun. It lasts until the test ends. */
  harm(hosts: Hosts, leader: string, follower: string): Promise<Harm> | Harm
}

const CASES: readonly GrayCase[] = [
  {
    fault: 'a slow link',
    hasProxy: true,
    harm(hosts, leader) {
      hosts.delay(leader, 200)
      return { culprits: [leader] }
    },
  },
  {
    fault: 'packet loss',
    async harm(hosts, leader) {
      await hosts.drop(leader, ['numgen random mod 100 < 30'])
      return { culprits: [leader] }
    },
  },
  {
    fault: 'a thin link of a returning node',
    async harm(hosts, leader, follower) {
      await hosts.replica(follower).end('SIGKILL')
      hosts.replica(leader).kill('SIGINT')
      await hosts.replica(leader).says('filled')
      // The copy takes 40 s.
      await hosts.narrow(follower, 8)
      hosts.start(follower)
      return { culprits: [follower], failing: [] }
    },
  },
  {
    fault: 'a thin link of the leader',
    async harm(hosts, leader) {
      await hosts.narrow(leader, 0.5)
      return { culprits: [leader] }
    },
  },
  {
    fault: 'one broken link',
    async harm(hosts, leader, follower) {
      const address = hosts.addressOf(follower)
      await hosts.drop(leader, [`ip saddr ${address}`], [`ip daddr ${address}`])
      return { culprits: [leader, follower], slow: [] }
    },
  },
  {
    fault: 'a flapping link',
    harm(hosts, leader) {
      hosts.repeat(async () => {
        for (const rules of [[''], []]) await Promise.all([hosts.drop(leader, rules), sleep(1500)])
      })
      return { culprits: [leader] }
    },
  },
  {
    fault: 'connections that die silently',
    async harm(hosts, leader) {
      const ports = await hosts.connections(leader)
      const to = ports.map(([local, remote]) => `tcp sport ${remote} tcp dport ${local}`)
      const from = ports.map(([local, remote]) => `tcp sport ${local} tcp dport ${remote}`)
      await hosts.drop(leader, to, from)
      return { culprits: [] }
    },
  },
  {
    fault: 'a slow disk',
    harm(hosts, leader) {
      hosts.disks.set(leader, { syncMs: 500 })
      return { culprits: [leader] }
    },
  },
  {
    fault: 'a hanging disk',
    harm(hosts, leader) {
      hosts.disks.set(leader, { isStuck: true })
      return { culprits: [leader] }
    },
  },
  ...[100, 400].map((periodMs) => ({
    fault: `a starved processor that runs every ${periodMs} ms`,
    harm(hosts: Hosts, leader: string) {
      hosts.repeat(async () => {
        hosts.replica(leader).kill('SIGSTOP')
        await sleep(0.95 * periodMs)
        hosts.replica(leader).kill('SIGCONT')
        await sleep(0.05 * periodMs)
      })
      return { culprits: [leader] }
    },
  })),
]

async function begin(options: HostOptions): Promise<Hosts> {
  const hasTools = hasPodNetwork && spawnSync('sh', ['-ec', 'nft -v; tc -V; ss -V']).status === 0
  if (!hasTools) throw new Error('this campaign needs the namespaces of Linux, `ip`, `tc`, `ss` and `nft`')
  const hosts = new Hosts(options)
  onTestFinished(() => hosts.close())
  await hosts.begin()
  return hosts
}

async function pass(duration: number): Promise<Period> {
  const from = Date.now()
  await sleep(duration)
  return [from, Date.now()]
}

/** Notes calls of the followers. Those of the leader are faster, but any node may lose that advantage. */
async function usualCalls(hosts: Hosts, followers: readonly string[]): Promise<readonly Note[]> {
  await sleep(WARM_UP_MS)
  let calls: readonly Note[] = []
  await until(async () => {
    const period = await pass(USUAL_MS)
    calls = followers.flatMap((node) => callsOf(hosts.replica(node), period))
    return medianOf(calls, 'write') < USUAL_WRITE_MS
  })
  return calls
}

/** Lets a node read the ledger, which must have the keys of all replicas. */
async function expectWholeLedger(hosts: Hosts, node: string): Promise<void> {
  const calls = hosts.started.flatMap((replica) => callsOf(replica))
  const auditor = hosts.replica(node)
  auditor.kill('SIGHUP')
  await auditor.says('audited')
  const keys = new Set<string>(JSON.parse(auditor.stdout.match(/^\[.*\]$/m)?.[0] ?? '[]'))
  expect.soft(lossesOf(calls, keys), 'the lost keys').toEqual([])
}

async function expectDiagnosis(hosts: Hosts, culprits: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await hosts.operate('doctor')
  const { problems = [] }: { problems?: readonly { code: string; message: string }[] } = JSON.parse(stdout || '{}')
  const text = problems.map((problem) => `${problem.code}: ${problem.message}`).join('\n')
  const named = NODES.filter((node) => new RegExp(`\\b${node}\\b`).test(text))
  const expected = { code: culprits.length === 0 ? 0 : 1, named: culprits.toSorted() }
  expect.soft({ code, named }, `doctor said: ${text}${stderr}`).toEqual(expected)
  return text
}

test.for(CASES)('healthy nodes are fast again 15 s after $fault, and `doctor` names the culprits', async (row) => {
  const hosts = await begin(row)
  const leader = await hosts.leader()
  const [follower = '', bystander = ''] = NODES.filter((node) => node !== leader)
  const usual = await usualCalls(hosts, [follower, bystander])
  const { culprits, slow = culprits, failing = slow } = await row.harm(hosts, leader, follower)
  await sleep(RECOVERY_MS)
  const judged = await pass(JUDGED_MS)
  await sleep(ANSWER_MS)

  const report = [`${row.fault}, with the leader ${leader}`]
  for (const node of NODES) {
    const calls = callsOf(hosts.replica(node), judged)
    const medians = compare(usual, calls)
    report.push(`${node}: ${medians.map(({ text }) => text).join(', ')}`)
    expect.soft(failing.includes(node) ? [] : failuresOf(calls), `the failed calls of ${node}`).toEqual([])
    const tooSlow = medians.flatMap(({ text, isSlow }) => (isSlow ? text : []))
    expect.soft(slow.includes(node) ? [] : tooSlow, `the slow calls of ${node}`).toEqual([])
  }
  console.log([...report, await expectDiagnosis(hosts, culprits)].join('\n'))
  await expectWholeLedger(hosts, bystander)
  // The last test relies on this line.
  expect(hosts.replica(leader).stderr).toMatch(row.hasProxy === true ? MOVED_BY_SCORE : '')
})

const LOAD_MS = 1000 * sizeOf('gray-failures', 600)

test('the score moves no leader of a healthy cluster under load', { timeout: LOAD_MS + 300_000 }, async () => {
  const hosts = await begin({ writers: 16 })
  const loaded = await pass(LOAD_MS)
  await sleep(ANSWER_MS)
  expect.soft(hosts.started.flatMap(({ stderr }) => stderr.match(MOVED_BY_SCORE) ?? [])).toEqual([])
  expect.soft(failuresOf(hosts.started.flatMap((replica) => callsOf(replica, loaded)))).toEqual([])
  await expectWholeLedger(hosts, 'n1')
})
