/**
 * A zeroed buffer that does not trigger garbage collections. V8 starts a full collection after a certain number of bytes
 * of new array buffers, however few of them are garbage. While tables fill, that happens several times a second and
 * takes a quarter of an engine's processor time. V8 does not count shared memory. Where there is none, as in a web page
 * that is not cross-origin isolated, the buffer is ordinary memory.
 */
export function longLivedBuffer(length: number): Uint8Array {
  if (typeof SharedArrayBuffer === 'undefined') return new Uint8Array(length)
  return new Uint8Array(new SharedArrayBuffer(length))
}
