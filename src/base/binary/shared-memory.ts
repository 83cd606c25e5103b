/** Allocates shared memory for data that lives long, and copies bytes to and from it quickly. */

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

/**
 * Like `longLivedBuffer`, but the operating system gets the memory back once the buffer is collected. V8 maps pages for each
 * growable buffer. Others come from `malloc`, which keeps freed memory for the process.
 */
export function returnableBuffer(length: number): Uint8Array {
  if (typeof SharedArrayBuffer === 'undefined') return new Uint8Array(length)
  const buffer: SharedArrayBuffer = Reflect.construct(SharedArrayBuffer, [length, { maxByteLength: length }])
  // Without a length, the view would ask its buffer for the length at each access.
  return new Uint8Array(buffer, 0, length)
}

export function isReturnable(buffer: ArrayBufferLike): boolean {
  return 'growable' in buffer && buffer.growable === true
}

const WORD_BYTES = 8
/** Fewer bytes are copied at once, because the detour would cost as much as it saves. */
const FEWEST_STAGED = 512
const STAGE_BYTES = 16_384
/** Ordinary memory for the detour. It holds nothing between two calls. */
const STAGE = new Uint8Array(STAGE_BYTES + WORD_BYTES)

/**
 * Like `target.set(source, at)`, for ranges that do not overlap. V8 copies shared memory byte by byte unless both
 * addresses are aligned alike. That is several times slower than a detour through memory that is aligned like the shared
 * side.
 */
export function copyBytes(source: Uint8Array, target: Uint8Array, at: number): void {
  if (source.length < FEWEST_STAGED) target.set(source, at)
  else copyLong(source, target, at)
}

function copyLong(source: Uint8Array, target: Uint8Array, at: number): void {
  const from = source.byteOffset % WORD_BYTES
  const to = (target.byteOffset + at) % WORD_BYTES
  const isFromShared = isShared(source)
  if (from === to || isFromShared === isShared(target)) {
    target.set(source, at)
    return
  }
  const start = isFromShared ? from : to
  for (let done = 0; done < source.length; done += STAGE_BYTES) {
    const part = source.length <= STAGE_BYTES ? source : source.subarray(done, done + STAGE_BYTES)
    STAGE.set(part, start)
    target.set(STAGE.subarray(start, start + part.length), at + done)
  }
}

function isShared({ buffer }: Uint8Array): boolean {
  return !(buffer instanceof ArrayBuffer)
}
