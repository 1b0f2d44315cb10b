// Names that the editor offers for the word at its caret.

const mostSuggestions = 8;

/** Returns a bar with the names that begin like the word at the caret. Tab takes the first. @param {HTMLTextAreaElement} editor */
function completion(editor) {
  const bar = el('div.bar.suggestions', { role: 'group', ariaLabel: 'Names' });
  /** Streams and tables come first, as they do in FROM. @type {Promise<string[]>} */
  let sources;
  /** By source. @type {Map<string, Promise<string[]>>} */
  const columns = new Map();
  /** @type {string[]} */
  let offered = [];

  const wordAtCaret = () => /[\p{L}\p{N}_]*$/u.exec(editor.value.slice(0, editor.selectionStart).slice(-200))[0];

  async function listNames() {
    const [{ streams }, { tables }, { topics }] = await askCatalog('SHOW STREAMS; SHOW TABLES; SHOW TOPICS;');
    return [...streams, ...tables, ...topics].map(s => s.name);
  }

  /** @param {string} source */
  async function listColumns(source) {
    const [described] = await askCatalog(`DESCRIBE ${sqlName(source)};`);
    return (described.sourceDescription ?? described).fields.map((/** @type {Decoded} */ f) => f.name);
  }

  /** The columns of the sources that the text names, and then all sources. */
  async function candidates() {
    const all = await (sources ??= listNames().catch(() => /** @type {string[]} */ ([])));
    const words = new Set(editor.value.toUpperCase().match(/[\p{L}\p{N}_-]+/gu));
    const named = all.filter(name => words.delete(name.toUpperCase())).slice(0, mostSuggestions);
    for (const name of named) {
      if (!columns.has(name)) columns.set(name, listColumns(name).catch(() => /** @type {string[]} */ ([])));
    }
    return [...(await Promise.all(named.map(name => columns.get(name)))).flat(), ...all];
  }

  /** @param {string[]} names */
  function offer(names) {
    offered = names;
    fill(bar, names.map(name => el('button.plain', { onclick: () => accept(name), tabIndex: -1 }, name)));
  }

  /** @param {string} name */
  function accept(name) {
    const isPlain = /^[A-Z_][A-Z\d_]*$/.test(name) || /^[a-z_][a-z\d_]*$/.test(name);
    const end = editor.selectionStart;
    editor.setRangeText(isPlain ? name : sqlName(name), end - wordAtCaret().length, end, 'end');
    editor.focus();
    editor.dispatchEvent(new Event('input'));
  }

  editor.addEventListener('input', async event => {
    const [text, word] = [editor.value, wordAtCaret().toUpperCase()];
    offer([]);
    if (!word || !event.isTrusted) return;
    const names = await candidates();
    if (editor.value !== text) return;
    const seen = new Set([word]);
    const isNew = (/** @type {string} */ name) => !seen.has(name) && !!seen.add(name);
    offer(names.filter(n => n.toUpperCase().startsWith(word) && isNew(n.toUpperCase())).slice(0, mostSuggestions));
  });
  editor.addEventListener('pointerdown', () => offer([]));
  editor.addEventListener('keydown', event => {
    if (event.key !== 'Tab' || event.shiftKey || !offered.length) return offer([]);
    event.preventDefault();
    accept(offered[0]);
  });
  /** What a script has changed is asked for again. */
  function forget() {
    sources = undefined;
    columns.clear();
  }
  return { bar, forget };
}
