import { useData } from 'vitepress'
import { defineComponent, h, onMounted, ref, watch } from 'vue'

/** Draws a block of Mermaid in the colours of the page. */
export const Diagram = defineComponent(
  (props: { source: string }) => {
    const { isDark } = useData()
    const figure = ref<HTMLElement>()
    const redraw = async (): Promise<void> => {
      // The search mounts pages outside the document, only to read their text.
      const element = figure.value
      if (!element?.isConnected) return
      const isFirst = element.childElementCount === 0
      element.innerHTML = await draw(decodeURIComponent(props.source), isDark.value)
      // The new diagram has pushed the heading of the address down.
      if (isFirst) document.getElementById(location.hash.slice(1))?.scrollIntoView()
    }
    onMounted(() => watch(isDark, redraw, { immediate: true }))
    return () => h('figure', { class: 'diagram', ref: figure })
  },
  { props: ['source'] },
)

async function draw(source: string, darkMode: boolean): Promise<string> {
  const [{ default: mermaid }] = await Promise.all([import('mermaid'), document.fonts.ready])
  const style = getComputedStyle(document.documentElement)
  const css = (name: string): string => style.getPropertyValue(name).trim()
  mermaid.initialize({
    startOnLoad: false,
    theme: 'base',
    fontFamily: css('--vp-font-family-base'),
    flowchart: { nodeSpacing: 20, rankSpacing: 36, padding: 10, subGraphTitleMargin: { top: 4, bottom: 8 } },
    sequence: { mirrorActors: false, messageAlign: 'left', width: 84, height: 44, actorMargin: 14, diagramMarginX: 4 },
    themeVariables: {
      darkMode,
      background: css('--vp-c-bg'),
      primaryColor: css('--diagram-box'),
      primaryBorderColor: css('--vp-c-brand-1'),
      primaryTextColor: css('--vp-c-text-1'),
      lineColor: css('--vp-c-text-2'),
      edgeLabelBackground: css('--vp-c-bg'),
      tertiaryColor: css('--vp-c-bg-soft'),
      noteBkgColor: css('--vp-c-bg-soft'),
      noteTextColor: css('--vp-c-text-1'),
      noteBorderColor: css('--vp-c-border'),
    },
  })
  return (await mermaid.render(`diagram-${Math.random().toString(36).slice(2)}`, source)).svg
}
