// Elements, tables and dialogs.

/** @param {string} selector @returns {any} */
const find = selector => document.querySelector(selector);
/** @param {Error | null} error */
const report = error => {
  fill(find('#problem'), error?.message);
};

/**
 * Strings become text nodes. Nothing in this page is ever read as HTML.
 * @template T
 * @param {T & Element} parent
 * @param {...Content} children
 */
function fill(parent, ...children) {
  const shown = /** @type {Decoded[]} */ (children)
    .flat(Infinity)
    .filter(c => c != null && c !== false);
  parent.replaceChildren(...shown.map(c => (typeof c === 'string' ? visible(c) : c)));
  return parent;
}
/**
 * `name` is "tag.class.class". A plain object as the first child holds properties.
 * @param {string} name
 * @param {...Content} children
 * @returns {any}
 */
function el(name, ...children) {
  const [tag, ...classes] = name.split('.');
  const element = document.createElement(tag);
  element.classList.add(...classes);
  if (children[0]?.constructor === Object) Object.assign(element, children.shift());
  return fill(element, children);
}

/** @param {string} view @param {Record<string, any>} [fields] */
const address = (view, fields) =>
  '#' + view + (fields ? '?' + new URLSearchParams(fields) : '');
/** @param {Content} label @param {string} view @param {object} [fields] */
const link = (label, view, fields) => el('a', { href: address(view, fields) }, label);
/** @param {Partition} p @param {bigint} offset */
const messageLink = (p, offset) =>
  offset == null
    ? '–'
    : link(offset, 'message', { topic: p.topic, partition: p.index, offset });
/** @param {string} label @param {() => void} onclick */
const button = (label, onclick) => el('button', { type: 'button', onclick }, label);
/** @param {string} label @param {string} tone */
const badge = (label, tone) => el(`span.badge.${tone}`, label);
/** @param {...Content} content */
const note = (...content) => el('p.note', content);
const loading = () => el('p.empty.loading', 'Loading…');
/** @param {Content} title @param {...Content} tools */
const heading = (title, ...tools) => el('div.bar', el('h1', title), tools);
/** @param {Record<string, Content>} pairs */
const facts = pairs =>
  el(
    'dl',
    Object.entries(pairs).map(([name, value]) =>
      el('div', el('dt', name), el('dd', value)),
    ),
  );
/** @param {string} placeholder @param {object} more */
const searchField = (placeholder, more) =>
  el('input', { type: 'search', placeholder, ariaLabel: placeholder, ...more });
/** @param {string[]} views @param {string} current @param {Fields} [fields] */
const tabs = (views, current, fields) =>
  el(
    'nav',
    views.map(view =>
      el(
        'a',
        { href: address(view, fields), ariaCurrent: view === current ? 'page' : null },
        view === 'acls' ? 'ACLs' : view,
      ),
    ),
  );

/**
 * `columns` maps "Title.class.class" to what makes the cell of a row.
 * @template Row
 * @param {Row[]} rows
 * @param {Record<string, (row: Row) => Content>} columns
 * @param {Content} empty
 */
function table(rows, columns, empty = 'Nothing to show.') {
  if (!rows.length) return el('p.empty', empty);
  /**
   * @param {string} tag
   * @param {(title: string, cell: (row: Row) => Content) => Content} content
   */
  const cells = (tag, content) =>
    Object.entries(columns).map(([name, cell]) => {
      const [title, ...classes] = name.split('.');
      return el([tag, ...classes].join('.'), content(title, cell));
    });
  return el(
    'div.sheet',
    el(
      'table',
      el(
        'thead',
        el(
          'tr',
          cells('th', title => title),
        ),
      ),
      el(
        'tbody',
        rows.map(row =>
          el(
            'tr',
            { tabIndex: -1 },
            cells('td', (_, cell) => cell(row)),
          ),
        ),
      ),
    ),
  );
}

/**
 * Like `fill`, but the focus stays on its row or button, and unchanged content is left alone.
 * @param {HTMLElement} parent
 * @param {...Content} children
 */
function redraw(parent, ...children) {
  const fresh = el('div', children);
  if (fresh.innerHTML === parent.innerHTML) return;
  /** @param {Element} e */
  const identity = e =>
    e.getAttribute('name') ??
    e.tagName + ((e.closest('a') ?? e.querySelector('a'))?.href ?? e.firstChild.textContent);
  const focused =
    parent.contains(document.activeElement) && identity(document.activeElement);
  fill(parent, [...fresh.childNodes]);
  if (!focused) return;
  /** @type {HTMLElement[]} */ ([...parent.querySelectorAll('tr, a, button')])
    .find(e => identity(e) === focused)
    ?.focus({ preventScroll: true });
}

/**
 * A table with a filter by name, drawn `step` rows at a time.
 * `complete` adds what is worth asking for only for the rows that are shown.
 * A row that `isFolded` is shown only if a filter asks for it.
 * @template {{ name: string }} Row
 * @param {string} noun
 * @param {Record<string, (row: Row) => Content>} columns
 * @param {{ step?: number, complete?: (shown: Row[]) => Promise<void>,
 *   isFolded?: (row: Row) => boolean }} options
 */
function listing(noun, columns, { step = 50, complete, isFolded } = {}) {
  /** @type {Row[]} */
  let rows = [];
  let [limit, gap] = [step, ''];
  const filter = searchField(`Filter ${noun}s`, { oninput: () => update().catch(report) });
  const content = el('div', loading());
  const more = button('Show more', () => {
    limit += step;
    update().catch(report);
  });
  function draw() {
    const sought = filter.value.toLowerCase();
    const matching = rows.filter(row =>
      sought ? row.name.toLowerCase().includes(sought) : !isFolded?.(row),
    );
    const shown = matching.slice(0, limit);
    redraw(
      content,
      gap && el('p.warn', `Some ${noun}s may be missing: ${gap}.`),
      table(shown, columns, gap ? `No ${noun}s could be listed.` : `No ${noun}s.`),
      note(`${count(shown.length)} of ${counted(rows.length, noun)}`),
    );
    more.hidden = matching.length <= limit;
    return shown;
  }
  // `missing` says why the rows may be incomplete.
  async function update(fresh = rows, missing = gap) {
    [rows, gap] = [fresh, missing];
    const shown = draw();
    await complete?.(shown).then(draw);
  }
  more.hidden = true;
  return { parts: [el('div.bar', filter), content, more], update };
}

/** @param {string} label @param {string} name @param {object} [more] */
const field = (label, name, more, tag = 'input') =>
  el('label', label, el(tag, { name, spellcheck: false, autocomplete: 'off', ...more }));
/**
 * @param {string} label
 * @param {string} name
 * @param {string[][]} options Each is a text, and a value if that differs. The first is chosen.
 */
const choice = (label, name, options) =>
  el('label', label, el('select', { name }, options.map(each => new Option(...each))));
/** @param {HTMLFormElement} form */
const valuesOf = form => /** @type {Fields} */ (Object.fromEntries(new FormData(form)));

/**
 * Calls `submit` with the values of the fields, and shows what it throws.
 * @param {(values: Fields) => Promise<unknown>} submit
 * @param {...Content} content
 */
function form(submit, ...content) {
  const problem = el('p.bad', { role: 'alert' });
  let isBusy = false;
  /** @param {Event} event */
  async function onsubmit(event) {
    event.preventDefault();
    if (isBusy) return;
    isBusy = true;
    fill(problem);
    const values = valuesOf(/** @type {HTMLFormElement} */ (event.target));
    await submit(values).catch(error => fill(problem, error.message));
    // A long dialog scrolls, and the problem is at its end.
    problem.scrollIntoView({ block: 'nearest' });
    isBusy = false;
  }
  return el('form.fields', { onsubmit }, content, problem);
}

/** @param {string} title @param {...Content} content */
function dialog(title, ...content) {
  const box = el(
    'dialog',
    { ariaLabel: title, onclose: () => box.remove() },
    el('h2', title),
    content,
  );
  document.body.append(box);
  box.showModal();
}
const closeDialog = () => find('dialog[open]')?.close();
