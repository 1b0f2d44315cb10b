// Requests to the console.

const page = document.body.dataset;
const hasRegistry = page.decodes === 'true';

// Browsers keep six connections to a host, and fail when thousands of requests wait for them.
/** @type {((value?: unknown) => void)[]} */
const waiting = [];
let underWay = 0;

/** Aborts when the view that is shown gives way to another. */
let viewEnd = new AbortController();
function endView() {
  viewEnd.abort();
  viewEnd = new AbortController();
}

/**
 * Returns the response when its head has come. An error has the status as its cause.
 * @param {string} path
 * @param {BodyInit} body
 * @param {AbortSignal} [signal]
 */
async function responseTo(path, body, signal) {
  const headers = { 'Apus-Session': localStorage.session ?? '' };
  const response = await fetch(path, { method: 'POST', headers, body, signal }).catch(() => {
    throw Error('The broker does not respond. Check that it is running.');
  });
  if (response.status === 401 && localStorage.session) forgetSession();
  if (!response.ok) throw Error(await response.text(), { cause: response.status });
  return response;
}

/** @param {string} path @param {BodyInit} body */
async function post(path, body) {
  if (++underWay > 6) await new Promise(resume => waiting.push(resume));
  try {
    return await (await responseTo(path, body)).arrayBuffer();
  } finally {
    underWay--;
    waiting.shift()?.();
  }
}

/**
 * Numbers travel as text.
 * @param {string} path
 * @param {object} fields
 */
async function call(path, fields = {}) {
  /** @type {(name: string, value: unknown) => unknown} */
  const asText = (_, value) => (typeof value === 'object' ? value : value?.toString());
  return JSON.parse(utf8.decode(await post(path, JSON.stringify(fields, asText))));
}

/** Throws the error of a part of a response, if it has one. @param {Decoded} part */
function check(part) {
  if (!part.error) return part;
  const name = new URLSearchParams(page.errors).get(part.error) ?? `Error ${part.error}`;
  const advice = name.includes('AUTHORIZATION') && 'Ask for an ACL that allows this.';
  throw Error([name, part.message || advice].filter(Boolean).join(': '));
}

/** @param {string} name @param {object} request @param {number | string} broker */
async function kafka(name, request, broker = '') {
  const [version, requestLayout, responseLayout] = apis[name];
  const body = Uint8Array.from(encode(requestLayout, { timeout: 10000, ...request }, []));
  const bytes = await post(`kafka/${name}.${version}/${broker}`, body);
  // Every other response starts with its throttle time.
  const layout = { ...(name !== 'DescribeQuorum' && { throttle: i32 }), ...responseLayout };
  const response = check(decode(layout, bytes));
  response.results?.forEach(check);
  return response;
}
