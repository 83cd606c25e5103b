/** Chooses the ports of the nodes of `troupe dev`, and stores them: members know each other by their addresses. */

import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { messageOf, TroupeError } from '../../../../base/error.ts'
import { makeDirectory } from '../../../../platform/disk/make-directory.ts'

const FIRST_PORT = 7401
const FILE = 'ports.json'

/** Returns the ports that are stored in `directory`, or else the next free ports from 7401 on. */
export async function devPorts(directory: string, count: number): Promise<readonly number[]> {
  const path = join(directory, FILE)
  const remembered = readPorts(path, count)
  if (remembered !== undefined) {
    for (const port of remembered) await refuseBusy(port, directory)
    return remembered
  }
  const ports = await freePorts(FIRST_PORT, count)
  keep(path, ports, directory)
  return ports
}

/** Returns the first free ports from the port `first` on. */
export async function freePorts(first: number, count: number): Promise<readonly number[]> {
  const ports: number[] = []
  for (let port = first; ports.length < count && port <= 65_535; port++) if (await isFree(port)) ports.push(port)
  return ports
}

function readPorts(path: string, count: number): readonly number[] | undefined {
  let text: string
  try {
    text = readFileSync(path, 'utf8')
  } catch {
    // Most likely the file with the ports does not exist yet. An unreadable directory is reported when the ports are
    // written to it.
    return undefined
  }
  const ports: unknown = parse(text)
  if (Array.isArray(ports) && ports.length === count && ports.every((port) => Number.isInteger(port))) return ports
  throw new TroupeError(
    'DATA_DAMAGED',
    `${path} must be a list of ${count} ports, got ${text.slice(0, 100)}: delete the file`,
  )
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

function keep(path: string, ports: readonly number[], directory: string): void {
  try {
    makeDirectory(directory)
    writeFileSync(path, `${JSON.stringify(ports)}\n`)
  } catch (error) {
    throw new TroupeError(
      'DIRECTORY_UNUSABLE',
      `cannot write ${path} (${messageOf(error)}): correct the permissions, or use another --data-dir`,
      { cause: error },
    )
  }
}

async function refuseBusy(port: number, directory: string): Promise<void> {
  if (await isFree(port)) return
  throw new TroupeError(
    'ADDRESS_IN_USE',
    `port ${port} for ${directory} is taken, perhaps by another 'troupe dev': stop it, or use another --data-dir`,
    { details: { address: `127.0.0.1:${port}` } },
  )
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const probe = createServer()
    probe.once('error', () => resolve(false))
    probe.listen(port, '127.0.0.1', () => probe.close(() => resolve(true)))
  })
}
