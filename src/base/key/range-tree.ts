/** Finds the key ranges that contain a key, without comparing the key with each range. */

import { compareKeys } from './key-order.ts'

/** A range of keys in [from, until); an `until` of `''` means to the end. */
interface KeyRange {
  readonly from: string
  readonly until: string
}

interface Node<Item extends KeyRange> {
  readonly item: Item
  /** A number by which items with the same range differ. */
  readonly serial: number
  readonly priority: number
  /** The greatest `until` in the subtree of this node. */
  furthest: string
  left: Node<Item> | undefined
  right: Node<Item> | undefined
}

type Subtree<Item extends KeyRange> = Node<Item> | undefined

/**
 * An interval tree: a treap in the order of `from`, in which each node knows how far its subtree reaches. To find the k
 * ranges of a key among n takes about k + log n steps if ranges are nested or disjoint, as those of prefixes are.
 */
export class Ranges<Item extends KeyRange> {
  readonly #serials = new Map<Item, number>()
  #root: Subtree<Item>
  #next = 0

  get size(): number {
    return this.#serials.size
  }

  add(item: Item): void {
    const serial = ++this.#next
    this.#serials.set(item, serial)
    const fresh = { item, serial, priority: scramble(serial), furthest: item.until, left: undefined, right: undefined }
    this.#root = insert(this.#root, fresh)
  }

  delete(item: Item): void {
    const serial = this.#serials.get(item)
    if (serial === undefined) return
    this.#serials.delete(item)
    this.#root = remove(this.#root, item, serial)
  }

  /** Calls `visit` with each item whose range contains the key. */
  at(key: string, visit: (item: Item) => void): void {
    stab(this.#root, key, visit)
  }
}

function stab<Item extends KeyRange>(node: Subtree<Item>, key: string, visit: (item: Item) => void): void {
  if (node === undefined || !isBefore(key, node.furthest)) return
  stab(node.left, key, visit)
  if (compareKeys(node.item.from, key) > 0) return
  if (isBefore(key, node.item.until)) visit(node.item)
  stab(node.right, key, visit)
}

function insert<Item extends KeyRange>(node: Subtree<Item>, fresh: Node<Item>): Node<Item> {
  if (node === undefined) return fresh
  if (order(fresh.item, fresh.serial, node) < 0) {
    node.left = insert(node.left, fresh)
    if (node.left.priority > node.priority) return rotateRight(node, node.left)
  } else {
    node.right = insert(node.right, fresh)
    if (node.right.priority > node.priority) return rotateLeft(node, node.right)
  }
  return measured(node)
}

function remove<Item extends KeyRange>(node: Subtree<Item>, item: Item, serial: number): Subtree<Item> {
  if (node === undefined) return undefined
  if (node.serial === serial) return joined(node.left, node.right)
  if (order(item, serial, node) < 0) node.left = remove(node.left, item, serial)
  else node.right = remove(node.right, item, serial)
  return measured(node)
}

/** Joins two subtrees, the first of which lies wholly before the second. */
function joined<Item extends KeyRange>(left: Subtree<Item>, right: Subtree<Item>): Subtree<Item> {
  if (left === undefined) return right
  if (right === undefined) return left
  if (left.priority > right.priority) {
    left.right = joined(left.right, right)
    return measured(left)
  }
  right.left = joined(left, right.left)
  return measured(right)
}

function rotateRight<Item extends KeyRange>(node: Node<Item>, left: Node<Item>): Node<Item> {
  node.left = left.right
  left.right = measured(node)
  return measured(left)
}

function rotateLeft<Item extends KeyRange>(node: Node<Item>, right: Node<Item>): Node<Item> {
  node.right = right.left
  right.left = measured(node)
  return measured(right)
}

function measured<Item extends KeyRange>(node: Node<Item>): Node<Item> {
  node.furthest = node.item.until
  for (const child of [node.left, node.right]) {
    if (child !== undefined && node.furthest !== '' && !isBefore(child.furthest, node.furthest)) {
      node.furthest = child.furthest
    }
  }
  return node
}

function order<Item extends KeyRange>(item: Item, serial: number, node: Node<Item>): number {
  return compareKeys(item.from, node.item.from) || serial - node.serial
}

/** Whether a key lies before the end of a range. An end of `''` means no end. */
function isBefore(key: string, until: string): boolean {
  return until === '' || (key !== '' && compareKeys(key, until) < 0)
}

/** A pseudo-random permutation of the integers below 2^32: it balances the tree, and gives the same tree each time. */
function scramble(serial: number): number {
  let mixed = Math.imul(serial ^ (serial >>> 16), 0x45d9f3b)
  mixed = Math.imul(mixed ^ (mixed >>> 16), 0x45d9f3b)
  return (mixed ^ (mixed >>> 16)) >>> 0
}
