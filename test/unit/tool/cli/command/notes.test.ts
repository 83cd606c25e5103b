/** The notes of commands about names that do not exist. */

import { expect, test } from 'vitest'
import { TroupeError } from '../../../../../src/base/error.ts'
import { defineMap } from '../../../../../src/entry/index.ts'
import { FakeTerminal } from '../fake-terminal.ts'

/** A terminal whose cluster has the map `users` and the members n1 and n2. */
async function inCluster(): Promise<{ readonly terminal: FakeTerminal; readonly replaced: string[] }> {
  const terminal = new FakeTerminal()
  const replaced: string[] = []
  await terminal.troupe.map(defineMap('users')).set('ann', 1)
  const members = ['n1', 'n2'].map((node) => ({ node, address: `${node}:1`, state: 'up' as const, generation: 1 }))
  const indexes = { commitIndex: 0, appliedIndex: 0, lastIndex: 0 }
  const groups = [{ group: 1, shard: 0, leader: 'n1', term: 1, replicas: ['n1'], ...indexes }]
  const status = { ...(await terminal.troupe.cluster.status()), members, groups }
  terminal.replaced = {
    status: async () => status,
    replaceNode: async (node) => void replaced.push(node),
    setLogLevel: async () => [],
  }
  return { terminal, replaced }
}

test.each([
  ['replace n2', 'replace n3', "n3 was no member; 'troupe members' lists them"],
  ['log level disk debug', 'log level dsk debug', "Troupe has no module 'dsk'; did you mean 'disk'?"],
  ['where bob --map users', 'where bob --map usrs', "the map 'usrs' has no keys; did you mean 'users'?"],
  ['map scan users --prefix b', 'map scan usrs --prefix b', "the map 'usrs' has no keys; did you mean 'users'?"],
])('`troupe %s` has no note, but `troupe %s` has one', async (right, wrong, note) => {
  const { terminal } = await inCluster()
  expect([await terminal.run(right), terminal.errors]).toEqual([0, []])
  expect([await terminal.run(wrong), terminal.errors]).toEqual([0, [`troupe: ${note}`]])
})

test('`troupe replace` does its work although it cannot list the members for its note', async () => {
  const { terminal, replaced } = await inCluster()
  terminal.replaced.status = () => Promise.reject(new TroupeError('TIMEOUT', 'no answer'))
  expect([await terminal.run('replace n2'), terminal.errors, replaced]).toEqual([0, [], ['n2']])
})

test.each([
  ['map watch usrs', "the map 'usrs' has no keys; did you mean 'users'?"],
  ['workflow watch order', "there is no workflow 'order'; run 'troupe workflows' to list them"],
])('`troupe %s` reports the unknown name, and watches until it is interrupted', async (line, note) => {
  const { terminal } = await inCluster()
  const noted = new Promise((resolve) => Object.assign(terminal, { printError: resolve }))
  const ended = terminal.run(line)
  expect(await noted).toBe(`troupe: ${note}`)
  expect(terminal.closed).toBe(0)
  terminal.interrupt()
  expect(await ended).toBe(0)
})
