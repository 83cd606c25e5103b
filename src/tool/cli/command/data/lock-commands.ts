/** `troupe lock` and `locks`: hold a lock while a command runs, and list locks. */

import { hostname } from 'node:os'
import type { Lock, LockState, ReadWriteLockOptions } from '../../../../api/data/lock/lock.ts'
import { defined } from '../../../../base/argument.ts'
import { aborted } from '../../../../call/aborts.ts'
import { LIST_LOCKS } from '../../../operation/cluster.ts'
import { isWorkflowLock } from '../../../server/workflow/data.ts'
import { CLIENT_FLAGS, CREDENTIAL_FLAGS, childEnvironment, onCluster } from '../../client/client-command.ts'
import { commandOf, ON_CLUSTER } from '../../client/operation-command.ts'
import type { Client, Command, Terminal } from '../../line/command.ts'
import type { CommandLine } from '../../line/command-line.ts'
import { failed, following, listing, type Result } from '../../line/result.ts'
import { CommandNotRunnable, NOT_FOUND, runChild } from '../../terminal/child-process.ts'
import { row, show } from '../../terminal/text.ts'

const lock: Command = {
  name: 'lock',
  summary: 'run a command while holding a lock',
  parameters: ['NAME'],
  takesCommand: true,
  flags: {
    shared: { help: 'share the lock with other holders that share it' },
    'no-wait': { help: 'fail with LOCKED if another process holds the lock' },
    ttl: { value: 'DURATION', help: 'how long this process may be out of touch before it loses the lock; default 10s' },
    'lock-delay': { value: 'DURATION', help: 'how long the lock stays closed after its holder was lost; default 0' },
    connect: CLIENT_FLAGS.connect,
    ...CREDENTIAL_FLAGS,
    namespace: CLIENT_FLAGS.namespace,
    timeout: { value: 'DURATION', help: 'wait no longer than this for the lock; default: no limit' },
    json: { help: 'without a command: print name and token as JSON' },
    help: CLIENT_FLAGS.help,
  },
  examples: [
    ['troupe lock nightly -- ./backup.sh', 'at most one at a time in the whole cluster'],
    ['troupe lock nightly --no-wait -- ./backup.sh', 'not at all if the lock is taken'],
    [`troupe lock billing -- sh -c 'psql -v fence="$LOCK_TOKEN" -f bill.sql'`, 'pass the fencing token on'],
    ['troupe lock billing', 'hold it until Ctrl-C'],
  ],
  notes: [
    `The environment of the command has LOCK_NAME and LOCK_TOKEN. The token grows with every grant: let the receiver of
the command's writes refuse lower tokens, because a suspended holder may write after it has lost the lock.`,
    `The lock is released when the command ends, and the exit code is that of the command, or 127 if it cannot be run.
If the lock is lost, because no node could be reached for its ttl, the command gets SIGTERM, after 5 s SIGKILL, and
the exit code is 1.`,
  ],
  awaits: awaitedHolders,
  run: onCluster(holdLock),
}

const locks = commandOf(LIST_LOCKS, ON_CLUSTER, {
  name: 'locks',
  parameters: ['[NAME]'],
  flags: {
    watch: { help: 'with NAME: print the holder now and after each change, until Ctrl-C' },
    own: { help: 'list the locks of workflows too' },
  },
  examples: [
    ['troupe locks', 'all locks that are held'],
    ['troupe locks scheduler --watch', 'each change of the leader'],
  ],
  notes: [
    `The list includes semaphores and the locks behind elections and singletons. VALUE is what the holder gave as its
description.`,
  ],
  awaits: () => undefined,
  run: async ({ perform, subject: client, line, terminal }) =>
    line.has('watch') ? watchLock(client, line, terminal) : locksResult(await perform(), line),
})

export const LOCK_COMMANDS: readonly Command[] = [lock, locks]

async function* holdLock(client: Client, line: CommandLine, terminal: Terminal): AsyncGenerator<Result> {
  const stop = terminal.interruption()
  const held = await acquired(client, line, stop)
  if (held === undefined) return
  try {
    if (line.command.length > 0) yield await runWhileHolding(held, line, terminal, stop)
    else {
      const { name, token } = held
      yield { json: { name, token }, text: `holding ${name} with token ${token} until Ctrl-C` }
      await aborted(stop, held.signal)
    }
    held.signal.throwIfAborted()
  } finally {
    await held.release().catch(() => undefined)
  }
}

function thisHolder(): string {
  return `${hostname()} pid ${process.pid}`
}

async function awaitedHolders(line: CommandLine, client: Client): Promise<string | undefined> {
  for await (const { name, holders } of client.observe(line.parameter(0))) {
    if (holders.some(({ value }) => value === thisHolder())) break
    const who = holders.map(({ value, program }) => show(program ?? value)).join(', ')
    return who === '' ? `the end of the lock delay of ${name}` : `${who} to release the lock ${name}`
  }
  return undefined
}

/** Acquires the lock. Undefined when the user has interrupted the wait. */
async function acquired(client: Client, line: CommandLine, signal: AbortSignal): Promise<Lock | undefined> {
  const options: ReadWriteLockOptions = {
    signal,
    timeout: line.milliseconds('timeout') ?? Number.POSITIVE_INFINITY,
    wait: !line.has('no-wait'),
    shared: line.has('shared'),
    value: thisHolder(),
    ...defined({ ttl: line.milliseconds('ttl'), lockDelay: line.milliseconds('lock-delay', 0) }),
  }
  try {
    return await client.lock(line.parameter(0), options)
  } catch (error) {
    if (signal.aborted) return undefined
    throw error
  }
}

async function runWhileHolding(held: Lock, line: CommandLine, terminal: Terminal, stop: AbortSignal): Promise<Result> {
  const isForeground = process.stdin.isTTY === true
  const asked = new AbortController()
  stop.addEventListener('abort', () => {
    // Pass the signal on to the program, unless Ctrl-C at a terminal has reached the program already.
    if (!(isForeground && stop.reason === 'SIGINT')) asked.abort()
  })
  const { name, token } = held
  try {
    const ended = await runChild(line.command, {
      environment: { ...childEnvironment(line, terminal), LOCK_NAME: name, LOCK_TOKEN: String(token) },
      input: undefined,
      signal: AbortSignal.any([held.signal, asked.signal]),
      isForeground,
    })
    return { exitCode: ended.exitCode }
  } catch (error) {
    if (!(error instanceof CommandNotRunnable)) throw error
    return failed(`troupe: ${error.message}`, NOT_FOUND)
  }
}

function locksResult(all: readonly LockState[], line: CommandLine): Result {
  const name = line.parameter(0)
  const found = all.filter((state) =>
    name === '' ? line.has('own') || !isWorkflowLock(state.name) : state.name === name,
  )
  const none = name === '' ? 'nothing is held' : `nobody holds ${name}`
  return listing(found, none, [['LOCK', 'TOKEN', 'WAITING', 'VALUE'], ...found.flatMap(lockRows)])
}

function watchLock(client: Client, line: CommandLine, terminal: Terminal): AsyncIterable<Result> {
  const name = line.parameter(0)
  if (name === '') throw line.wrong('--watch needs NAME, the lock to watch')
  const signal = terminal.interruption()
  const states = client.observe(name, { signal })
  return following(line, signal, states, (state) => ({ json: state, text: () => stateText(state) }))
}

function lockRows({ name, holders, waiting }: LockState): readonly string[][] {
  if (holders.length === 0) return [[name, '-', String(waiting), '']]
  return holders.map(({ token, value, program }) => [name, String(token), String(waiting), show(program ?? value)])
}

function stateText({ name, holders, waiting }: LockState): string {
  const who = holders.map(({ token, value, program }) => `${show(program ?? value)} (token ${token})`)
  return row(name, who.length === 0 ? 'nobody' : who.join(', '), `${waiting} waiting`)
}
