// The differences between two texts, line by line.

// The most pairs of lines that are compared. A larger change is shown as one replacement.
const comparisonLimit = 16e6;
// The unchanged lines that are shown on each side of a change.
const contextLines = 5;

/**
 * Runs of removed, added and unchanged lines, by the longest common subsequence.
 * @param {string[]} old
 * @param {string[]} fresh
 */
function changedLines(old, fresh) {
  /** @type {{ sign: string, lines: string[] }[]} */
  const runs = [];
  /** @param {string} sign @param {string} line */
  function add(sign, line) {
    if (runs.at(-1)?.sign !== sign) runs.push({ sign, lines: [] });
    runs.at(-1).lines.push(line);
  }
  // A line of JSON gains a comma when something is added after it. That is not a change.
  const [a, b] = [old, fresh].map(lines => lines.map(line => line.replace(/,$/, '')));
  let [start, endA, endB] = [0, a.length, b.length];
  while (start < Math.min(endA, endB) && a[start] === b[start]) add(' ', fresh[start++]);
  while (start < Math.min(endA, endB) && a[endA - 1] === b[endB - 1]) {
    [endA, endB] = [endA - 1, endB - 1];
  }
  const [height, width] = [endA - start + 1, endB - start + 1];
  let [i, j] = [start, start];
  if (height * width <= comparisonLimit) {
    // How many lines the texts have in common from each pair of lines on.
    const common = new Uint16Array(height * width);
    /** @param {number} x @param {number} y */
    const at = (x, y) => (x - start) * width + y - start;
    for (let x = endA - 1; x >= start; x--) {
      for (let y = endB - 1; y >= start; y--) {
        const skipping = Math.max(common[at(x + 1, y)], common[at(x, y + 1)]);
        common[at(x, y)] = a[x] === b[y] ? common[at(x + 1, y + 1)] + 1 : skipping;
      }
    }
    while (i < endA && j < endB) {
      if (a[i] === b[j]) {
        add(' ', fresh[j++]);
        i++;
      } else if (common[at(i + 1, j)] >= common[at(i, j + 1)]) add('-', old[i++]);
      else add('+', fresh[j++]);
    }
  }
  while (i < endA) add('-', old[i++]);
  for (; j < fresh.length; j++) add(j < endB ? '+' : ' ', fresh[j]);
  return runs;
}

/** @param {string} old @param {string} fresh */
function differences(old, fresh) {
  const runs = changedLines(old.split('\n'), fresh.split('\n'));
  if (runs.every(run => run.sign === ' ')) return el('p.empty', 'No differences.');
  return el(
    'pre',
    runs.map(({ sign, lines }, index) => {
      /** @param {string[]} some */
      const signed = some => some.map(line => `${sign} ${line}\n`).join('');
      if (sign !== ' ') return el(sign === '+' ? 'ins.good' : 'del.bad', signed(lines));
      const from = index === 0 ? 0 : contextLines;
      const to = lines.length - (index === runs.length - 1 ? 0 : contextLines);
      if (to - from <= contextLines) return signed(lines);
      const gap = el('i.note', `  … ${counted(to - from, 'unchanged line')}\n`);
      return [signed(lines.slice(0, from)), gap, signed(lines.slice(to))];
    }),
  );
}
