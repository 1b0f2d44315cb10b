extension Page {
    /// Elements, tables, dialogs, and numbers as people read them.
    static let elements: StaticString = #"""
        const find = selector => document.querySelector(selector);
        const report = error => {
          fill(find('#problem'), error?.message);
        };

        // Spells out characters that are invisible, or that change the direction of writing.
        const visible = text =>
          text.replace(
            /(?![\t\n\r\p{Join_Control}])[\p{Cc}\p{Cf}]/gu,
            c => `\\u{${c.codePointAt(0).toString(16)}}`,
          );

        // Strings become text nodes. Nothing in this page is ever read as HTML.
        function fill(parent, ...children) {
          const shown = children.flat(Infinity).filter(c => c != null && c !== false);
          parent.replaceChildren(...shown.map(c => (typeof c === 'string' ? visible(c) : c)));
          return parent;
        }
        function el(name, ...children) {
          const [tag, ...classes] = name.split('.');
          const element = document.createElement(tag);
          element.classList.add(...classes);
          if (children[0]?.constructor === Object) Object.assign(element, children.shift());
          return fill(element, children);
        }

        const address = (view, fields) =>
          '#' + view + (fields ? '?' + new URLSearchParams(fields) : '');
        const link = (label, view, fields) => el('a', { href: address(view, fields) }, label);
        const messageLink = (p, offset) =>
          offset == null
            ? '–'
            : link(offset, 'message', { topic: p.topic, partition: p.index, offset });
        const button = (label, onclick) => el('button', { type: 'button', onclick }, label);
        const badge = (label, tone) => el(`span.badge.${tone}`, label);
        const note = (...content) => el('p.note', content);
        const heading = (title, ...tools) => el('div.bar', el('h1', title), tools);
        const facts = pairs =>
          el(
            'dl',
            Object.entries(pairs).map(([name, value]) =>
              el('div', el('dt', name), el('dd', value)),
            ),
          );
        const searchField = (placeholder, more) =>
          el('input', { type: 'search', placeholder, ariaLabel: placeholder, ...more });
        const tabs = (views, current, fields) =>
          el(
            'nav',
            views.map(view =>
              el(
                'a',
                { href: address(view, fields), ariaCurrent: view === current ? 'page' : null },
                view,
              ),
            ),
          );

        const count = number => String(number ?? '–').replace(/\B(?=(\d{3})+$)/g, ',');
        const counted = (number, noun) => `${count(number)} ${noun}${number === 1 ? '' : 's'}`;
        function size(bytes) {
          if (!(bytes >= 0)) return '–';
          const unit = Math.floor((String(bytes).length - 1) / 3);
          return unit
            ? `${(Number(bytes) / 1000 ** unit).toFixed(1)} ${' kMGTPE'[unit]}B`
            : `${bytes} B`;
        }
        function time(milliseconds) {
          const written = milliseconds >= 0 && new Date(Number(milliseconds)).toJSON();
          return written ? written.replace('T', ' ').slice(0, -1) : String(milliseconds);
        }

        // `columns` maps "Title.class.class" to what makes the cell of a row.
        function table(rows, columns, empty = 'Nothing to show.') {
          if (!rows.length) return el('p.empty', empty);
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

        // Like `fill`, but the focus stays on its row or button, and unchanged content is left alone.
        function redraw(parent, ...children) {
          const fresh = el('div', children);
          if (fresh.textContent === parent.textContent) return;
          const identity = e =>
            e.tagName + (e.href ?? e.querySelector('a')?.href ?? e.firstChild.textContent);
          const focused =
            parent.contains(document.activeElement) && identity(document.activeElement);
          fill(parent, [...fresh.childNodes]);
          if (!focused) return;
          [...parent.querySelectorAll('tr, a, button')]
            .find(e => identity(e) === focused)
            ?.focus({ preventScroll: true });
        }

        // A table with a filter by name, drawn `step` rows at a time.
        // `complete` adds what is worth asking for only for the rows that are shown.
        function listing(noun, columns, { step = 50, complete } = {}) {
          let rows = [],
            limit = step;
          const filter = searchField(`Filter ${noun}s`, { oninput: () => update().catch(report) });
          const content = el('div');
          const more = button('Show more', () => {
            limit += step;
            update().catch(report);
          });
          function draw() {
            const sought = filter.value.toLowerCase();
            const matching = rows.filter(row => row.name.toLowerCase().includes(sought));
            const shown = matching.slice(0, limit);
            redraw(
              content,
              table(shown, columns, `No ${noun}s.`),
              note(`${count(shown.length)} of ${counted(rows.length, noun)}`),
            );
            more.hidden = matching.length <= limit;
            return shown;
          }
          async function update(fresh = rows) {
            rows = fresh;
            const shown = draw();
            await complete?.(shown).then(draw);
          }
          more.hidden = true;
          return { parts: [el('div.bar', filter), content, more], update };
        }

        const field = (label, name, more, tag = 'input') =>
          el('label', label, el(tag, { name, spellcheck: false, autocomplete: 'off', ...more }));
        const valuesOf = form => Object.fromEntries(new FormData(form));

        // Calls `submit` with the values of the fields, and shows what it throws.
        function form(submit, ...content) {
          const problem = el('p.bad', { role: 'alert' });
          let isBusy = false;
          async function onsubmit(event) {
            event.preventDefault();
            if (isBusy) return;
            isBusy = true;
            fill(problem);
            await submit(valuesOf(event.target)).catch(error => fill(problem, error.message));
            isBusy = false;
          }
          return el('form.fields', { onsubmit }, content, problem);
        }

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
        """#
}
