/** The page's stylesheet, for light and dark mode and for phones and desktops. */
export const PAGE_STYLE = `
:root {
  color-scheme: light dark;
  --ground: light-dark(#f4f6f8, #0e1319);
  --surface: light-dark(#ffffff, #161d25);
  --ink: light-dark(#17212b, #e9eef3);
  --muted: light-dark(#51606e, #a4b1bd);
  --line: light-dark(#dbe1e7, #2a3541);
  --admitted: light-dark(#1f67b8, #79b4f7);
  --denied: light-dark(#b3261e, #ff9087);
  font: 16px/1.5 system-ui, sans-serif;
}
* { box-sizing: border-box; }
body { margin: 0 auto; max-width: 62rem; padding: 1.5rem 1rem 3rem; background: var(--ground); color: var(--ink); overflow-wrap: anywhere; }
h1 { margin: 0 0 .25rem; font-size: 1.6rem; line-height: 1.25; }
h2 { margin: 0; font-size: 1.25rem; }
h3 { margin: 1.5rem 0 .5rem; font-size: 1rem; }
p, ul, dl { margin: 0; padding: 0; }
ul { list-style: none; }
section { margin-top: 1.25rem; padding: 1.25rem; background: var(--surface); border: 1px solid var(--line); border-radius: 14px; }
.muted { color: var(--muted); font-size: .875rem; }
.verdict { margin-top: .25rem; font-size: 1.125rem; }
.hit { color: var(--denied); font-weight: 600; }
.key { display: flex; flex-wrap: wrap; gap: .25rem 1rem; }
.key span::before { content: ""; display: inline-block; width: .7em; height: .7em; margin-right: .4em; border-radius: 2px; background: var(--admitted); }
.key .denied::before { background: var(--denied); }
svg { display: block; width: 100%; height: 5rem; margin-top: .75rem; }
details svg { height: 3rem; }
.admitted { fill: var(--admitted); }
svg .denied { fill: var(--denied); }
.axis { stroke: var(--muted); stroke-width: 1; vector-effect: non-scaling-stroke; }
.ends { display: flex; justify-content: space-between; gap: 1rem; }
details { border-top: 1px solid var(--line); }
summary { display: flex; flex-wrap: wrap; justify-content: space-between; gap: 0 1rem; padding: .6rem 0; cursor: pointer; }
summary b { font-weight: 600; }
summary:focus-visible { outline: 2px solid var(--admitted); outline-offset: 2px; }
details > div { padding: 0 0 1rem; }
.did { margin-top: .75rem; font-size: .9375rem; }
.did li { padding: .1rem 0; }
.did li span { display: inline-block; min-width: 4rem; margin-right: .5rem; color: var(--muted); text-align: right; font-variant-numeric: tabular-nums; }
table { width: 100%; border-collapse: collapse; font-variant-numeric: tabular-nums; }
th, td { padding: .4rem .5rem .4rem 0; border-top: 1px solid var(--line); text-align: right; font-weight: 400; vertical-align: top; }
th:first-child, td:first-child { text-align: left; }
td { white-space: nowrap; }
td:last-child, th:last-child { padding-right: 0; }
thead th { border: 0; color: var(--muted); font-size: .875rem; }
pre { margin: .75rem 0 0; font-size: .875rem; white-space: pre-wrap; }
.own { font-weight: 600; }
.notes li { padding: .35rem 0; white-space: pre-line; }
`;
