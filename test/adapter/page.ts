/** Runs the program of a page about an engine, on the engine that a test has started. */

import { writeProgram } from '../examples/program.ts'
import { blocks } from '../guide/blocks.ts'
import { OsProcess } from '../process/os-process.ts'

export interface PageProgram {
  /** The addresses of the page, and those that the engine has instead. */
  readonly addresses: Readonly<Record<string, string>>
  /** Code before and after that of the page. */
  readonly begin?: string
  readonly end?: string
}

/**
 * Runs all code blocks of the guide `name` and of its reference page as one program, until it prints something. Returns
 * this output.
 */
export async function outputOfPage(name: string, { addresses, begin = '', end = '' }: PageProgram): Promise<string> {
  const samples = ['guide', 'reference'].flatMap((part) => blocks(`docs/${part}/engines/${name}.md`, 'ts'))
  const source = Object.entries(addresses).reduce(
    (program, [usual, present]) => program.replaceAll(usual, present),
    // A page repeats an import of the other page.
    [begin, ...samples, end].join('\n').replace(/^(import .*)\n(?=[\s\S]*^\1$)/gm, ''),
  )
  const program = new OsProcess(process.execPath, [writeProgram(`page-${name}`, source)])
  await program.says('\n')
  return (await program.end()).stdout
}
