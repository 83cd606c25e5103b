import { describe, expect, test } from 'vitest'
import { isTroupeError } from '../../../../../../src/base/error.ts'
import { SeededRandom } from '../../../../../../src/base/random.ts'
import { AtomicFile } from '../../../../../../src/native/engine/host/atomic-file.ts'
import {
  claimDirectory,
  readIdentity,
  saltsOf,
} from '../../../../../../src/native/engine/host/directory/data-directory.ts'
import { VirtualDisk } from '../../../../../../src/testing/simulation/world/disk.ts'
import { bytes, node, virtualDisk } from '../log/scene.ts'

const owner = { cluster: 'c1', node: node('n1') }

function refusal(action: Promise<unknown>): Promise<unknown> {
  return action.then(
    () => undefined,
    (error: unknown) => error,
  )
}

describe('a data directory', () => {
  test('a data directory stores how often its node has started, also if the power fails', async () => {
    let disk = virtualDisk()
    expect(readIdentity(disk)).toBeUndefined()
    for (const generation of [1, 2, 3]) {
      expect(await claimDirectory(disk, owner, 7)).toEqual({ ...owner, generation, starts: Array(generation).fill(7) })
      disk.crash()
      disk = disk.reopen()
    }
  })

  test('a directory accepts log files of version 0.1.0, whose checksums have no salt, only if that version has used it', () => {
    expect(saltsOf({ ...owner, generation: 2, starts: [7, 8] })).toEqual([7, 8])
    expect(saltsOf({ ...owner, generation: 3, starts: [7, 8] })).toEqual([0, 7, 8])
    const starts = Array.from({ length: 64 }, (_, at) => at + 1)
    expect(saltsOf({ ...owner, generation: 90, starts })).toEqual(starts)
  })

  test('a data directory refuses another cluster or node and stays unchanged', async () => {
    const disk = virtualDisk()
    await claimDirectory(disk, owner, 7)
    for (const other of [
      { ...owner, cluster: 'c2' },
      { ...owner, node: node('n2') },
    ]) {
      expect(isTroupeError(await refusal(claimDirectory(disk, other, 7)), 'WRONG_CLUSTER')).toBe(true)
    }
    expect(readIdentity(disk)).toEqual({ ...owner, generation: 1, starts: [7] })
  })

  test('a damaged identity is repaired from its copy, and refused if the copy is damaged, too', async () => {
    const disk = virtualDisk()
    await claimDirectory(disk, owner, 7)
    for (let at = 0; at < disk.open('identity').size; at++) {
      const copy = disk.clone()
      copy.flip('identity', at, at % 8)
      expect(await claimDirectory(copy.clone(), owner, 8)).toEqual({ ...owner, generation: 2, starts: [7, 8] })
      copy.flip('identity.copy', at, at % 8)
      expect([isTroupeError(await refusal(claimDirectory(copy, owner, 7)), 'DATA_DAMAGED'), at]).toEqual([true, at])
    }
    disk.remove('identity')
    disk.remove('identity.copy')
    disk.open('log-00000001', 512)
    expect(isTroupeError(await refusal(claimDirectory(disk, owner, 7)), 'DATA_DAMAGED')).toBe(true)
  })

  test('a missing `head` file is reported as DATA_DAMAGED', async () => {
    const disk = virtualDisk()
    await claimDirectory(disk, owner, 7)
    disk.remove('head')
    expect(await refusal(claimDirectory(disk, owner, 7))).toMatchObject({
      code: 'DATA_DAMAGED',
      details: { file: 'head' },
    })
  })

  test('if the power fails while a new node creates its data directory, the directory is either valid or unused, and never counts as damaged', async () => {
    class PowerCut extends Error {}
    for (let at = 1, finished = false; !finished; at++) {
      const before = (_: string, count: number) => {
        if (count === at) throw new PowerCut()
      }
      const disk = virtualDisk({ random: new SeededRandom(at), before })
      finished = await claimDirectory(disk, owner, 7).then(
        () => true,
        () => false,
      )
      disk.crash()
      const { generation } = await claimDirectory(disk.reopen({ random: new SeededRandom(at) }), owner, 7)
      expect(generation).toBe(finished ? 2 : 1)
    }
  })

  test.each([
    ['newer', 3],
    ['older', 1],
  ])(
    'a data directory of a %s version is refused without a change, and the error says what to do',
    async (_, format) => {
      const disk = virtualDisk()
      new AtomicFile(disk, { name: 'identity', format }).replace(bytes('?'), () => {})
      const before = disk.open('identity').read(0, 1000)
      const error = await refusal(claimDirectory(disk, owner, 7))
      expect(error).toMatchObject({ code: 'VERSION_SKEW', details: { file: 'identity', format } })
      expect(String(error)).toContain('Start the version that wrote')
      expect(disk.open('identity').read(0, 1000)).toEqual(before)
    },
  )
})

describe('an atomic file', () => {
  test('an atomic file has either the old or the new content after a crash at any operation', () => {
    class PowerCut extends Error {}
    for (let at = 1; at <= 12; at++) {
      let operations = Number.NEGATIVE_INFINITY
      const before = () => {
        operations++
        if (operations === at) throw new PowerCut()
      }
      const disk = new VirtualDisk({ random: new SeededRandom(at), before })
      const file = new AtomicFile(disk, { name: 'charter', format: 1 })
      file.replace(bytes('old'), () => {})
      operations = 0
      let isDone = false
      try {
        file.replace(bytes('new'), () => {
          isDone = true
        })
      } catch {}
      disk.crash()
      const content = new AtomicFile(disk.reopen({ random: new SeededRandom(1) }), {
        name: 'charter',
        format: 1,
      }).read()
      expect(isDone ? [bytes('new')] : [bytes('old'), bytes('new')]).toContainEqual(content)
    }
  })
})
