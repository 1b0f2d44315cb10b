// A chart of a query's rows over time.

const seriesLimit = 6;
// From September 2001 to 2096, in milliseconds.
/** @param {number} number */
const mayBeTime = number => number >= 1e12 && number < 4e12;

/** The index of the column that says when a row is, or -1. @param {Rows} rows */
function timeColumn({ columns, kept }) {
  /** @type {((column: Column, index: number) => boolean)[]} */
  const tests = [
    c => isMilliseconds(c) && c.name.endsWith('WINDOWSTART'),
    c => c.type === 'TIMESTAMP' || c.type === 'DATE',
    isMilliseconds,
    (c, index) => c.type === 'BIGINT' && mayBeTime(Number(kept[0].cells[index])),
  ];
  return tests.map(test => columns.findIndex(test)).find(index => index >= 0) ?? -1;
}

/** Milliseconds since 1970, or NaN. The gateway writes times in UTC. @param {string} cell */
const momentOf = cell =>
  cell?.[0] === '"' ? Date.parse(cellText(cell).replace(/T[\d:.]+$/, '$&Z')) : Number(cell);

/**
 * The points of each value of the column `by`, those with the largest values first.
 * @param {Rows} rows
 * @param {number} when
 * @param {number} value
 * @param {number} by -1 for one line
 */
function seriesOf({ columns, kept }, when, value, by) {
  // A later row of the same window and key takes the place of an earlier one.
  /** @param {ResultRow} row */
  const identity = ({ cells, number }) =>
    columns[when].isOfGroup ? cells.filter((_, i) => columns[i].isOfGroup).join() : number;
  const points = [...new Map(kept.map(row => [identity(row), row])).values()]
    .filter(row => !row.isDeleted)
    .map(({ cells }) => ({ x: momentOf(cells[when]), y: Number(cells[value]), cells }))
    .filter(({ x, y }) => Number.isFinite(x) && Number.isFinite(y))
    .sort((a, b) => a.x - b.x);
  return [...Map.groupBy(points, p => p.cells[by] ?? '')]
    .map(([name, own]) => ({ name, own, peak: Math.max(...own.map(p => Math.abs(p.y))) }))
    .sort((a, b) => b.peak - a.peak);
}

/** Round values that span zero and `values`, from the top. @param {number[]} values */
function ticksOf(values) {
  const low = Math.min(0, ...values);
  const high = Math.max(0, ...values) || (low ? 0 : 1);
  const least = high / 4 - low / 4;
  const unit = 10 ** Math.floor(Math.log10(least));
  const step = unit * [1, 2, 5, 10].find(factor => unit * factor >= least);
  const top = Math.ceil(high / step);
  // Values at the ends of a double's range have no round step.
  const length = top - Math.floor(low / step) + 1;
  return length >= 2 && length < 8 ? Array.from({ length }, (_, n) => (top - n) * step) : [high, low];
}

/** @param {number} value */
const tickText = value =>
  value.toLocaleString('en', {
    notation: value && (Math.abs(value) >= 1e15 || Math.abs(value) < 1e-3) ? 'scientific' : 'compact',
    maximumSignificantDigits: 3,
  });

/** @param {ReturnType<typeof seriesOf>} all @param {Column} column @param {number} value */
function lineChart(all, column, value) {
  const series = all.slice(0, seriesLimit).sort((a, b) => compare(a.name, b.name));
  const points = series.flatMap(s => s.own);
  if (!points.length) return el('p.empty', 'No row has both a time and a value.');
  const ticks = ticksOf(points.map(p => p.y));
  const first = Math.min(...points.map(p => p.x));
  const last = Math.max(...points.map(p => p.x));
  /** @param {{ x: number, y: number }} point */
  const place = ({ x, y }) =>
    [(x - first) / (last - first), (ticks[0] / 2 - y / 2) / (ticks[0] / 2 - ticks.at(-1) / 2)]
      .map(share => (Number.isFinite(share) ? share * 1000 : 500).toFixed(1))
      .join();
  const grid = ticks.map(y => `M0,${place({ x: first, y }).split(',')[1]}H1000`).join('');
  const picture = shape(
    'svg',
    { viewBox: '0 0 1000 1000', preserveAspectRatio: 'none', role: 'img' },
    shape('path', { class: 'grid', d: grid }),
    series.map(({ own }, index) =>
      shape(
        'g',
        { class: `series${index}` },
        shape('polyline', { points: own.map(place).join(' ') }),
        own.length <= 60 && shape('path', { class: 'dots', d: own.map(p => `M${place(p)}h0`).join('') }),
      ),
    ),
  );
  picture.ariaLabel = `${column.name} over time`;
  /** @param {number} moment */
  const label = moment => el('span', time(BigInt(moment)).replace(/(:00)?\.000$/, ''));
  const legend = series.map(({ name, own }, index) =>
    el(
      'span',
      el(`i.series${index}`),
      name ? cellText(name).slice(0, 40) : column.name,
      ' ',
      el('span.note', { title: 'The latest value' }, own.at(-1).cells[value]),
    ),
  );
  const rest = all.length > seriesLimit && `the ${seriesLimit} highest of ${count(all.length)}`;
  return el(
    'figure.sheet',
    el('div.ticks', ticks.map(tick => el('span', tickText(tick)))),
    picture,
    el('div.times', label(first), last > first && label(last)),
    el('figcaption', legend, rest && el('span.note', rest)),
  );
}

/**
 * A chart with its choices of columns. Returns null unless the rows have a time and a number.
 * @param {Rows} rows
 */
function chartOf(rows) {
  const when = timeColumn(rows);
  const others = [...rows.columns.entries()].filter(([i, c]) => i !== when && !isMilliseconds(c));
  const numbers = others.filter(([, c]) => isNumeric(c) && !c.isOfGroup && !/(^|_)ROW(OFFSET|PARTITION)$/.test(c.name));
  if (when < 0 || !numbers.length) return null;
  /** @param {[number, { name: string }][]} options @param {number} chosen */
  const choice = (options, chosen) =>
    el(
      'select',
      { onchange: draw },
      options.map(([value, c]) => el('option', { value, selected: value === chosen }, c.name)),
    );
  const value = choice(numbers, numbers.at(-1)[0]);
  const group = others.find(([, c]) => c.isOfGroup) ?? others.find(([, c]) => c.type === 'STRING');
  const by = choice([[-1, { name: 'nothing' }], ...others], group?.[0]);
  const content = el('div');
  function draw() {
    const index = Number(value.value);
    const series = seriesOf(rows, when, index, Number(by.value));
    redraw(content, lineChart(series, rows.columns[index], index));
  }
  const choices = el(
    'div.bar.choices',
    el('label', 'Chart of ', value),
    el('label', 'for each ', by),
    el('span.note', `over ${rows.columns[when].name} (UTC)`),
  );
  return { parts: [choices, content], draw };
}
