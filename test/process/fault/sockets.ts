/** The sockets on which processes listen, as the Linux kernel lists them. */

import { readdirSync, readFileSync, readlinkSync } from 'node:fs'

const LISTENS = '0A'

/** Returns the local addresses, such as `0100007F` for 127.0.0.1, on which a process accepts connections. */
export function listeningAddresses(pid: number): readonly string[] {
  const own = new Set(readdirSync(`/proc/${pid}/fd`).map((file) => linkOf(`/proc/${pid}/fd/${file}`)))
  const lines = ['tcp', 'tcp6'].flatMap((table) =>
    readFileSync(`/proc/${pid}/net/${table}`, 'utf8').split('\n').slice(1),
  )
  return lines.flatMap((line) => {
    const [, local = '', , state, , , , , , inode] = line.trim().split(/\s+/)
    return state === LISTENS && own.has(`socket:[${inode}]`) ? [local.slice(0, local.indexOf(':'))] : []
  })
}

function linkOf(path: string): string {
  try {
    return readlinkSync(path)
  } catch {
    return 'closed meanwhile'
  }
}
