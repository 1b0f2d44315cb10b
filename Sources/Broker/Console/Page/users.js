// The users with SCRAM credentials, and the dialogs that set a password and delete a user.

/** The hash of each mechanism, by Kafka's code. */
const scramHashes = new Map([[1, 'SHA-256'], [2, 'SHA-512']]);
// As `apus user set` has it.
const defaultIterations = 4096;

/**
 * Salts a password for each mechanism, so that the password itself never leaves the browser.
 * @param {User} user Its credentials keep their iterations.
 * @param {string} password
 */
async function saltedCredentials({ name, credentials }, password) {
  const bytes = new TextEncoder().encode(password);
  const key = await crypto.subtle.importKey('raw', bytes, 'PBKDF2', false, ['deriveBits']);
  return forAll(scramHashes, async ([mechanism, hash]) => {
    const salt = crypto.getRandomValues(new Uint8Array(24));
    const iterations = credentials.find(c => c.mechanism === mechanism)?.iterations ?? defaultIterations;
    const method = { name: 'PBKDF2', hash, salt, iterations };
    const salted = await crypto.subtle.deriveBits(method, key, Number(hash.slice('SHA-'.length)));
    return { name, mechanism, iterations, salt, salted: new Uint8Array(salted) };
  });
}

/** @returns {Promise<User[]>} */
const loadUsers = async () => (await kafka('DescribeUserScramCredentials', {})).results;

/** @param {string} verb @param {string} name @param {...string} more */
const userCommand = (verb, name, ...more) =>
  name.startsWith('-')
    ? '# apus would read this name as an option.'
    : apus('user', verb, name, more);

/** @param {User} [user] None for a new one. */
function setPassword(user) {
  const title = user ? `Set the password of ${user.name}` : 'New user';
  // A salted password is enough to log in, so it must not cross a network in the clear.
  if (!isSecureContext) {
    return dialog(title, note('Open the console by https or on localhost, or run apus user set.'));
  }
  const secret = { type: 'password', autocomplete: 'new-password', required: true };
  offer(
    title,
    user ? 'Save' : 'Create',
    [
      !user && field('Name', 'name', { required: true }),
      field('Password', 'password', secret),
      field('The password again', 'again', secret),
      user && note('Clients that have the old password fail at their next login.'),
    ],
    v => userCommand('set', user?.name ?? v.name),
    async v => {
      if (v.password !== v.again) throw Error('The two passwords differ.');
      if (!user && (await loadUsers()).some(({ name }) => name === v.name))
        throw Error(`${v.name} exists already. Use Set password to change its password.`);
      const upsertions = await saltedCredentials(user ?? { name: v.name, credentials: [] }, v.password);
      await kafka('AlterUserScramCredentials', { deletions: [], upsertions });
      return location.hash;
    },
  );
}

/** @param {User} user */
function deleteUser({ name, credentials }) {
  const deletions = credentials.map(({ mechanism }) => ({ name, mechanism }));
  offerDeletion(
    name,
    userCommand('delete', name, '--execute'),
    () => kafka('AlterUserScramCredentials', { deletions, upsertions: [] }),
    'users',
    { details: note("The user's ACLs and quotas stay.") },
  );
}

/** @param {HTMLElement} view */
function usersView(view) {
  /** @type {Record<string, (user: User) => Content>} */
  const columns = {
    User: u => u.name,
    'Mechanisms.wide': u => u.credentials.map(c => `SCRAM-${scramHashes.get(c.mechanism)}`).sort().join(', '),
  };
  if (isWritable) {
    columns['Actions.tight'] = u => [
      rowAction('Set password', u.name, () => setPassword(u)),
      rowAction('Delete', u.name, () => deleteUser(u)),
    ];
  }
  const list = listing('user', columns);
  fill(
    view,
    clusterHeading('users', action('New user', () => setPassword())),
    list.parts,
    note('Users of PLAIN, of tokens and of certificates are not stored in the cluster, and not listed.'),
  );
  repeat(view, async () => list.update(await loadUsers()));
}
