// Moving a group's offsets, after a preview.

/** @typedef {Progress & { target: bigint }} Move */

/**
 * What was typed as the place to move to: the options of `apus`, and a partition's new offset.
 * @param {string} typed
 * @returns {{
 *   words: string[], at?: number, isShift?: boolean, offset: (p: Progress) => bigint
 * } | null}
 */
function destination(typed) {
  if (typed === 'earliest') return { words: ['--to-earliest'], offset: p => p.start };
  if (typed === 'latest') return { words: ['--to-latest'], offset: p => p.end };
  if (/^\d+$/.test(typed))
    return { words: ['--to-offset', typed], offset: () => BigInt(typed) };
  if (/^[+-]\d+$/.test(typed)) {
    return {
      words: ['--shift-by', String(BigInt(typed))],
      isShift: true,
      offset: p => (p.offset == null ? undefined : p.offset + BigInt(typed)),
    };
  }
  const at = parseTime(typed);
  if (Number.isNaN(at)) return null;
  return {
    words: ['--to-datetime', new Date(at).toJSON()],
    at,
    offset: p => (p.atTime < 0 ? p.end : p.atTime),
  };
}

/** @param {string} name @param {Fields} values @param {Partition} [only] */
async function planMove(name, { to, topic }, only) {
  const target = destination(to);
  if (!target)
    throw Error(
      'Enter earliest, latest, an offset, a signed shift, or a time in UTC.',
    );
  const group = await loadGroup(name);
  if (group.state !== 'Empty')
    throw Error('The group has members. Stop its consumers first.');
  const partitions = group.progress.filter(p =>
    only ? idOf(p) === idOf(only) : !topic || p.topic === topic,
  );
  if (only && !partitions.length) throw Error(`The group has no offset in ${idOf(only)}.`);
  if (target.at != null) await addOffsets(partitions, 'atTime', target.at);
  return partitions.map(p => {
    const wanted = target.offset(p);
    if (target.isShift && p.offset == null && !p.isUnknown)
      throw Error(`${idOf(p)} has no committed offset to shift.`);
    if ([wanted, p.start, p.end].includes(undefined))
      throw Error(`${idOf(p)} cannot be read now.`);
    return { ...p, target: smaller(larger(wanted, p.start), p.end) };
  });
}

/**
 * The first Enter shows the plan. The second one commits exactly what was shown.
 * @param {Group} group
 * @param {Partition} [only] The one partition to move.
 */
function moveOffsets({ name, type, topics, coordinator }, only) {
  const preview = el('div'),
    verb = el('span', 'Preview');
  /** @type {Move[]} */
  let plan = null;
  /** @param {Move[] | null} fresh */
  function showPlan(fresh) {
    plan = fresh;
    fill(verb, plan ? 'Move' : 'Preview');
    fill(
      preview,
      plan &&
        table(plan, {
          Partition: idOf,
          'Now.number': p => p.offset,
          'Then.number': p => p.target,
          'Lag then.number': p => count(messagesFrom(p, p.target)),
        }),
    );
  }
  /** @param {string} topic */
  const scope = topic =>
    !topic
      ? '--all-topics'
      : [
          '--topic',
          `${topic}:${topics.find(t => t.name === topic).partitions.map(p => p.index)}`,
        ];
  const content = offer(
    only ? `Move ${name} in ${idOf(only)}` : `Move offsets of ${name}`,
    verb,
    [
      field('To', 'to', {
        placeholder: 'earliest, latest, 1200, -100, 2026-05-01T10:30:00Z',
      }),
      !only && choice('Topic', 'topic', [['All', ''], ...topics.map(t => [t.name])]),
      preview,
    ],
    v =>
      apus(
        'group',
        'reset-offsets',
        named('group', name),
        only ? valued('--topic', `${only.topic}:${only.index}`) : scope(v.topic),
        destination(v.to)?.words ?? [],
        '--execute',
      ),
    async v => {
      if (!plan) {
        const fresh = await planMove(name, v, only),
          now = valuesOf(content);
        if (now.to === v.to && now.topic === v.topic) showPlan(fresh);
        return null;
      }
      const moved = nest(plan, p => ({
        index: p.index,
        offset: p.target,
        epoch: -1,
        note: '',
      }));
      const request = { group: name, generation: -1, member: '', topics: moved };
      const api = isShare({ type }) ? 'AlterShareGroupOffsets' : 'OffsetCommit';
      flatten((await kafka(api, request, coordinator)).topics).forEach(check);
      return location.hash;
    },
  );
  content.addEventListener('input', () => showPlan(null));
}
