import ApusEventsState

/// The replicated state: texts by key.
struct Table: ReplicatedState {
    enum Change: Codable {
        case set(key: String, value: String)
        case compareAndSet(key: String, expected: String?, value: String)
        case delete(key: String)
    }

    var values: [String: String] = [:]

    /// Returns the value that the key had.
    mutating func apply(_ change: Change) -> String? {
        switch change {
        case .set(let key, let value):
            return values.updateValue(value, forKey: key)
        case .compareAndSet(let key, let expected, let value):
            let found = values[key]
            if found == expected { values[key] = value }
            return found
        case .delete(let key):
            return values.removeValue(forKey: key)
        }
    }
}
