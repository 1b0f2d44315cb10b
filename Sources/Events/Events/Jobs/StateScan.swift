internal import ApusPrimitives
public import LogCore

extension JobContext {
    /// The entries of a state or a table in this partition, in the order of their encoded keys. They
    /// include what handlers have set and not committed yet.
    ///
    ///     for (item, count) in try context.scan(carts, prefix: "\(customer)/", limit: 100) { … }
    ///
    /// The first scan reads the partition's whole state, to keep its keys in order in memory. If they
    /// do not all fit, each scan outside the range that is kept reads the whole state again.
    ///
    /// - Parameters:
    ///   - after: the key after which to begin, such as the last one of the previous scan.
    ///   - prefix: the bytes with which the encoded keys begin.
    ///   - limit: the most entries to return. If there are fewer, no more follow.
    public func scan<Key, Value>(
        _ state: JobState<Key, Value>, after: Key? = nil, prefix: RecordBytes = RecordBytes(),
        limit: Int
    ) throws -> [(key: Key, value: Value)] {
        let (own, keys) = (try partition(of: state.stage).state, state.keyPrefix)
        return try state.scan(after: after, prefix: prefix, limit: limit) { position, wanted in
            guard let key = try own.firstKey(of: keys, from: position, beginningWith: wanted) else {
                return nil
            }
            return (key, try own.peek(state.stateKey(Bytes(key))))
        }
    }
}

extension JobState {
    /// What its keys begin with in the state topic.
    var keyPrefix: Bytes { keys(layout.kind) }

    func stateKey(_ key: Bytes) -> Bytes { keys(layout.kind, nil, key) }

    /// - Parameter first: returns the first key at or after a position if it begins with the wanted
    ///   bytes, and what is stored under it.
    func scan(
        after: Key?, prefix: RecordBytes, limit: Int,
        first: (_ position: SortedKeys.Key, _ wanted: SortedKeys.Key) throws -> (
            SortedKeys.Key, Bytes?
        )?
    ) throws -> [(key: Key, value: Value)] {
        let wanted = prefix.bytes.array
        // A zero more makes the very next key.
        var position = try after.map { try codecs.required(key: $0).array + [0] } ?? []
        if position.lexicographicallyPrecedes(wanted) { position = wanted }
        guard position.starts(with: wanted) else { return [] }
        var entries: [(key: Key, value: Value)] = []
        while entries.count < limit, let (found, stored) = try first(position, wanted) {
            position = found + [0]
            guard let value = try layout.value(in: stored) else { continue }
            let encoded = Bytes(found)
            let key = try codecs.key(stored: encoded)
            // A lookup does not find a key in another encoding, and no scan could go on after it.
            guard codecs.canonical(key) ?? encoded == encoded else { continue }
            entries.append((key, try codecs.value(stored: value)))
        }
        return entries
    }
}
