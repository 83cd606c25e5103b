/** Planted bugs of the images of maps, and of the buffer for their writes. */

const TABLE = 'test/unit/native/engine/machine/key-value/image.test.ts'
const SHARD = 'test/unit/native/engine/machine/shard/image.test.ts'
const SAVED = 'test/unit/native/engine/records/saved-tables.test.ts'
const BUFFER = 'test/unit/native/engine/machine/key-value/write-buffer.test.ts'

/** @type {import('../../scripts/canary.mjs').Canary[]} */
export const IMAGE_CANARIES = [
  {
    name: 'write keys to an image that were added after the freeze',
    file: 'native/engine/machine/key-value/image.js',
    find: ' || version.revision > this.#frozen.revision',
    replace: '',
    suite: TABLE,
  },
  {
    name: 'write a removed record to an image',
    file: 'native/engine/records/record-store.js',
    find: 'this.#rows.setWord(record, FIELD.lengths, 0);',
    replace: '',
    suite: TABLE,
  },
  {
    name: 'load a slab of an image without holding its block',
    file: 'native/engine/records/cold-slabs.js',
    find: 'this.#store.hold(block);',
    replace: '',
    suite: TABLE,
  },
  {
    name: 'keep the marks of an image in a leaf whose bounds have moved',
    file: 'native/engine/machine/key-value/image.js',
    find: 'index.finishLoading();',
    replace: '',
    suite: TABLE,
  },
  {
    name: 'write a leaf to an image twice after the next leaf has vanished',
    file: 'native/engine/records/key-index.js',
    find: 'words: leaf.wordsFrom(slot)',
    replace: 'words: leaf.wordsFrom(0)',
    suite: SAVED,
  },
  {
    name: 'search the keys of an image with the hash secret of the new process',
    file: 'native/engine/machine/key-value/key-value.js',
    find: 'this.#hash = new KeyHash(secret);',
    replace: ';',
    suite: SHARD,
  },
  {
    name: 'accept the frames of an image in an ordinary snapshot',
    file: 'native/engine/machine/shard/shard.js',
    find: 'image: isImage ?',
    replace: 'image: true ?',
    suite: SHARD,
  },
  {
    name: 'change the format of an image without raising its layout',
    file: 'native/engine/machine/key-value/image.js',
    find: 'hashes: 3',
    replace: 'hashes: 6',
    suite: SHARD,
  },
  {
    name: 'freeze a large map without the writes in its buffer',
    file: 'native/engine/machine/key-value/memtable.js',
    find: 'freeze(revision) {\n        this.#drain();',
    replace: 'freeze(revision) {',
    suite: BUFFER,
  },
  {
    name: 'keep the write of a key in the buffer although a lease waits for its change',
    file: 'native/engine/machine/key-value/memtable.js',
    find: ' && this.#reported === 0',
    replace: '',
    suite: BUFFER,
  },
]
