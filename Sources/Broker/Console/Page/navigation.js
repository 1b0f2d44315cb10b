// Addresses, the login and the keyboard. The script starts at the end of this file.

// By the key that goes there.
const sections = {
  t: 'topics',
  g: 'groups',
  ...(hasRegistry && { c: 'schemas' }),
  q: 'query',
  ...(hasGateway && { n: 'connectors' }),
  b: 'brokers',
  s: 'settings',
};
const views = new Map(
  Object.entries({
    topics: topicsView,
    messages: messagesView,
    message: messageView,
    partitions: partitionsView,
    groups: groupsView,
    group: groupView,
    schemas: schemasView,
    schema: schemaView,
    query: queryView,
    persistent: persistentView,
    connectors: connectorsView,
    brokers: brokersView,
    clients: clientsView,
    controllers: controllersView,
    reassignments: reassignmentsView,
    transactions: transactionsView,
    acls: aclsView,
    users: usersView,
    quotas: quotasView,
    audit: auditView,
    settings: settingsView,
  }),
);

const mustLogIn = () => page.login && !localStorage.session;
/** @param {number} milliseconds */
const pause = milliseconds => new Promise(resume => setTimeout(resume, milliseconds));

/**
 * Runs `refresh` now, and again for as long as somebody looks at the view. While it fails,
 * the view is marked as stale.
 * @param {HTMLElement} view
 * @param {() => Promise<unknown>} refresh
 */
async function repeat(view, refresh, interval = 3000, isDue = () => true) {
  for (let isFirst = true; view.isConnected; isFirst = false) {
    if (isFirst || (isDue() && !document.hidden && !find('dialog[open]'))) {
      const before = find('#problem').firstChild;
      try {
        await refresh();
        view.classList.remove('stale');
      } catch (error) {
        view.classList.add('stale');
        if (view.isConnected) report(error);
      }
      // A problem that is still there has been reported anew.
      before?.remove();
    }
    await pause(interval);
  }
}

/** @param {HTMLElement} view */
function loginView(view) {
  fill(
    view,
    el(
      'div.login',
      heading('Log in'),
      form(
        async values => {
          const { token } = await call('login', values);
          localStorage.user = values.user ?? '';
          localStorage.session = token;
          show();
        },
        page.login === 'user' && field('User', 'user', { autocomplete: 'username' }),
        field('Password', 'password', {
          type: 'password',
          autocomplete: 'current-password',
        }),
        el('button.primary', 'Log in'),
      ),
    ),
  );
  find('input').focus();
}

function forgetSession() {
  delete localStorage.session;
  delete localStorage.user;
  draft = '';
  knownQueries = [];
  showHealth([]);
  show();
}

/** @param {string} target */
function go(target) {
  if (target !== location.hash) history.pushState(null, '', target);
  show();
}

/** The cluster's id, once it is known. */
const clusterName = el('span', { title: 'The id of the cluster' });

/** Says which cluster this is, and whose rights apply. */
function headerNames() {
  // Without an id, a view reports why the broker does not respond.
  metadata([]).then(
    ({ cluster }) => fill(clusterName, `Cluster ${cluster}`),
    () => {},
  );
  const user = page.login === 'user' && el('b', { title: 'Your ACLs apply' }, localStorage.user);
  return el('div.identity', clusterName, user);
}

// Each view gets a new <main>. Work for a view ends when its element has left the document.
async function show() {
  const [path, query] = location.hash.slice(1).split('?');
  const name = views.has(path) ? path : 'topics';
  const fields = Object.fromEntries(new URLSearchParams(query));
  const list = { group: 'groups', schema: 'schemas', persistent: 'query' }[name];
  const section = list ?? (clusterViews.includes(name) ? 'brokers' : name);
  const view = el('main');
  endView();
  closeDialog();
  report(null);
  find('main').replaceWith(view);
  document.title = visible(`${fields.topic ?? fields.name ?? name} · Apus`);
  fill(
    find('header'),
    el('b', 'Apus'),
    !mustLogIn() && [
      tabs(Object.values(sections), fields.topic ? 'topics' : section),
      headerNames(),
      !isWritable && badge('read-only', 'note.wide'),
      page.login && button('Log out', () => call('logout').then(forgetSession, report)),
      el('button.wide', { onclick: help, ariaLabel: 'Keys' }, '?'),
    ],
  );
  try {
    await (mustLogIn() ? loginView : views.get(name))(view, fields);
  } catch (error) {
    view.classList.add('stale');
    if (view.isConnected) report(error);
  }
}

/** @param {number} step */
function moveFocus(step) {
  const rows = /** @type {HTMLElement[]} */ ([...document.querySelectorAll('main tbody tr')]);
  rows[Math.max(rows.indexOf(document.activeElement.closest('tr')) + step, 0)]?.focus();
}

/** @type {Record<string, [meaning: string, perform: () => void]>} */
const keys = {
  '/': [
    'Search or filter',
    () => {
      find('[type=search]')?.focus();
      find('[type=search]')?.select();
    },
  ],
  j: ['Next row', () => moveFocus(1)],
  k: ['Previous row', () => moveFocus(-1)],
  Enter: ['Open the row', () => find('tr:focus :is(a, button)')?.click()],
  u: ['Back', () => history.back()],
  f: ['Follow new messages', () => find('#live')?.click()],
  ...Object.fromEntries(
    Object.entries(sections).map(([key, name]) => [key, [`Go to ${name}`, () => go(address(name))]]),
  ),
  Escape: ['Leave a field or a dialog', () => find(':focus')?.blur()],
  '?': ['This list', help],
};

function help() {
  dialog(
    'Keys',
    table(Object.entries(keys), {
      Key: ([key]) => el('kbd', key),
      Does: ([, [does]]) => does,
    }),
  );
}

addEventListener('keydown', event => {
  const [key, target] = [event.key, /** @type {HTMLInputElement} */ (event.target)];
  if (!keys[key] || event.ctrlKey || event.metaKey || event.altKey || find('dialog[open]'))
    return;
  if (target.matches('textarea, select') && key !== 'Escape') return;
  if (target.matches('input:not(#live)') && key !== 'Escape') {
    if (key === 'Enter' && !target.form) moveFocus(1);
  } else if (key !== 'Enter' || target.matches('tr')) {
    event.preventDefault();
    keys[key][1]();
  }
});
addEventListener('hashchange', show);
// All tabs share the session, so a login in another tab changes the user of this one.
addEventListener('storage', event => event.key === 'session' && show());
show();
watchHealth();
