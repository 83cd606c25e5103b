/** Line charts. Each has a sentence with its highest values, which screen readers read. */

import { signal } from '@preact/signals'
import type { VNode } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import Plot from 'uplot'
import 'uplot/dist/uPlot.min.css'
import { amount } from '../number.ts'
import { timeText, zone } from '../time.ts'

export interface Line {
  readonly label: string
  /** The name of a colour in the style sheet. */
  readonly colour: string
  readonly values: readonly (number | null)[]
}

interface ChartProps {
  readonly title: string
  /** The times of the points, in milliseconds since 1970. */
  readonly times: readonly number[]
  readonly lines: readonly Line[]
  readonly unit?: Unit
  /** Quantiles have gaps where nothing happened, and dots for single values. The sentence names only the last one. */
  readonly isQuantiles?: boolean
  /** The nodes whose numbers are missing. */
  readonly silent: readonly string[]
}

export interface Unit {
  readonly format: (value: number) => string
  /** The lowest upper end of the axis, so that small numbers do not fill the chart. */
  readonly least: number
}

const MESSAGES: Unit = { format: amount, least: 4 }

const HEIGHT_PX = 150
const TICK_SECONDS = [1, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 14_400, 21_600, 43_200]

/** Counts changes between light and dark colours, because a canvas does not follow the style sheet. */
export const scheme = signal(0)

matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => {
  scheme.value += 1
})

export function Chart({ title, times, lines, silent, unit = MESSAGES, isQuantiles = false }: ChartProps): VNode {
  const place = useRef<HTMLDivElement>(null)
  const plot = useRef<Plot>(undefined)
  const looks = `${scheme.value} ${zone.value} ${lines.map(({ label }) => label).join()}`
  useEffect(() => {
    const parent = place.current
    if (parent === null) return
    const made = new Plot(optionsOf(parent, lines, unit, isQuantiles), [[], ...lines.map(() => [])], parent)
    plot.current = made
    const resized = new ResizeObserver(() => made.setSize({ width: parent.clientWidth, height: HEIGHT_PX }))
    resized.observe(parent)
    return () => {
      resized.disconnect()
      made.destroy()
    }
  }, [looks])
  useEffect(() => {
    const first = times.findIndex((_, at) => lines.some(({ values }) => typeof values[at] === 'number'))
    // An axis needs two times.
    const from = Math.max(0, Math.min(first, times.length - 2))
    plot.current?.setData([
      times.slice(from).map((time) => time / 1000),
      ...lines.map(({ values }) => values.slice(from)),
    ])
  }, [times, looks])
  return (
    <figure class="chart">
      <figcaption>
        <h2>{title}</h2>
        <ul class="legend">
          {lines.map(({ label, colour, values }) => (
            <li key={label}>
              <i class={colour} aria-hidden="true" />
              {label} <b>{latest(values, unit)}</b>
            </li>
          ))}
        </ul>
      </figcaption>
      <div ref={place} class={times.length < 2 ? 'blank' : ''} aria-hidden="true" />
      <p class="note">
        {sentence(times, isQuantiles ? lines.slice(-1) : lines, unit)}
        {silent.length > 0 && ` Without ${silent.join(', ')}: no answer.`}
      </p>
    </figure>
  )
}

function optionsOf(parent: HTMLElement, lines: readonly Line[], unit: Unit, isQuantiles: boolean): Plot.Options {
  const colourOf = (name: string): string => {
    const probe = parent.appendChild(document.createElement('i'))
    probe.className = name
    const { color } = getComputedStyle(probe)
    probe.remove()
    return color
  }
  const axis = {
    stroke: colourOf('ink-quiet'),
    grid: { stroke: colourOf('ink-line'), width: 1 },
    ticks: { show: false },
    font: '11px "IBM Plex Sans Variable", sans-serif',
  }
  return {
    width: parent.clientWidth,
    height: HEIGHT_PX,
    padding: [8, 24, 0, 0],
    legend: { show: false },
    cursor: { y: false, points: { size: 5 } },
    tzDate: (seconds) =>
      zone.peek() === 'UTC' ? Plot.tzDate(new Date(seconds * 1000), 'UTC') : new Date(seconds * 1000),
    scales: { y: { range: (_, __, most) => [0, Math.max(unit.least, most * 1.1)] } },
    axes: [
      {
        ...axis,
        grid: { show: false },
        size: 22,
        space: 72,
        incrs: TICK_SECONDS,
        values: [
          [60, '{HH}:{mm}'],
          [1, '{HH}:{mm}:{ss}'],
        ],
      },
      { ...axis, size: 52, space: 36, values: (_, marks) => marks.map(unit.format) },
    ],
    series: [
      {},
      ...lines.map(({ colour, label }) => ({
        label,
        stroke: colourOf(colour),
        width: 1.5,
        spanGaps: !isQuantiles,
        points: { show: isQuantiles, size: 3, width: 0, fill: colourOf(colour) },
      })),
    ],
  }
}

function latest(values: readonly (number | null)[], { format }: Unit): string {
  const value = values.findLast((each) => each !== null)
  return value === undefined || value === null ? '–' : format(value)
}

function sentence(times: readonly number[], lines: readonly Line[], { format }: Unit): string {
  const measured = lines.filter(({ values }) => values.some((value) => value !== null))
  const parts = measured.map(({ label, values }) => {
    let top = 0
    values.forEach((value, at) => {
      if ((value ?? 0) > (values[top] ?? 0)) top = at
    })
    const most = values[top] ?? 0
    const { text, zone: at } = timeText(times[top] ?? 0)
    return most === 0 ? `${label}: always 0` : `${label}: highest ${format(most)} at ${text} ${at}`
  })
  if (times.length === 0) return 'Loading…'
  return parts.length === 0 ? 'Nothing was measured yet.' : `${parts.join('. ')}.`
}
