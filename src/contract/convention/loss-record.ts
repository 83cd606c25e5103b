/**
 * The failure record, as JSON, of an attempt to handle a message whose worker exited or hung, and so could not report a
 * failure itself.
 */
export function lossRecord(worker: string, hasEnded: boolean): Uint8Array {
  const what = hasEnded ? 'ended, or lost its connection,' : 'did not extend its lease'
  const message = `the worker '${worker}' ${what} while it worked on this message`
  return new TextEncoder().encode(JSON.stringify({ name: 'WorkerLost', message }))
}
