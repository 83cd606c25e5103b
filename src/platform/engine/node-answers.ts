/** Answers questions about this node and its process. */

import { statfs } from 'node:fs/promises'
import { badArgument } from '../../base/argument.ts'
import type { Millis, WallMillis } from '../../base/time.ts'
import type { Measured } from '../../native/engine/cluster/node/serve/inspection.ts'
import type { MemoryBudget } from '../../native/engine/cluster/node/shared/memory-budget.ts'
import type { AnswerQuestion } from '../../native/engine/cluster/node/shared/ports.ts'
import type { Log } from '../../telemetry/log/log.ts'
import type { LogStore } from '../../telemetry/log/store.ts'
import type { DiskFacts, NodeAnswers, NodeFacts, NodeQuestion } from '../../telemetry/node/facts.ts'
import type { NodeBackups } from '../backup/node-backups.ts'
import { timeSync } from '../disk/disk-probe.ts'
import { VERSION } from '../system/version.ts'
import type { LoopWatch } from '../thread/loop-watch.ts'

const LONGEST_SAMPLE_MS = 10_000
const MOST_REPORTS = 100
/** The name that stands for a program without a node. No node can have this name. */
const CLIENT = '(client)'

export interface AnswerPorts {
  readonly node: string
  readonly cluster: string
  readonly dataDir: string | undefined
  readonly memory: Pick<MemoryBudget, 'limitBytes' | 'isShort'>
  readonly log: Log
  readonly events: LogStore
  readonly loop: Pick<LoopWatch, 'load' | 'delayMs'>
  readonly credentials: () => { readonly [Name in 'certificates' | 'formerSecret']: NodeFacts[Name] | undefined }
  /** Cuts the connections to other nodes for a time. */
  readonly split: (others: readonly string[], duration: Millis) => void
  readonly sizes: () => NodeAnswers['sizes']
  readonly backups?: Pick<NodeBackups, 'firstStart' | 'originalOf'> | undefined
  readonly measure: (sampleMs: number, done: (measured: Measured) => void) => void
}

export function nodeAnswers(ports: AnswerPorts): AnswerQuestion {
  const startedAt = Date.now()
  return (question, reply, fail) => {
    switch (question.type) {
      case 'facts': {
        const received = Date.now()
        const about = { version: VERSION, startedAt }
        factsOf(ports, question, about)
          .then((facts) => reply({ ...facts, received, answered: Date.now() }))
          .catch(fail)
        return
      }
      case 'events':
        reply(ports.events.query(question.query) satisfies NodeAnswers['events'])
        return
      case 'sizes':
        reply(ports.sizes())
        return
      case 'firstStart':
        reply(ports.backups?.firstStart ?? null)
        return
      case 'isOriginal':
        reply(ports.backups?.originalOf === question.target)
        return
      case 'report':
        for (const event of question.events.slice(0, MOST_REPORTS)) ports.events.add({ ...event, node: CLIENT })
        reply(true)
        return
      case 'level':
        ports.log.levels.set(question.module, question.level)
        reply(true)
        return
      case 'split':
        split(ports, question)
        reply(true)
        return
      default:
        // Answer a question that only later versions of Troupe know with nothing.
        reply(null)
    }
  }
}

/** Carries out a drill. The name of the cluster protects others from a drill that was meant for a test cluster. */
function split(
  ports: AnswerPorts,
  { cluster, others, duration }: Extract<NodeQuestion, { readonly type: 'split' }>,
): void {
  if (cluster !== ports.cluster)
    throw badArgument('the cluster of a drill', `'${ports.cluster}', to which node '${ports.node}' belongs`, cluster)
  ports.split(others, duration)
  const [code, message] =
    duration === 0
      ? (['DRILL_ENDED', 'a drill that cut the network was ended early'] as const)
      : (['DRILL', `a drill cuts this node off from ${others.join(', ')} for ${duration / 1000} s`] as const)
  ports.log.add({ level: 'warn', module: 'network', code, message })
}

async function factsOf(
  { node, dataDir, memory, loop, credentials, measure }: AnswerPorts,
  { sampleMs }: Extract<NodeQuestion, { readonly type: 'facts' }>,
  about: { readonly version: string; readonly startedAt: WallMillis },
): Promise<NodeFacts> {
  const measured = new Promise<Measured>((done) => measure(Math.min(LONGEST_SAMPLE_MS, Number(sampleMs) || 0), done))
  const disk = dataDir === undefined ? undefined : await diskFacts(dataDir)
  const { certificates = [], formerSecret } = credentials()
  return {
    node,
    ...about,
    pid: process.pid,
    ...(await measured),
    engineLoad: loop.load,
    engineDelayMs: loop.delayMs,
    memoryBytes: process.memoryUsage.rss(),
    memoryLimitBytes: memory.limitBytes,
    isMemoryShort: memory.isShort,
    dataDir,
    ...(disk === undefined ? {} : { disk }),
    ...(certificates.length === 0 ? {} : { certificates }),
    ...(formerSecret === undefined ? {} : { formerSecret }),
  }
}

/**
 * Describes the disk. Undefined if the disk does not answer, as when it is full: the node itself then reports the
 * failure.
 */
async function diskFacts(dataDir: string): Promise<DiskFacts | undefined> {
  try {
    const syncMs = await timeSync(dataDir)
    const { bavail, blocks, bsize } = await statfs(dataDir)
    return { freeBytes: bavail * bsize, totalBytes: blocks * bsize, syncMs }
  } catch {
    return undefined
  }
}
