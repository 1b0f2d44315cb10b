// Requests to the SQL gateway, which the console passes on. They and their responses have ksqlDB's form.

const hasGateway = page.queries === 'true';
// The most characters in one line of a response, which is a row or the results of a script.
const lineLimit = 8e6;

/** The gateway's error, with its JSON as the cause. @param {Decoded} refusal */
const sqlError = refusal => Error(refusal.message, { cause: refusal });

/**
 * Returns the gateway's response when its head has come.
 * @param {'query' | 'statements' | 'connectors'} route
 * @param {object} request
 * @param {AbortSignal} [signal]
 */
const askGateway = (route, request, signal) =>
  responseTo(`sql/${route}`, JSON.stringify(request), signal).catch(error => {
    throw error.cause === 422 ? sqlError(JSON.parse(error.message)) : error;
  });

/**
 * Gives `take` each line of the response as it comes. Aborting ends the request in the gateway too.
 * @param {'query' | 'statements'} route
 * @param {string} ksql
 * @param {Fields} streamsProperties
 * @param {AbortSignal} signal
 * @param {(line: string) => void} take
 */
async function readLines(route, ksql, streamsProperties, signal, take) {
  const properties = { 'sql.dialect': 'postgresql', ...streamsProperties };
  const response = await askGateway(route, { ksql, streamsProperties: properties }, signal);
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  /** @param {string} line */
  function accept(line) {
    const failure = /^(\{"(?:errorMessage|@type)":.*\})[,\]]?$/s.exec(line);
    if (!failure) return line && !signal.aborted && take(line);
    const parsed = JSON.parse(failure[1]);
    throw sqlError(parsed.errorMessage ?? parsed);
  }
  let rest = '';
  try {
    for (;;) {
      const { done, value } = await reader.read().catch(() => {
        throw signal.reason ?? Error('The connection to the broker broke. The result is incomplete.');
      });
      if (done) return accept(rest);
      const lines = value.split('\n');
      lines[0] = rest + lines[0];
      rest = lines.pop();
      lines.forEach(accept);
      if (rest.length > lineLimit) {
        throw Error('A row is too large for the console. Select less, or use apus sql.');
      }
    }
  } finally {
    reader.cancel().catch(() => {});
  }
}

/**
 * Runs statements other than SELECT and PRINT, and returns an object for each.
 * @param {string} text
 * @param {AbortSignal} signal
 * @param {Fields} [properties]
 * @returns {Promise<Decoded[]>}
 */
async function runStatements(text, signal, properties = {}) {
  let results = '';
  await readLines('statements', text, properties, signal, line => (results = line));
  signal.throwIfAborted();
  return JSON.parse(results);
}

/** As `runStatements`, for the page's own questions. They end with their view. @param {string} text */
async function askCatalog(text) {
  const patience = AbortSignal.timeout(10000);
  return runStatements(text, AbortSignal.any([viewEnd.signal, patience])).catch(error => {
    throw patience.aborted ? Error('The SQL gateway has not responded for 10 seconds.') : error;
  });
}

/** A name as a statement has to spell it. @param {string} name */
const sqlName = name => '`' + name.replaceAll('`', '``') + '`';

/** Spaces in place of text, so that what follows keeps its line and column. @param {string} text */
const blanked = text => text.replace(/[^\n]/gu, ' ');

/**
 * Cuts a script after each statement. This only chooses routes: the gateway decides what may run.
 * @param {string} script
 * @returns {{ text: string, isSetting: boolean }[]}
 */
function statementsOf(script) {
  const bare = script.replace(/'[^']*'|"[^"]*"|`[^`]*`|--[^\n]*|\/\*[^]*?\*\//g, quoted =>
    ('-/'.includes(quoted[0]) ? ' ' : '_').repeat(quoted.length),
  );
  let start = 0;
  return [...bare.matchAll(/[^\s;][^;]*;?/g)].map(({ 0: words, index }) => {
    const text = script.slice(start, index + words.length);
    start = index + words.length;
    return { text, isSetting: /^SET\b/i.test(words) };
  });
}

/**
 * Runs a script whose last statement may be a query.
 * @param {string} script
 * @param {Fields} properties
 * @param {AbortSignal} signal
 * @param {(results: Decoded[]) => void} takeResults
 * @param {(line: string) => void} takeLine
 */
async function runScript(script, properties, signal, takeResults, takeLine) {
  /** Returns false if the text has a query. Nothing has run then. @param {string} text */
  async function attempt(text) {
    try {
      takeResults(await runStatements(text, signal, properties));
      return true;
    } catch (error) {
      if (error.cause?.error_code === 40002) return false;
      takeResults(error.cause?.entities ?? []);
      throw error;
    }
  }
  if (await attempt(script)) return;
  const before = statementsOf(script);
  const last = before.pop();
  if (before.some(s => !s.isSetting) && !(await attempt(before.map(s => s.text).join('')))) {
    throw Error('Only the last statement can be a query. To run another one, select its text.');
  }
  const settings = before.map(s => (s.isSetting ? s.text : blanked(s.text)));
  await readLines('query', settings.join('') + last.text, properties, signal, takeLine);
}
