import { expect, test } from 'vitest'
import { Replicas } from './replicas.ts'

test('large nested sets equal a model after single additions and removals, and removals of whole sets', () => {
  const replicas = new Replicas(2, 1)
  const { random } = replicas
  const model = new Set<string>()
  let most = 0
  for (let step = 0; step < 1500; step++) {
    const set = `set ${random.below(3)}\0`
    const isWhole = step % 500 === 400
    const path = isWhole ? set : `${set}${random.below(60)}\0`
    const type = isWhole || random.next() < 0.3 ? 'remove' : 'add'
    replicas.write(random.below(2), 'sets', [{ type, path }])
    if (type === 'add') model.add(path)
    else for (const held of model) if (held.startsWith(path)) model.delete(held)
    for (const { exchange } of replicas.sites) exchange.flush(replicas.now)
    while (replicas.deliver());
    most = Math.max(most, model.size)
    if (step % 50 < 49) continue
    const pathsAt = (at: number) => replicas.itemsOf(at, 'sets').map((item) => item.path)
    for (const at of [0, 1]) expect(pathsAt(at).sort()).toEqual([...model].sort())
  }
  expect(most).toBeGreaterThan(100)
})
