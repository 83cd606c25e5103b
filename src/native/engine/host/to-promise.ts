import type { Done } from './port.ts'

/** Starts an operation and resolves when its callback reports success, or rejects with its error. */
export function toPromise(start: (done: Done) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    start((error) => (error === undefined ? resolve() : reject(error)))
  })
}
