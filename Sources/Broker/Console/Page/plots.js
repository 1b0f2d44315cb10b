// The recent values of figures, as this page has seen them, and small plots of them.

/** The last values of one figure. */
class Samples {
  static limit = 20;
  // After a pause of so many milliseconds the old values no longer belong to the new ones.
  static expiry = 30000;

  /** @type {{ time: number, value: bigint }[]} */
  points = [];

  get isExpired() {
    return !(performance.now() - this.points.at(-1)?.time < Samples.expiry);
  }

  /** A value that is not known starts the series again. @param {bigint} value */
  add(value) {
    const time = performance.now();
    if (value === undefined || this.isExpired) this.points = [];
    // Filtering a list asks again at once, which would make a rate jump.
    if (value !== undefined && !(time - this.points.at(-1)?.time < 1000)) {
      this.points = [...this.points, { time, value }].slice(-Samples.limit);
    }
    return this;
  }

  get values() {
    return this.points.map(point => point.value);
  }

  /** The growth per second between each two values. */
  get rates() {
    return this.points.slice(1).map(({ time, value }, index) => {
      const before = this.points[index];
      return (Number(distance(before.value, value)) * 1000) / (time - before.time);
    });
  }
}

/** @type {Map<string, Samples>} */
const allSamples = new Map();
setInterval(() => {
  for (const [name, samples] of allSamples) if (samples.isExpired) allSamples.delete(name);
}, Samples.expiry);

/** @param {string} name */
function samplesOf(name) {
  if (!allSamples.has(name)) allSamples.set(name, new Samples());
  return allSamples.get(name);
}

/**
 * An element of SVG.
 * @param {string} tag
 * @param {Fields} attributes
 * @param {...Content} children
 */
function shape(tag, attributes, ...children) {
  const element = document.createElementNS('http://www.w3.org/2000/svg', tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  return fill(element, children);
}

/** A line from zero up to the largest value, the newest on the right. @param {number[]} values */
function plot(values) {
  const highest = Math.max(...values) || 1;
  const points = values.map((value, x) => `${x},${(1 - value / highest).toFixed(2)}`);
  const viewBox = `0 0 ${Math.max(values.length - 1, 1)} 1`;
  const line = shape('polyline', { points: points.join(' ') });
  return shape('svg', { viewBox, preserveAspectRatio: 'none', 'aria-hidden': 'true' }, line);
}

/** The latest rate of a growing figure, and its plot. @param {Samples} samples */
function rate({ rates }) {
  if (!rates.length) return '–';
  const last = rates.at(-1);
  return [`${last > 0 && last < 10 ? last.toFixed(1) : count(Math.round(last))}/s`, plot(rates)];
}

/** How a lag has changed, and its plot. @param {Samples} samples */
function trend({ values }) {
  if (values.length < 2) return '–';
  const change = values.at(-1) - values[0];
  const line = plot(values.map(Number));
  if (!change) return [el('span.note', 'steady'), line];
  return change > 0
    ? el('span.warn', `↑ ${count(change)}`, line)
    : el('span.good', `↓ ${count(-change)}`, line);
}
