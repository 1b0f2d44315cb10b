// The Query view: the editor, and what its statements give.

/** The editor's text, which outlasts the view. */
let draft = '';

/**
 * Shows an error. If it names a place in `script`, it quotes that line and moves the caret there.
 * @param {Error} error
 * @param {string} script
 * @param {HTMLTextAreaElement} editor
 */
function placedError({ message }, script, editor) {
  const [, line, column] = (/^line (\d+), column (\d+): /.exec(message) ?? []).map(Number);
  const lines = script.split('\n');
  if (lines[line - 1] == null) return el('p.notice.bad', message);
  // The gateway counts Unicode scalars.
  const before = [...lines[line - 1]].slice(0, column - 1).join('');
  const rest = lines[line - 1].slice(before.length);
  const word = /^([\p{L}\p{N}_]{1,60}|.?)/su.exec(rest)[0];
  if (editor.value === script) {
    const at = lines.slice(0, line - 1).reduce((length, l) => length + l.length + 1, before.length);
    editor.setSelectionRange(at, at);
    editor.focus();
  }
  const after = rest.slice(word.length, word.length + 80);
  const excerpt = el('code', before.slice(-80), el('mark', word || ' '), after);
  return el('div.notice.bad', message, excerpt);
}

/** Lets the text be shared, and come back with the browser's history. @param {string} sql */
function keepInAddress(sql) {
  // A very long address would not survive being shared, and a connector's settings hold passwords.
  const fits = sql.length < 4000 && !/connector\.class|(create|source|sink)\s+connector\b/i.test(sql);
  history.replaceState(null, '', fits ? address('query', { sql }) : '#query');
}

/** One run of a script, and the elements that show it. */
class Run {
  static step = 100;

  rows = new Rows();
  stopper = new AbortController();
  /** @type {'running' | 'done' | 'stopped' | 'failed'} */
  state = 'running';
  shownRows = Run.step;
  /** @type {ReturnType<typeof chartOf>} */
  chart;
  timer = 0;
  took = 0;

  problem = el('div', { role: 'alert' });
  warnings = el('div.warnings', { role: 'status' });
  results = el('div.results');
  picture = el('div');
  table = el('div.rows');
  status = el('span.note');
  more = button('Show more', () => {
    this.shownRows += Run.step;
    this.draw();
  });
  save = button('Save as CSV', () => saveFile('result.csv', this.rows.csvLines()));
  parts = [this.problem, this.warnings, this.results, this.picture, this.table, el('div.bar', this.more, this.save)];

  /** Throws what the gateway refuses. @param {string} script @param {Fields} properties */
  async perform(script, properties) {
    const signal = AbortSignal.any([this.stopper.signal, viewEnd.signal]);
    const start = performance.now();
    this.draw();
    try {
      await runScript(script, properties, signal, r => this.takeResults(r), l => this.takeLine(l));
      this.state = signal.aborted ? 'stopped' : 'done';
    } catch (error) {
      this.state = signal.aborted ? 'stopped' : 'failed';
      if (!signal.aborted) throw error;
    } finally {
      this.took = performance.now() - start;
      this.draw();
    }
  }

  /** @param {Decoded[]} results */
  takeResults(results) {
    for (const { message } of results.flatMap(r => r.warnings ?? [])) this.rows.warn(message);
    fill(this.results, results.map(statementResult));
  }

  /** @param {string} line */
  takeLine(line) {
    this.rows.take(line);
    if (this.rows.isCut) {
      this.rows.warn(
        `The query was stopped after ${counted(this.rows.total, 'row')}, which is all that the ` +
          'console holds. Narrow it, or use apus sql.',
      );
      this.stopper.abort();
    }
    this.timer ||= setTimeout(() => this.draw(), this.rows.total > Run.step ? 400 : 50);
  }

  draw() {
    clearTimeout(this.timer);
    this.timer = 0;
    const { columns, kept, total, follows, hasHeader, warnings } = this.rows;
    const isQuery = hasHeader || total > 0;
    const notices = warnings.map(text => el('p.notice.warn', el('b', 'Warning: '), text));
    redraw(this.warnings, follows && isQuery ? notices.reverse() : notices);
    if (kept.length && this.chart === undefined) {
      this.chart = chartOf(this.rows);
      fill(this.picture, this.chart?.parts);
    }
    this.chart?.draw();
    const shown = (follows ? kept.toReversed() : kept).slice(0, this.shownRows);
    const { scrollTop, scrollLeft } = this.table.firstChild ?? {};
    redraw(this.table, shown.length ? rowTable(columns, shown) : isQuery && this.emptyNote());
    this.table.firstChild?.scrollTo(scrollLeft, scrollTop);
    this.more.hidden = shown.length === kept.length;
    this.save.hidden = !kept.length;
    const progress = [
      isQuery && counted(total, 'row'),
      shown.length < total && `${count(shown.length)} shown`,
      follows && total > 1 && 'newest first',
      this.state === 'running' ? 'running…' : `${this.state} after ${duration(this.took)}`,
    ];
    redraw(this.status, progress.filter(Boolean).join(' · '));
  }

  emptyNote() {
    if (this.state !== 'running') return this.state !== 'failed' && el('p.empty', 'No rows.');
    return el('p.empty', this.rows.follows ? 'Waiting for records…' : 'Reading…');
  }
}

/** Keeps the lists below the result up to date. @param {HTMLElement} view */
function catalogLists(view) {
  const content = el('div', loading());
  let latest = 0;
  async function refresh() {
    const turn = ++latest;
    const lists = await Promise.all([listQueries(), listSources()]).then(
      ([queries, sources]) => [
        el('h2', 'Persistent queries'),
        queryTable(queries),
        el('h2', 'Streams and tables'),
        sourceTable(sources),
      ],
      // The result above is not stale, so this is not a problem of the whole view.
      error => [el('h2', 'Persistent queries'), el('p.notice.bad', error.message)],
    );
    if (turn === latest) redraw(content, lists);
  }
  return { content, refresh, watch: () => repeat(view, refresh) };
}

/**
 * An address only fills the editor. A link from elsewhere must not run anything.
 * @param {HTMLElement} view
 * @param {Fields} fields
 */
function queryView(view, { sql }) {
  if (!hasGateway) {
    const advice = [
      'Queries run in gatewayd, and this console has none. Start it with ',
      el('code', 'sql.listeners'),
      ', and set the broker’s ',
      el('code', 'console.sql.url'),
      ' to that address.',
    ];
    return fill(view, heading('Query'), el('p.empty', advice));
  }
  draft = sql ?? draft;
  const ownView = viewEnd.signal;
  /** @type {HTMLTextAreaElement} */
  const editor = el('textarea.editor', {
    value: draft,
    ariaLabel: 'SQL',
    placeholder: 'SELECT * FROM orders LIMIT 10;',
    spellcheck: false,
    autocapitalize: 'off',
    rows: 5,
    oninput: () => (draft = editor.value),
    // Leaving the view also takes the focus, but by then the address is that of the next view.
    onchange: () => ownView.aborted || keepInAddress(editor.value),
    onkeydown: (/** @type {KeyboardEvent} */ event) => {
      if (event.key !== 'Enter' || !(event.ctrlKey || event.metaKey)) return;
      event.preventDefault();
      if (!event.repeat) start();
    },
  });
  const names = completion(editor);
  const earliest = el('input', { type: 'checkbox' });
  const stop = el('button', { disabled: true, onclick: () => run.stopper.abort() }, 'Stop');
  const output = el('div');
  const status = el('span', { role: 'status' });
  const lists = catalogLists(view);
  /** @type {Run} */
  let run;

  async function start() {
    const { value, selectionStart: from, selectionEnd: to } = editor;
    const script = from < to ? blanked(value.slice(0, from)) + value.slice(from, to) : value;
    if (!script.trim()) return editor.focus();
    keepInAddress(value);
    run?.stopper.abort();
    const own = (run = new Run());
    fill(output, own.parts);
    fill(status, own.status);
    stop.disabled = false;
    await own
      .perform(script, earliest.checked ? { 'auto.offset.reset': 'earliest' } : {})
      .catch(error => fill(own.problem, placedError(error, value, editor)));
    if (own !== run || !view.isConnected) return;
    if (document.activeElement === stop) editor.focus();
    stop.disabled = true;
    if (own.rows.hasHeader) return;
    names.forget();
    await lists.refresh();
  }
  const hint = 'Where EMIT CHANGES begins';
  fill(
    view,
    heading('Query'),
    editor,
    names.bar,
    el(
      'div.bar.controls',
      el('button.primary', { onclick: start }, 'Run'),
      stop,
      el('label', { title: hint }, earliest, ' From the beginning'),
      status,
      el('span.note.wide', el('kbd', 'Ctrl'), ' ', el('kbd', 'Enter'), ' runs the selection, or all'),
    ),
    output,
    lists.content,
  );
  editor.focus();
  lists.watch();
}
