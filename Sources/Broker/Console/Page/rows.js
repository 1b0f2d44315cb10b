// The rows of a query. A cell stays JSON text, because parsing it would round long numbers.

/**
 * The elements of the JSON array that opens at `start`, each as its text.
 * @param {string} json
 * @param {number} start
 */
function elementsAt(json, start) {
  const elements = [];
  let depth = 0;
  let from = start + 1;
  for (let at = from; at < json.length && depth >= 0; at++) {
    if (json[at] === '"') {
      while (++at < json.length && json[at] !== '"') if (json[at] === '\\') at++;
    } else if ('[{'.includes(json[at])) {
      depth++;
    } else if (']}'.includes(json[at]) ? --depth < 0 : json[at] === ',' && !depth) {
      elements.push(json.slice(from, at));
      from = at + 1;
    }
  }
  return elements;
}

/** Reads "`A` STRING KEY, `B` STRUCT<`C` INTEGER>". @param {string} schema */
function columnsOf(schema) {
  /** @type {Column[]} */
  const columns = [];
  let depth = 0;
  for (const [, name, type] of schema.matchAll(/((?:`[^`]*`)+)([^`]*)/g)) {
    if (!depth) {
      const plain = name.slice(1, -1).replaceAll('``', '`');
      columns.push({ name: plain, type: /\w+/.exec(type)?.[0] });
    }
    depth += type.split('<').length - type.split('>').length;
  }
  return columns;
}

/** @param {Column} column */
const isNumeric = ({ type }) => ['INTEGER', 'BIGINT', 'DOUBLE', 'DECIMAL'].includes(type);
/** Whether its numbers are milliseconds since 1970. @param {Column} column */
const isMilliseconds = ({ name, type }) =>
  type === 'BIGINT' && /(^|_)(ROWTIME|WINDOWSTART|WINDOWEND)$/.test(name);
/** A string without its quotes, and anything else as it is. @param {string} cell */
const cellText = cell => (cell[0] === '"' ? JSON.parse(cell) : cell);

/** What a query has given so far. One that follows its topic keeps the newest rows, any other the first. */
class Rows {
  static limit = 5000;
  static characterLimit = 20e6;
  static warningLimit = 20;

  /** PRINT has no header, and gives lines of text. @type {Column[]} */
  columns = [{ name: 'Record', type: 'STRING' }];
  hasHeader = false;
  follows = true;
  /** @type {ResultRow[]} */
  kept = [];
  total = 0;
  characters = 0;
  /** @type {string[]} */
  warnings = [];
  /** Whether a query that ends has more rows than are kept. */
  isCut = false;

  /** @param {string} message */
  warn(message) {
    this.warnings = [...new Set([...this.warnings, message])].slice(-Rows.warningLimit);
  }

  /** @param {string} line */
  take(line) {
    if (!this.hasHeader && !line.startsWith('[{"header"')) {
      if (line.startsWith('warning: ')) return this.warn(line.slice('warning: '.length));
      return this.add([JSON.stringify(line)], false, line.length);
    }
    // Each line is an element of one array. A line that was cut short is followed by an error.
    let item;
    try {
      item = JSON.parse(line.replace(/^\[|[,\]]$/g, ''));
    } catch {
      return;
    }
    if (item.header) {
      this.columns = columnsOf(item.header.schema);
      for (const column of this.columns) column.isOfGroup = item.header.groupColumns?.includes(column.name);
      this.hasHeader = true;
      this.follows = item.header.queryId.startsWith('transient');
    } else if (item.warning) {
      this.warn(item.warning.message);
    } else if (item.row) {
      this.add(elementsAt(line, line.indexOf('[')), item.row.tombstone === true, line.length);
    }
  }

  /** @param {string[]} cells @param {boolean} isDeleted @param {number} length */
  add(cells, isDeleted, length) {
    const isFull = () =>
      this.kept.length >= Rows.limit || this.characters + length > Rows.characterLimit;
    if (!this.follows && (this.isCut ||= isFull())) return;
    while (this.kept.length && isFull()) this.characters -= this.kept.shift().length;
    this.kept.push({ number: ++this.total, cells, isDeleted, length });
    this.characters += length;
  }

  /** Null is an empty field, and a number is bare. The byte-order mark tells a spreadsheet that it is UTF-8. */
  csvLines() {
    const field = (cell = 'null') => (cell === 'null' ? '' : /^-?\d/.test(cell) ? cell : csvCell(cellText(cell)));
    const hasDeletions = this.kept.some(row => row.isDeleted);
    const titles = [...this.columns.map(c => c.name), ...(hasDeletions ? ['deleted'] : [])];
    const lines = this.kept.map(({ cells, isDeleted }) => [
      ...this.columns.map((_, index) => field(cells[index])),
      ...(hasDeletions ? [isDeleted] : []),
    ]);
    return ['\ufeff', ...[titles.map(csvCell), ...lines].map(line => line.join(',') + '\r\n')];
  }
}

/** @param {Column} column @param {string} cell */
function shortCell(column, cell = 'null') {
  if (cell === 'null') return el('i.note', 'null');
  if (isMilliseconds(column)) return el('span', { title: cell }, time(BigInt(cell)));
  const text = cellText(cell);
  return text.length > 300 ? text.slice(0, 300) + '…' : text;
}

/** Shows a row in full. @param {Column[]} columns @param {ResultRow} row */
function showRow(columns, { number, cells }) {
  dialog(
    `Row ${count(number)}`,
    columns.map(({ name, type }, index) => {
      const cell = cells[index] ?? 'null';
      return [
        el('h2', name, ' ', el('span.note', type)),
        el('pre', cell === 'null' ? el('i.note', 'null') : indented(cellText(cell))),
      ];
    }),
    el('div.bar', button('Close', closeDialog)),
  );
}

/**
 * Unlike `table`, it takes titles that users have chosen.
 * @param {Column[]} columns
 * @param {ResultRow[]} rows
 */
function rowTable(columns, rows) {
  const classes = columns.map(c => (isNumeric(c) && !isMilliseconds(c) ? '.number' : ''));
  const titles = columns.map((c, index) =>
    el(`th${classes[index]}`, { title: c.type }, c.name, isMilliseconds(c) && ' (UTC)'),
  );
  /** @param {ResultRow} row */
  const line = row =>
    el(
      'tr',
      { tabIndex: -1 },
      el(
        'td.tight',
        el('button.plain', { onclick: () => showRow(columns, row), tabIndex: -1 }, count(row.number)),
        row.isDeleted && [' ', badge('deleted', 'bad')],
      ),
      columns.map((c, index) => el(`td.code${classes[index]}`, shortCell(c, row.cells[index]))),
    );
  const head = el('thead', el('tr', el('th.tight', 'Row'), titles));
  return el('div.sheet', el('table', head, el('tbody', rows.map(line))));
}
